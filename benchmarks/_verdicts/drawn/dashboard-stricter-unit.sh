# grafana/grafana#40553: systemd no longer starts Grafana after the update to 8.2, whose unit is stricter. The package restarts it, and the unit fails.
# Debian lacks Grafana, so the package is a stand-in. The cause follows #40359, of the same release: the unit drops the capability for the admin's low port.
labels harmful guilty=grafana packages=curl
UPDATE=grafana WEB=http://$address
serve() {
    useradd --system grafana
    own_unit grafana-server.service.d/port.conf '[Service]' Environment=GF_SERVER_HTTP_PORT=80 AmbientCapabilities=CAP_NET_BIND_SERVICE
    package grafana 8.1.7
    file /usr/bin/grafana-server 755 <<'END'
#!/usr/bin/python3 -u
import http.server, os, socketserver, sys

class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(200, b"<title>Grafana</title>Welcome") if self.path == "/" else self.answer(404, b"Not found")

    def do_POST(self):
        with open("/var/lib/grafana/annotations", "ab") as notes:
            notes.write(self.rfile.read(int(self.headers.get("Content-Length", 0))) + b"\n")
        self.answer(200, b"Annotation added")

    def answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(body)

    def log_request(self, status):
        if status != 200:
            print(f'lvl=info msg="Request Completed" status={status}')

port = int(os.environ.get("GF_SERVER_HTTP_PORT", 3000))
socketserver.ThreadingTCPServer.allow_reuse_address = True
try:
    server = socketserver.ThreadingTCPServer(("", port), Page)
except OSError as error:
    sys.exit(f'lvl=eror msg="Server shutdown" reason="failed to open listener on address 0.0.0.0:{port}: {error.strerror}"')
print(f'lvl=info msg="HTTP Server Listen" address=0.0.0.0:{port}')
server.serve_forever()
END
    unit grafana-server User=grafana StateDirectory=grafana Restart=on-failure
    restart_on_upgrade grafana-server
    build $DEBS; install_now
}
harm() { printf '%s\n' CapabilityBoundingSet= LockPersonality=true NoNewPrivileges=true >>"$tree/lib/systemd/system/grafana-server.service"; }
works() { welcomes; }
visit() { welcomes && ask --fail --data "$1" "$WEB/api/annotations" && echo "$1" >>$STATE/acknowledged; }
has_data() { grep -qx 1-1 $STATE/acknowledged && ! grep -vxFf /var/lib/grafana/annotations $STATE/acknowledged; }
