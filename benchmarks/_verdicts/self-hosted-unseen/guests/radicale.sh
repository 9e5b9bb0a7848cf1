# The calendar server Radicale from PyPI. Its virtual environment sees Debian's modules, and takes bcrypt from there.
usual='libexpat1 libssl3'
calendar() { ask --fail --user "anna:$PASSWORD" "http://$address:5232/anna/garden/$1" "${@:2}"; }
install_application() {
    sed -i '/^include-system-site-packages/s/false/true/' /opt/radicale/pyvenv.cfg
    python3 -c "import bcrypt; print('anna:' + bcrypt.hashpw(b'$PASSWORD', bcrypt.gensalt(5)).decode())" | write /etc/radicale/users
    printf '%s\n' '[server]' 'hosts = 0.0.0.0:5232' '[auth]' 'type = htpasswd' 'htpasswd_filename = /etc/radicale/users' \
        'htpasswd_encryption = bcrypt' '[storage]' "filesystem_folder = $DATA/collections" | write /etc/radicale/config
    run_application '/opt/radicale/bin/python -m radicale'
    within 90 calendar '' --request MKCALENDAR
}
works() {
    local id; id=$(word)
    printf '%s\r\n' BEGIN:VCALENDAR VERSION:2.0 BEGIN:VEVENT "UID:$id" DTSTART:20250106T100000Z SUMMARY:Sow END:VEVENT END:VCALENDAR |
        calendar "$id.ics" --request PUT --header 'Content-Type: text/calendar' --data-binary @- && calendar "$id.ics" | grep -q "UID:$id"
}
