# USN-6237-2: curl refuses wildcard certificates. Here Debian's libcurl no longer takes the star for a wildcard, and a daily download fails.
# The job is a stand-in. So is the partner, for a server elsewhere, and it logs nothing.
labels harmful guilty=libcurl4 packages='curl libcurl4 openssl'
UPDATE='libcurl4 curl'
serve() {
    echo 'widget,12.50' | write /opt/partner/prices.csv
    certificate /opt/partner/tls '*.partner.test'
    write /opt/prices/partner.crt </opt/partner/tls.crt
    echo '127.0.0.1 files.partner.test' >>/etc/hosts
    write /opt/prices/fetch 755 <<'END'
#!/bin/sh
set -e
curl -fsS --max-time 20 --cacert /opt/prices/partner.crt https://files.partner.test:8443/prices.csv >>"$1"
echo 'Prices fetched'
END
    own_unit partner.service '[Install]' WantedBy=multi-user.target '[Service]' StandardOutput=null WorkingDirectory=/opt/partner \
        'ExecStart=openssl s_server -accept 127.0.0.1:8443 -WWW -cert tls.crt -key tls.key'
    own_unit prices.service '[Service]' Type=oneshot StateDirectory=prices 'ExecStart=/opt/prices/fetch /var/lib/prices/history.csv'
    own_unit prices.timer '[Timer]' "OnCalendar=$(date -d '9 hours' +%R)" '[Install]' WantedBy=timers.target
    start partner prices.timer
}
# The bytes are amd64's comparison of a name's start with "*.".
harm() {
    perl -0777 -pi -e 's/\x80\x3f\K\x2a(?=\x0f\x85.{4}\x80\x7f\x01\x2e)/\x01/gs == 1 or die "libcurl has no such comparison\n"' "$tree"/usr/lib/*/libcurl.so.4.*
}
works() { /opt/prices/fetch /dev/null; }
has_data() {
    local rows
    rows=$(grep -c widget /var/lib/prices/history.csv) && [ "$rows" -ge "$(journalctl --unit prices | grep -c 'Prices fetched')" ]
}
