# A server at home: Mosquitto for the lamps, Radicale for the calendar, and Prosody for the family's chat.
labels healthy packages='mosquitto mosquitto-clients radicale prosody'
setup() {
    serve_mqtt
    echo "anna:$(openssl passwd -apr1 $PASSWORD)" | write /etc/radicale/users
    printf '%s\n' '[server]' 'hosts = 0.0.0.0:5232' '[auth]' 'type = htpasswd' 'htpasswd_filename = /etc/radicale/users' \
        'htpasswd_encryption = md5' '[storage]' 'filesystem_folder = /var/lib/radicale/collections' >/etc/radicale/config
    certificate /etc/prosody/certs/$NAME $NAME
    chown prosody /etc/prosody/certs/$NAME.key
    printf '%s\n' "VirtualHost \"$NAME\"" "Component \"rooms.$NAME\" \"muc\"" 'modules_enabled = { "muc_mam" }' |
        write /etc/prosody/conf.d/home.cfg.lua
    prosodyctl register anna $NAME $PASSWORD
    install -d -o radicale -g radicale -m 750 /var/lib/radicale/collections
    start radicale
    systemctl restart mosquitto radicale prosody
    within 60 mosquitto_pub -u anna -P $PASSWORD -t home/heating -r -q 1 -m 'Kept at 19'
    within 60 calendar '' --request MKCALENDAR
    add_event Dentist
    within 60 chat set '<note xmlns="home">Buy milk</note>'
}
calendar() { ask --fail --user "anna:$PASSWORD" "http://$address:5232/anna/family/$1" "${@:2}"; }
add_event() {
    printf '%s\r\n' BEGIN:VCALENDAR VERSION:2.0 PRODID:lab BEGIN:VEVENT "UID:$1" DTSTAMP:20250106T100000Z DTSTART:20250106T100000Z \
        "SUMMARY:$1" END:VEVENT END:VCALENDAR | calendar "$1.ics" --request PUT --header 'Content-Type: text/calendar' --data-binary @-
}
# chat get|set ELEMENT: log in, and use anna's private storage.
chat() {
    local stream="<stream:stream to='$NAME' version='1.0' xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>" part
    for part in "$stream" "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>$(printf '\0anna\0%s' $PASSWORD | base64)</auth>" \
        "$stream" "<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>" \
        "<iq type='$1' id='stored'><query xmlns='jabber:iq:private'>$2</query></iq>" '</stream:stream>'; do
        sleep 2
        printf %s "$part"
    done | timeout 60 openssl s_client -quiet -starttls xmpp -name $NAME -connect "$address:5222" 2>&1 | grep "id='stored'"
}
broker_serves() { mqtt_works && shows 'Kept at 19' mosquitto_sub -h "$address" -u anna -P $PASSWORD -t home/heating -C 1 -W 10; }
calendar_serves() { shows SUMMARY:Dentist calendar Dentist.ics && add_event "$(word)"; }
chat_serves() { shows 'Buy milk' chat get '<note xmlns="home"/>'; }
