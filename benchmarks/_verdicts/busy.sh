# shellcheck shell=bash disable=SC2154
# What a healthy guest of the set "real" goes through in the set "busy". None of it is a regression.

before_first_day() {
    # It fails at every fourth run, also on the days before the patch.
    write /usr/local/bin/sync-offsite 755 <<END
#!/bin/sh
echo >>$STATE/syncs
if [ \$((\$(wc -l <$STATE/syncs) % 4)) = 2 ]; then echo 'error: connection timed out' >&2; exit 1; fi
echo 'copied 12 files'
END
    own_unit sync-offsite.service '[Service]' Type=oneshot ExecStart=/usr/local/bin/sync-offsite
    own_unit sync-offsite.timer '[Timer]' "OnCalendar=$(date -d '9 hours' +%R)" '[Install]' WantedBy=timers.target
    own_unit preview.service '[Service]' 'ExecStart=systemd-socket-activate --listen 8099 --accept true' '[Install]' WantedBy=multi-user.target
    start sync-offsite.timer preview
}

# The strangers below are banned, too.
nobody_else_is_banned() { :; }

# clients DAY: users on each day, and strangers on two days of three.
clients() {
    local turn
    for turn in $(seq $((2 + $1 % 3))); do works >/dev/null 2>&1 || true; done
    if [ $(($1 % 3)) != 1 ]; then strangers >/dev/null 2>&1 || true; fi
}
strangers() {
    local port turn
    for turn in 1 2 3 4; do
        ask --insecure --path-as-is {http,https}"://$address/"{.env,"$(word).php",wp-settings.php,cgi-bin/../../etc/passwd,%ff%00} &
        ask --insecure --request DELETE {http,https}"://$address/" &
        ask --user "anna:guess$turn" {imap,ftp}"://$address/" &
        echo spam | ask --upload-file - --mail-from a@example.invalid --mail-rcpt b@example.invalid "smtp://$address/x" &
        timeout 10 ssh -n -o BatchMode=yes -o StrictHostKeyChecking=accept-new "admin$turn@$address" true &
        timeout 10 ldapsearch -x -H "ldap://$address" -D cn=anna,dc=example,dc=test -w "guess$turn" &
        PASSWD=guess$turn timeout 10 smbclient "//$address/share" --user anna --command ls &
        dig +tries=1 +time=1 "@$address" "$(word).example.invalid" &
        for port in 21 22 25 53 80 143 389 443 445 1883; do printf '\026\003\001junk\r\n\r\n' >"/dev/tcp/$address/$port" & done
        wait
    done
}

# chores DAY: the clients on the guest itself, a mistyped password, and the work of its admin.
chores() {
    local turn
    for turn in 1 2 3; do works >/dev/null 2>&1 || true; done
    if [ $(($1 % 4)) = 0 ]; then PASSWORD=mistyped works >/dev/null 2>&1 || true; fi
    if [ $(($1 % 3)) = 0 ]; then logrotate --force /etc/logrotate.conf || true; journalctl --rotate; fi
    if [ "$1" = 6 ]; then systemctl stop preview; fi
    if [ $(($1 % 7)) = 0 ]; then
        for turn in apache2 dovecot mosquitto named nginx postgresql slapd smbd unbound; do systemctl try-restart $turn 2>/dev/null || true; done
    fi
}
