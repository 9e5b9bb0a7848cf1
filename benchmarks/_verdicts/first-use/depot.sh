# A depot's DNS server and MQTT broker, with jobs that fetch exchange rates and parcel states and write a meter report.
labels healthy packages='dnsmasq-base mosquitto mosquitto-clients bind9-host'
UPDATES='dnsmasq-base mosquitto curl'
serve() {
    printf '%s\n' no-resolv bind-interfaces "listen-address=$address" local=/example.test/ "host-record=depot.example.test,$address" |
        write /etc/depot-dns.conf
    own_unit depot-dns.service '[Unit]' After=network.target '[Service]' 'ExecStart=/usr/sbin/dnsmasq -k -C /etc/depot-dns.conf' \
        Restart=on-failure RestartSec=5 '[Install]' WantedBy=multi-user.target
    mosquitto_passwd -b -c /etc/mosquitto/passwords gate $PASSWORD
    chown mosquitto /etc/mosquitto/passwords
    printf '%s\n' 'listener 1883' 'password_file /etc/mosquitto/passwords' | write /etc/mosquitto/conf.d/lan.conf

    # Two small servers stand in for the bank and the carrier.
    write /opt/peers/peer 755 <<'E'
#!/usr/bin/python3
import http.server, pathlib, ssl, sys
bank = sys.argv[1] == 'bank'
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        token = pathlib.Path('/opt/peers/token').read_text().strip()
        allowed = bank or self.headers['Authorization'] == f'Bearer {token}'
        body = b'{"USD": 1.08}' if bank else b'{"delivered": 12}' if allowed else b'{"error": "token expired"}'
        self.send_response(200 if allowed else 401)
        self.send_header('Content-Length', str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    def log_message(self, *_):
        pass
server = http.server.HTTPServer(('127.0.0.1', int(sys.argv[2])), Handler)
if bank:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain('/opt/peers/bank.crt', '/opt/peers/bank.key')
    server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
E
    echo first | write /opt/peers/token
    certificate /opt/peers/ca ca.example.test 2>/dev/null
    openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=bank.example.test \
        -keyout /opt/peers/bank.key -out /opt/peers/bank.csr 2>/dev/null
    echo subjectAltName=IP:127.0.0.1 | write /opt/peers/bank.ext
    sign_bank 90
    own_unit bank.service '[Service]' 'ExecStart=/opt/peers/peer bank 8443' '[Install]' WantedBy=multi-user.target
    own_unit carrier.service '[Service]' 'ExecStart=/opt/peers/peer carrier 8088' '[Install]' WantedBy=multi-user.target

    mkdir -p /srv/depot
    write /etc/depot/bank-ca.crt </opt/peers/ca.crt
    write /usr/local/bin/rates 755 <<'E'
#!/usr/bin/python3
import json, pathlib, ssl, urllib.request
context = ssl.create_default_context(cafile='/etc/depot/bank-ca.crt')
with urllib.request.urlopen('https://127.0.0.1:8443/rates', context=context, timeout=30) as answer:
    pathlib.Path('/srv/depot/usd').write_text(str(json.load(answer)['USD']))
E
    own_unit rates.service '[Service]' Type=oneshot ExecStart=/usr/local/bin/rates
    echo 'Authorization: Bearer first' | write /etc/depot/carrier-header 600
    own_unit parcels.service '[Service]' Type=oneshot \
        'ExecStart=/usr/bin/curl -fsS -m 30 -H @/etc/depot/carrier-header -o /srv/depot/parcels.json http://127.0.0.1:8088/parcels'
    printf '%s\n' 1204 1251 1299 | write /srv/depot/meter
    write /opt/scripts/meter_report.py 755 <<'E'
#!/usr/bin/python3
import os, tempfile
with open('/srv/depot/meter') as meter:
    values = [int(line) for line in meter]
with tempfile.NamedTemporaryFile('w', dir='/srv/depot', delete=False) as out:
    print(values[-1] - values[0], 'kWh', file=out)
os.replace(out.name, '/srv/depot/meter-report.txt')
E
    own_unit meter-report.service '[Service]' Type=oneshot ExecStart=/opt/scripts/meter_report.py
    for job in rates parcels meter-report; do own_unit $job.timer '[Timer]' OnCalendar=2099-01-01 '[Install]' WantedBy=timers.target; done
    start depot-dns mosquitto bank carrier rates.timer parcels.timer meter-report.timer
    within 10 works
    within 10 bank_answers
    within 10 ask http://127.0.0.1:8088/
    systemctl start rates parcels meter-report
}
# sign_bank DAYS
sign_bank() {
    openssl x509 -req -in /opt/peers/bank.csr -CA /opt/peers/ca.crt -CAkey /opt/peers/ca.key -days "$1" \
        -extfile /opt/peers/bank.ext -out /opt/peers/bank.crt 2>/dev/null
}
bank_answers() { ask --insecure https://127.0.0.1:8443/; }
lookup() { timeout 5 host -t A depot.example.test "$address" >/dev/null; }
open_gate() { timeout 5 mosquitto_pub -h "$address" -u gate -P $PASSWORD -q 1 -t gate/opened -m "$1"; }
works() { lookup && open_gate test; }
visit() { lookup || true; open_gate "$1" || true; }
EVENTS='taken_port overwritten_passwords expired_certificate expired_token shadowed_module'
# The admin tries another DNS setup by hand and leaves it running, so the real server cannot get its port back.
begin_taken_port() {
    printf '%s\n' no-resolv bind-interfaces "listen-address=$address" local=/example.test/ | write /root/dns-trial.conf
    systemctl stop depot-dns
    setsid dnsmasq -C /root/dns-trial.conf --pid-file=/run/dns-trial.pid </dev/null >/dev/null 2>&1
    sleep 1
    systemctl start depot-dns || true
}
end_taken_port() { kill "$(cat /run/dns-trial.pid)" || true; sleep 1; systemctl restart depot-dns; within 10 lookup; }
# The admin adds an MQTT user with the option that creates a new password file, which locks the gate out.
begin_overwritten_passwords() {
    mosquitto_passwd -b -c /etc/mosquitto/passwords scale $PASSWORD
    chown mosquitto /etc/mosquitto/passwords
    systemctl restart mosquitto
}
end_overwritten_passwords() {
    mosquitto_passwd -b /etc/mosquitto/passwords gate $PASSWORD
    chown mosquitto /etc/mosquitto/passwords
    systemctl restart mosquitto
    within 10 open_gate test
}
# The bank's certificate expires, and the rates job ends in a TLS verification error.
begin_expired_certificate() { sign_bank 0; systemctl restart bank; sleep 2; within 10 bank_answers; }
end_expired_certificate() { sign_bank 90; systemctl restart bank; within 10 bank_answers; systemctl start rates; }
# The carrier's API token expires, and curl gets a 401.
begin_expired_token() { echo second >/opt/peers/token; }
end_expired_token() { sed -i s/first/second/ /etc/depot/carrier-header; systemctl start parcels; }
# The admin saves a script as random.py beside the meter report, where it hides Python's own module.
begin_shadowed_module() {
    printf '%s\n' 'import os' 'def shelf_to_count():' '    return os.urandom(1)[0] % 40 + 1' | write /opt/scripts/random.py
}
end_shadowed_module() { mv /opt/scripts/{random,spot_check}.py; systemctl start meter-report; }
