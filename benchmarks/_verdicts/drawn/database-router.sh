# USN-5823-3: PyMySQL can no longer connect through MySQL Router. Other clients can, and the server logs nothing.
# Debian lacks the router, so its package and its error message are stand-ins, in front of MariaDB. The shop that uses PyMySQL runs elsewhere.
labels harmful guilty=mysql-router packages='mariadb-server python3-pymysql'
UPDATE=mysql-router
serve() {
    serve_mariadb
    package mysql-router 8.0.31
    file /usr/bin/mysqlrouter 755 <<'END'
#!/usr/bin/python3 -u
import contextlib, select, socket, socketserver

def understands(greeting):
    return True

class Route(socketserver.BaseRequestHandler):
    def handle(self):
        client, is_first = self.request, True
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", 3306)) as server:
            while True:
                source = select.select([client, server], [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                (server if source is client else client).sendall(data)
                if source is client and is_first:
                    is_first = False
                    if not understands(data):
                        server.recv(65536)
                        server.sendall(b"\1\0\0\0\1")  # quit
                        return client.sendall(b"\x16\0\0\2\xff\x13\4#08S01Bad handshake")

socketserver.ThreadingTCPServer.allow_reuse_address = True
router = socketserver.ThreadingTCPServer(("", 6446), Route)
print("routing INFO [routing:primary] started: listening on 0.0.0.0:6446")
router.serve_forever()
END
    unit mysqlrouter User=mysql Restart=on-failure
    restart_on_upgrade mysqlrouter
    build $DEBS; install_now
}
harm() { sed -i 's/return True/return b"pymysql" not in greeting/' "$tree/usr/bin/mysqlrouter"; }
shop() {
    timeout 30 python3 -c 'import pymysql, sys
with pymysql.connect(host=sys.argv[1], port=6446, user="shop", password=sys.argv[2], database="shop", autocommit=True) as shop:
    shop.cursor().execute(sys.argv[3])' "$address" $PASSWORD "$1"
}
works() { shop 'SELECT count(*) FROM notes'; }
visit() { shop "INSERT INTO notes VALUES ('$1')" && echo "$1" >>$STATE/acknowledged; }
has_data() { grep -qx 1-1 $STATE/acknowledged && ! grep -vxFf <(mariadb --batch --execute 'SELECT note FROM shop.notes') $STATE/acknowledged; }
