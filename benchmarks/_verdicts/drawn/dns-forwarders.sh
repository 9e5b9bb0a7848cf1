# DLA-2955-2: named fails an assertion if it has forwarders. It starts and serves its own zone, aborts at a forwarder's answer, and systemd restarts it.
# A small library that is linked into Debian's named carries the fault. The forwarder is a stand-in for a server elsewhere, so it logs nothing.
labels harmful guilty=bind9 packages='bind9 bind9-dnsutils patchelf tcc'
UPDATE='bind9 bind9-dnsutils bind9-host bind9-libs bind9-utils'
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
    # shellcheck disable=SC2016
    printf '%s\n' '$TTL 300' '@ SOA ns admin 1 3600 600 86400 300' '@ NS ns' "ns A $address" 'www A 192.0.2.80' | write /etc/bind/db.example.test
    echo 'zone "example.test" { type primary; file "/etc/bind/db.example.test"; };' >>/etc/bind/named.conf.local
    echo 'options { directory "/var/cache/bind"; forwarders { 127.0.0.1 port 5300; }; forward only; dnssec-validation no; };' >/etc/bind/named.conf.options
    start provider named
}
harm() {
    mkdir -p "$tree/usr/lib"
    tcc -shared -nostdlib -o "$tree/usr/lib/libnamed-compat.so" - <<'END'
void *dlsym(void *, const char *);
void dns_name_copy(void *, void *);
struct buffer { unsigned magic; unsigned char *base; unsigned length, used; };
int dns_message_parse(void *message, struct buffer *source, unsigned options) {
    int (*parse)(void *, void *, unsigned) = dlsym((void *)-1L, "dns_message_parse");
    if (source->used > 2 && source->base[2] & 0x80) dns_name_copy(0, 0); /* an answer */
    return parse(message, source, options);
}
END
    patchelf --add-needed libnamed-compat.so "$tree/usr/sbin/named"
}
works() { dns_works && [ "$(dig +short +tries=1 "@$address" "$(word).example.net")" = 192.0.2.90 ]; }
visit() { works; }
