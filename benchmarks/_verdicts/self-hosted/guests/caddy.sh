# Debian's build of Caddy, copied to /opt, is a reverse proxy. It checks the certificate of the site behind it, which nginx
# serves on loopback, against Debian's list of authorities.
usual='nginx libssl3'
AUTHORITY=mozilla/Sample_Root.crt
install_application() {
    certificate /etc/ssl/site localhost
    install -m 644 /etc/ssl/site.crt /usr/share/ca-certificates/$AUTHORITY
    echo $AUTHORITY >>/etc/ca-certificates.conf
    update-ca-certificates
    echo '<title>Welcome</title>' | write /usr/share/site/index.html
    rm /etc/nginx/sites-enabled/default
    printf '%s\n' 'server {' 'listen 127.0.0.1:8443 ssl;' 'root /usr/share/site;' 'ssl_certificate /etc/ssl/site.crt;' \
        'ssl_certificate_key /etc/ssl/site.key;' '}' | write /etc/nginx/sites-enabled/site
    start nginx
    printf '%s\n' ':8088 {' 'reverse_proxy https://localhost:8443' '}' | write /opt/caddy/Caddyfile
    run_application '/opt/caddy/caddy run --config /opt/caddy/Caddyfile'
}
works() { welcomes 8088; }
