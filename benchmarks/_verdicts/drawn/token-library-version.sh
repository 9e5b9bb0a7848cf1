# USN-5526-2: PyJWT reports a higher version than it is, and a program that requires the old one refuses to start.
# The application is a stand-in. The update does not restart it, so it serves until its next start; a guest works only if it could start again.
labels harmful guilty=python3-jwt packages='python3-jwt python3-pkg-resources'
UPDATE=python3-jwt WEB=http://$address:8080
serve() {
    useradd --system tickets
    write /opt/tickets/server 755 <<'END'
#!/usr/bin/python3 -u
import pkg_resources
pkg_resources.require("PyJWT~=2.6.0")
import argparse, http.server, jwt, os, socketserver

class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(200, "<title>Tickets</title>Welcome") if self.path == "/" else self.answer(404, "Not found")

    def do_POST(self):
        holder = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        with open("/var/lib/tickets/issued", "a") as issued:
            print(holder, file=issued)
        self.answer(200, jwt.encode({"sub": holder}, KEY))

    def answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(body.encode())

argparse.ArgumentParser(description="Issue signed tickets.").parse_args()
KEY = os.urandom(32).hex()
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("", 8080), Page).serve_forever()
END
    own_unit tickets.service '[Install]' WantedBy=multi-user.target '[Service]' User=tickets StateDirectory=tickets Restart=on-failure ExecStart=/opt/tickets/server
    start tickets
}
harm() {
    local folder=$tree/usr/lib/python3/dist-packages
    mv "$folder"/PyJWT-2.{6,7}.0.egg-info
    sed -i -E '/^(Version:|__version__)/ s/2\.6\.0/2.7.0/' "$folder/PyJWT-2.7.0.egg-info/PKG-INFO" "$folder/jwt/__init__.py"
}
works() { /opt/tickets/server --help >/dev/null && welcomes 8080; }
visit() { welcomes 8080 && ask --fail --data "$1" "$WEB/tickets" && echo "$1" >>$STATE/acknowledged; }
has_data() { grep -qx 1-1 $STATE/acknowledged && ! grep -vxFf /var/lib/tickets/issued $STATE/acknowledged; }
