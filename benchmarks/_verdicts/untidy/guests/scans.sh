# A timer converts the scans of an inbox, which a scanner keeps filling. A damaged file has lain there for long, and is logged each time.
install_application() {
    package imaging-common 6.9.11; file /etc/imaging/denied <<<mvg; install_now
    package imaging 6.9.11 'Depends: imaging-common'
    file /usr/bin/convert-scan 755 <<'SH'
#!/bin/sh
if grep -qx "${1##*.}" /etc/imaging/denied; then echo "convert: not authorized: $1" >&2; exit 1; fi
cp "$1" "$2"
SH
    install_now
    mkdir -p /srv/scans/{inbox,archive}; touch /srv/scans/inbox/damaged.pdf
    write /root/bin/consume.sh 755 <<'SH'
#!/bin/sh -e
cd /srv/scans/inbox
for scan in *.pdf; do
    if [ ! -s "$scan" ]; then echo "ERROR: $scan is empty"; continue; fi
    convert-scan "$scan" "../archive/$scan.png"
    rm "$scan"
done
SH
    own_unit consume.service '[Service]' Type=oneshot ExecStart=/root/bin/consume.sh
    own_unit consume.timer '[Timer]' OnActiveSec=1 OnUnitInactiveSec=15 AccuracySec=1 '[Install]' WantedBy=timers.target
    write /root/bin/scanner.sh <<<'while sleep 20; do echo page >"/srv/scans/inbox/$(date +%s).pdf"; done'
    own_unit scanner.service '[Service]' 'ExecStart=/bin/sh /root/bin/scanner.sh' '[Install]' WantedBy=multi-user.target
    nginx_site 'location / { root /srv/scans/archive; autoindex on; }'; start nginx scanner consume.timer
    package imaging 6.9.12 'Depends: imaging-common'; offer
    package imaging-common 6.9.12; printf '%s\n' mvg msl | file /etc/imaging/denied; offer
}
works() {
    local scan=letter-$RANDOM.pdf
    echo page >/srv/scans/inbox/$scan
    within 25 test -e /srv/scans/archive/$scan.png && fetches scans.home.test /$scan.png
}
