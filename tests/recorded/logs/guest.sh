# shellcheck shell=bash
# The servers, clients and faults of the recording; record.py runs each function in a Debian machine.
SERVICES='rsyslog cron apache2 php8.2-fpm nginx haproxy caddy radicale ssh vsftpd dovecot postfix mosquitto dnsmasq postgresql prosody shop worker'
unit() { printf '%s\n' "${@:2}" >"/etc/systemd/system/$1"; }

set_up() {
    ln -sf /usr/share/zoneinfo/Asia/Tokyo /etc/localtime
    ip address add 192.0.2.7/32 dev lo; ip address add 203.0.113.9/32 dev lo
    useradd -m -s /bin/sh anna; echo anna:hunter2 | chpasswd
    ssh-keygen -A; ssh-keygen -q -t ed25519 -N '' -f /root/key; install -D /root/key.pub ~anna/.ssh/authorized_keys
    mkdir -p /opt/shop/logs /usr/share/php /var/www/html/notes
    echo '<?php function render() { echo "Notes"; }' >/usr/share/php/render.php
    echo '<?php require "render.php"; render();' >/var/www/html/notes/index.php
    cat >/opt/shop/shop.py <<'END'
import os
def app(environ, start):
    if not environ["PATH_INFO"].startswith("/orders/"):
        start("404 Not Found", [])
        return []
    if os.path.exists("/opt/fault"):
        import barcode
    start("200 OK", [])
    return [b"Order"]
END
    unit shop.service '[Service]' Environment=TZ=America/New_York WorkingDirectory=/opt/shop \
        'ExecStart=gunicorn --access-logfile logs/access.log --error-logfile logs/error.log shop:app'
    unit worker.service '[Service]' Restart=always 'ExecStart=sleep infinity'
    unit export.service '[Service]' Type=oneshot 'ExecStart=python3 -c "import os; os.path.exists(\"/opt/fault\") and __import__(\"barcode\")"'
    unit export.timer '[Timer]' OnActiveSec=1d
    printf '#!/bin/sh\n! ls /opt/fault 2>/dev/null\n' >/usr/local/bin/backup; chmod +x /usr/local/bin/backup
    printf 'MAILTO=""\n@reboot root /usr/local/bin/backup -phunter2\n' >/etc/cron.d/backup; echo 'EXTRA_OPTS="-L 5"' >>/etc/default/cron
    echo 'server { listen 81; location / { proxy_pass http://127.0.0.1:8000; } }' >/etc/nginx/sites-available/default
    printf 'listen shop\n bind :82\n server one 127.0.0.1:8000\n' >>/etc/haproxy/haproxy.cfg
    printf ':83 {\nlog\nreverse_proxy 127.0.0.1:8000\n}\n' >/etc/caddy/Caddyfile
    printf '%s\n' '[server]' hosts=0.0.0.0:5232 '[auth]' type=htpasswd htpasswd_encryption=plain delay=0 '[logging]' level=info >/etc/radicale/config
    printf '%s\n' 'listener 1883' 'password_file /etc/mosquitto/users' >/etc/mosquitto/conf.d/own.conf
    printf '%s\n' log-queries no-resolv >/etc/dnsmasq.d/own.conf
    printf '%s\n' auth_failure_delay=0 disable_plaintext_auth=no 'service anvil {' 'unix_listener anvil-auth-penalty {' mode=0 '}' '}' >/etc/dovecot/local.conf
    sed -i 's/pam_unix.so/& nodelay/' /etc/pam.d/common-auth
    printf '%s\n' log_connections=on "listen_addresses='*'" >>/etc/postgresql/15/main/postgresql.conf
    echo 'host all all all scram-sha-256' >>/etc/postgresql/15/main/pg_hba.conf
    sed -i '1i c2s_require_encryption = false; allow_unencrypted_plain_auth = true' /etc/prosody/prosody.cfg.lua
    chown -R radicale /var/lib/radicale
    postconf smtpd_peername_lookup=no
    systemctl daemon-reload; systemctl start postgresql export.timer
    runuser -u postgres createuser anna
    mend
}
passwords() {
    echo "anna:$1" | tee /etc/radicale/users | chpasswd
    mosquitto_passwd -c -b /etc/mosquitto/users anna "$1"
    runuser -u postgres -- psql -c "alter user anna password '$1'"
    prosodyctl register anna localhost "$1"
}
# shellcheck disable=SC2086
restart() { systemctl restart $SERVICES; sleep 5; }
mend() {
    rm -f /opt/fault; passwords hunter2; sed -i s/draw/render/ /usr/share/php/render.php; postconf mailbox_command=
    echo address=/shop.test/192.0.2.1 >/etc/dnsmasq.d/shop.conf; chmod 644 ~anna/.ssh/authorized_keys
    restart
}
harm() {
    touch /opt/fault; passwords other; sed -i s/render/draw/ /usr/share/php/render.php; postconf 'mailbox_command=/usr/bin/procmail'
    rm /etc/dnsmasq.d/shop.conf; chmod 666 ~anna/.ssh/authorized_keys
    restart
}

visit() { # address, password, path of the shop, path of the notes, recipient, key
    ask() { curl -s -m 15 --interface "$address" "$@" & }
    address=$1
    ask "http://$1$4?token=hunter2"
    for port in 81 82 83; do ask "http://$1:$port$3?token=hunter2"; done
    ask --anyauth -u "anna:$2" -X PROPFIND -H 'Depth: 0' "http://$1:5232/anna/"
    ask -u "anna:$2" "ftp://$1/"
    ask -u "anna:$2" "imap://$1/"
    ask --mail-from bob@client.test --mail-rcpt "$5" -T /etc/hostname "smtp://$1/client.test"
    ssh -n -o BatchMode=yes -o StrictHostKeyChecking=no -i "$6" "anna@$1" true &
    mosquitto_pub -h "$1" -u anna -P "$2" -t meter -m 1 &
    PGPASSWORD=$2 psql -h "$1" -U anna postgres -c 'select 1' &
    {
        echo "<stream:stream to='localhost' version='1.0' xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>"
        echo "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>$(printf '\0anna\0%s' "$2" | base64)</auth>"
        sleep 1
    } >"/dev/tcp/$1/5222"
    wait
}
clients() {
    for _ in 1 2 3 4 5; do
        visit 192.0.2.7 hunter2 "/orders/$RANDOM" /notes/ anna@example.test /root/key
        dig +tries=1 @192.0.2.7 shop.test
    done
    systemctl start export; rm -f /run/crond.reboot; systemctl restart cron
    if [ -e /opt/fault ]; then
        systemctl kill -s SEGV worker
        for name in apache2 nginx php8.2-fpm; do kill -SEGV "$(pgrep -n -P "$(systemctl show --value -p MainPID $name)")"; done
    fi
    sleep 3
}
strangers() {
    for path in /.env /wp-login.php /admin /.htaccess /notes/setup.php /segfault; do
        visit 203.0.113.9 guess $path $path someone@elsewhere.test /dev/null
    done
}
