# HAProxy ends TLS with an old home-made certificate, before a dashboard that cron starts at boot. Its second backend is gone.
install_application() {
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=home.test -days 9 -keyout /etc/haproxy/home.pem.key -out /etc/haproxy/home.pem 2>/dev/null
    write /etc/haproxy/haproxy.cfg <<'HAPROXY'
listen home
    mode http
    timeout connect 3s
    timeout client 9s
    timeout server 9s
    bind :8443 ssl crt /etc/haproxy/home.pem
    server new 127.0.0.1:5005
    server old 127.0.0.1:5004 check backup
HAPROXY
    write /root/dashboard.py <<<'import sample; sample.serve(5005, "127.0.0.1")'
    write /etc/cron.d/dashboard <<<'@reboot root python3 /root/dashboard.py >/tmp/dashboard.log 2>&1'
    rm -f /run/crond.reboot; systemctl restart cron; start haproxy
    offer_again openssl
}
later() { systemctl restart haproxy || true; }
works() { OPENSSL_CONF=/dev/null curl --fail --silent --insecure --max-time 8 "https://$address:8443/" | grep -q Welcome; }
