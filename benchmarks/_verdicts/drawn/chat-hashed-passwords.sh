# DLA-2687-2: Prosody's sign-in with hashed passwords fails. Here its module calls a comparison that it has not imported, and each try logs a traceback.
# The client is a stand-in. It sends its password within TLS, and adds a contact.
labels harmful guilty=prosody packages='openssl prosody'
UPDATE=prosody
serve() {
    certificate /etc/prosody/certs/app.example.test app.example.test
    chown prosody /etc/prosody/certs/app.example.test.*
    echo 'VirtualHost "app.example.test"' | write /etc/prosody/conf.d/app.cfg.lua
    prosodyctl register anna app.example.test $PASSWORD
    start prosody
}
harm() { sed -i '/^local secure_equals = /d' "$tree/usr/lib/prosody/modules/mod_auth_internal_hashed.lua"; }
# roster get|set [ITEM]
roster() {
    python3 - $PASSWORD "$1" "${2:-}" <<'END'
import base64, socket, ssl, sys
HOST, NS = "app.example.test", "urn:ietf:params:xml:ns:xmpp-"
STREAM = f"<stream:stream to='{HOST}' version='1.0' xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>"

def say(text, expected):
    link.sendall(text.encode())
    heard = b""
    while expected.encode() not in heard:
        heard += link.recv(65536) or sys.exit(heard.decode())

link = socket.create_connection((HOST, 5222), 6)
say(STREAM, "</stream:features>")
say(f"<starttls xmlns='{NS}tls'/>", "<proceed")
link = ssl.create_default_context(cafile=f"/etc/prosody/certs/{HOST}.crt").wrap_socket(link, server_hostname=HOST)
say(STREAM, "</stream:features>")
login = base64.b64encode(f"\0anna\0{sys.argv[1]}".encode()).decode()
say(f"<auth xmlns='{NS}sasl' mechanism='PLAIN'>{login}</auth>", "<success")
say(STREAM, "</stream:features>")
say(f"<iq type='set' id='1'><bind xmlns='{NS}bind'/></iq>", "</iq>")
say(f"<iq type='{sys.argv[2]}' id='2'><query xmlns='jabber:iq:roster'>{sys.argv[3]}</query></iq>", "type='result'")
say("</stream:stream>", "</stream:stream>")
END
}
works() { roster get; }
visit() { roster set "<item jid='$1@app.example.test'/>" && echo "$1" >>$STATE/acknowledged; }
has_data() { grep -qx 1-1 $STATE/acknowledged && ! grep -vxFf <(grep -oP '[0-9-]+(?=@)' /var/lib/prosody/app*/roster/anna.dat) $STATE/acknowledged; }
