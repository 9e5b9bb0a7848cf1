# A home's DNS server and MQTT broker, with a recorder of sensor values and a daily mail.
labels healthy packages='dnsmasq-base mosquitto mosquitto-clients bind9-host'
UPDATES='dnsmasq-base mosquitto curl'
serve() {
    printf '%s\n' no-resolv bind-dynamic local=/example.test/ "host-record=hub.example.test,$address" | write /etc/lan-dns.conf
    own_unit lan-dns.service '[Service]' 'ExecStart=/usr/sbin/dnsmasq -k -C /etc/lan-dns.conf' '[Install]' WantedBy=multi-user.target
    printf '%s\n' 'listener 1883' 'allow_anonymous true' | write /etc/mosquitto/conf.d/lan.conf
    write /usr/local/bin/recorder 755 <<'E'
#!/usr/bin/python3
import json, subprocess
feed = subprocess.Popen(['mosquitto_sub', '-h', '127.0.0.1', '-t', 'sensors/#'], stdout=subprocess.PIPE)
for line in feed.stdout:
    with open('/srv/readings', 'a') as out:
        print(float(json.loads(line)['celsius']), file=out)
E
    touch /srv/readings
    own_unit recorder.service '[Unit]' After=mosquitto.service '[Service]' ExecStart=/usr/local/bin/recorder Restart=always RestartSec=4 \
        '[Install]' WantedBy=multi-user.target
    write /usr/local/bin/summary 755 <<'E'
#!/bin/sh
{ printf 'Subject: Temperatures\n\n'; tail /srv/readings; } | /usr/sbin/sendmail root
E
    own_unit summary.service '[Service]' Type=oneshot ExecStart=/usr/local/bin/summary
    own_unit summary.timer '[Timer]' OnCalendar=2099-01-01 '[Install]' WantedBy=timers.target
    echo '* * * * * root mosquitto_pub -h 127.0.0.1 -t hub/load -m "$(uptime)"' | write /etc/cron.d/hub
    start lan-dns mosquitto recorder cron postfix summary.timer
    within 10 works
}
lookup() { timeout 1.3 host -t A hub.example.test "$address" >/dev/null; }
measure() { timeout 1.3 mosquitto_pub -h "$address" -t "sensors/$1" -m '{"celsius": 21.5}'; }
works() { lookup && measure hall && systemctl -q is-active recorder; }
visit() { lookup || true; measure "$1" || true; }
EVENTS='flat_battery tidy_logs dns_typo full_mailbox windows_editor'
# A sensor with a flat battery leaves a retained value on which the recorder crashes again and again.
begin_flat_battery() { mosquitto_pub -h "$address" -r -t sensors/shed -m '{"celsius": null}'; }
end_flat_battery() { mosquitto_pub -h "$address" -r -t sensors/shed -n; systemctl restart recorder; within 10 works; }
# The admin caps the journal and rotates the logs by hand.
begin_tidy_logs() {
    printf '%s\n' '[Journal]' SystemMaxUse=100M | write /etc/systemd/journald.conf.d/size.conf
    systemctl restart systemd-journald
    journalctl --rotate --vacuum-time=14d
    logrotate -f /etc/logrotate.conf || true
}
end_tidy_logs() { :; }
# A new DNS name is added with a typo, and the server does not come back.
begin_dns_typo() { echo "adress=/mqtt.example.test/$address" >>/etc/lan-dns.conf; systemctl restart lan-dns || true; }
end_dns_typo() { sed -i s/^adress/address/ /etc/lan-dns.conf; systemctl restart lan-dns; within 10 works; }
# The mailbox that nobody reads reaches its limit.
begin_full_mailbox() {
    postconf -h mailbox_size_limit >$STATE/limit
    postconf -e mailbox_size_limit=10240000
    postfix reload || true
    touch /var/mail/root
    stat -c %s /var/mail/root >$STATE/mail-size
    head -c 8M /dev/urandom | base64 >>/var/mail/root
}
end_full_mailbox() {
    truncate -s "$(cat $STATE/mail-size)" /var/mail/root
    postconf -e "mailbox_size_limit=$(cat $STATE/limit)"
    postfix reload || true
}
# The summary script is saved with Windows line ends.
begin_windows_editor() { sed -i 's/Temperatures/House report/; s/$/\r/' /usr/local/bin/summary; }
end_windows_editor() { sed -i 's/\r$//' /usr/local/bin/summary; systemctl start summary; }
