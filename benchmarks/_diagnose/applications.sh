# shellcheck shell=bash
# For scenarios with real applications; follows functions.sh.
export DEBIAN_FRONTEND=noninteractive
DEBS=/var/cache/debs

apt_get() { apt-get -qy --no-install-recommends --allow-downgrades -o Dpkg::Options::=--force-confold "$@"; }

# packages install|upgrade: install what that field of the scenario names.
packages() { apt_get install "$DEBS/$1"/*.deb; }

# Date logs and files back by 30 days, so that setting the system up is no recent change. The journal cannot be edited.
age() {
    local form file script=
    for form in %F %Y/%m/%d %d/%b/%Y; do script+="s|$(date +$form)|$(date -d '30 days ago' +$form)|g;"; done
    for file in /var/log/*.log /var/log/*/*.log; do
        # In place, since servers hold these files open. A redirection asks to create the file, which a kernel with
        # fs.protected_regular refuses in PostgreSQL's sticky folder.
        sed "$script" "$file" >/tmp/aged && dd if=/tmp/aged of="$file" conv=nocreat status=none
    done
    rm /tmp/aged
    find /etc /opt /srv /usr/local /var/www /var/log/*.log /var/log/*/*.log -mtime -29 \
        -exec touch -h -d '30 days ago' {} + || true
}

# soon COMMAND...: repeat it until it succeeds.
soon() { until "$@"; do sleep 0.5; done; }

# answers STATUS [PATH [CURL_OPTION...]]: request a page three times.
answers() {
    for _ in 1 2 3; do
        [ "$(curl -s -o /dev/null -w '%{http_code}' "${@:3}" "http://192.0.2.101${2:-/}")" = "$1" ] || return 1
    done
}
shows() { curl -s "http://192.0.2.101${2:-/}" | grep -q "$1"; }
journal_has() { journalctl --quiet | grep -q "$1"; }

# site NAME DIRECTIVES: the only site of nginx.
site() {
    rm -f /etc/nginx/sites-enabled/*
    printf 'server {\n    listen 80;\n    %s\n}\n' "$2" >"/etc/nginx/sites-available/$1"
    ln -s "../sites-available/$1" /etc/nginx/sites-enabled/
    systemctl restart nginx
}
proxy() { site "$1" "location / { proxy_pass http://127.0.0.1:$2; }"; }

# php_site NAME [VERSION]: serve the PHP on standard input.
php_site() {
    mkdir -p "/var/www/$1"
    cat >"/var/www/$1/index.php"
    site "$1" "root /var/www/$1; index index.php;
    location ~ \.php\$ { include snippets/fastcgi-php.conf; fastcgi_pass unix:/run/php/php${2:-8.2}-fpm.sock; }"
}

# backend NAME PORT: a web application on loopback that accepts everything.
backend() {
    daemon "$1" <<END
from http.server import BaseHTTPRequestHandler, HTTPServer
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<h1>$1</h1>")
    do_POST = do_GET
HTTPServer(("127.0.0.1", $2), Handler).serve_forever()
END
}

# netbox: a stand-in with NetBox's layout, under the real gunicorn in a virtual environment, behind nginx.
netbox() {
    local home=/opt/netbox-3.1.6
    mkdir -p $home/netbox/netbox
    ln -s $home /opt/netbox
    python3 -m venv --without-pip $home/venv
    cp -r /usr/lib/python3/dist-packages/{gunicorn,pkg_resources} $home/venv/lib/python3.*/site-packages
    printf '%s\n' '#!/opt/netbox/venv/bin/python3' 'from gunicorn.app.wsgiapp import run' 'run()' >$home/venv/bin/gunicorn
    chmod +x $home/venv/bin/gunicorn
    printf '%s\n' 'bind = "127.0.0.1:8001"' 'workers = 2' >$home/gunicorn_config.py
    echo 'PLUGINS = []' >$home/netbox/netbox/configuration.py
    cat >$home/netbox/netbox/wsgi.py <<'END'
import importlib
from netbox.configuration import PLUGINS
class ImproperlyConfigured(Exception): pass
for name in PLUGINS:
    try:
        importlib.import_module(name)
    except ModuleNotFoundError:
        raise ImproperlyConfigured(f"Unable to import plugin {name}: Module not found.")
def application(environ, start):
    start("200 OK", [("Content-Type", "text/html")])
    return [b"<h1>NetBox</h1>"]
END
    useradd --system netbox
    printf '%s\n' '[Unit]' 'Description=NetBox WSGI Service' '[Service]' User=netbox WorkingDirectory=/opt/netbox \
        'ExecStart=/opt/netbox/venv/bin/gunicorn --pythonpath /opt/netbox/netbox --config /opt/netbox/gunicorn_config.py netbox.wsgi' \
        Restart=on-failure RestartSec=30 '[Install]' WantedBy=multi-user.target >/etc/systemd/system/netbox.service
    systemctl enable --quiet --now netbox
    proxy netbox 8001
}

# On the node: a mail server on the router, which offers a login on port 587 and accepts every message.
provider() {
    daemon provider NetworkNamespacePath=/run/netns/router <<'END'
import socketserver, threading
class Session(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 provider.test ESMTP\r\n")
        replies = {b"EHLO": b"250-provider.test\r\n250 AUTH PLAIN LOGIN", b"AUTH": b"235 OK", b"QUIT": b"221 Bye"}
        for line in self.rfile:
            if line.startswith(b"DATA"):
                self.wfile.write(b"354 Go on\r\n")
                any(text == b".\r\n" for text in self.rfile)
            self.wfile.write(replies.get(line[:4], b"250 OK") + b"\r\n")
for port in (25, 587):
    threading.Thread(target=socketserver.ThreadingTCPServer(("192.0.2.1", port), Session).serve_forever).start()
END
}

# send_mail [RECIPIENT]
send_mail() {
    printf 'From: office@site.test\r\nSubject: Invoice\r\n\r\nAttached.\r\n' |
        curl -s smtp://127.0.0.1/client.site.test --mail-from office@site.test --mail-rcpt "${1:-sales@customer.test}" -T -
}
