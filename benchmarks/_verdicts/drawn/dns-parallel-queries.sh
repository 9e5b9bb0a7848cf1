# USN-4698-2: dnsmasq merges equal queries that wait for one answer, and then fails to answer all but the first: "failed to send packet". Single queries work.
# A small library that is linked into Debian's dnsmasq carries the fault. The real one needed a mix of IPv4 and IPv6; here each further client counts as one of the other family.
# The upstream server is a stand-in for one elsewhere, so it logs nothing.
labels harmful guilty=dnsmasq-base packages='bind9-dnsutils dnsmasq dnsmasq-base patchelf tcc'
UPDATE='dnsmasq-base dnsmasq'
serve() {
    write /opt/provider/dns 755 <<'END'
#!/usr/bin/python3
import socketserver, time

class Answer(socketserver.BaseRequestHandler):
    def handle(self):
        query, link = self.request
        question = query[12:query.index(0, 12) + 5]
        record = b"\xc0\x0c\0\1\0\1\0\0\0\x3c\0\4" + bytes([192, 0, 2, 90]) if question.endswith(b"\0\1\0\1") else b""
        time.sleep(0.2)
        link.sendto(query[:2] + bytes([0x81, 0x80, 0, 1, 0, bool(record), 0, 0, 0, 0]) + question + record, self.client_address)

socketserver.ThreadingUDPServer(("127.0.0.1", 5300), Answer).serve_forever()
END
    own_unit provider.service '[Install]' WantedBy=multi-user.target '[Service]' StandardOutput=null ExecStart=/opt/provider/dns
    printf '%s\n' no-resolv 'server=127.0.0.1#5300' host-record=www.example.test,192.0.2.80 | write /etc/dnsmasq.d/lan.conf
    start provider dnsmasq
}
harm() {
    mkdir -p "$tree/usr/lib"
    tcc -shared -nostdlib -o "$tree/usr/lib/libdnsmasq-compat.so" - <<'END'
void *dlsym(void *, const char *);
int *__errno_location(void);
#define REAL(name) ((long (*)())dlsym((void *)-1L, name))
static int relays, sent;
/* dnsmasq reads upstream answers with recvfrom, and queries with recvmsg. */
long recvfrom(int fd, void *data, long size, int flags, void *from, void *length) {
    relays = 1, sent = 0;
    return REAL("recvfrom")(fd, data, size, flags, from, length);
}
long recvmsg(int fd, void *message, int flags) { relays = 0; return REAL("recvmsg")(fd, message, flags); }
long sendmsg(int fd, void *message, int flags) {
    if (relays && sent++) { *__errno_location() = 97; /* EAFNOSUPPORT */ return -1; }
    return REAL("sendmsg")(fd, message, flags);
}
END
    patchelf --add-needed libdnsmasq-compat.so "$tree/usr/sbin/dnsmasq"
}
# resolve COUNT: so many clients ask for one new name at once.
resolve() {
    python3 - "$address" "$1" "$(word)" <<'END'
import os, socket, sys
name = sys.argv[3].encode()
clients = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(int(sys.argv[2]))]
for client in clients:
    client.settimeout(4)
    client.sendto(os.urandom(2) + b"\1\0\0\1\0\0\0\0\0\0" + bytes([len(name)]) + name + b"\7example\3net\0\0\1\0\1", (sys.argv[1], 53))
assert all(client.recv(512).endswith(bytes([192, 0, 2, 90])) for client in clients)
END
}
works() { dns_works && resolve 3; }
visit() { dns_works && resolve $((${1#*-} % 3 ? 1 : 3)); }  # every third visit is at a busy moment
