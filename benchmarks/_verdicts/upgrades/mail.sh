# A mail server: Postfix delivers through Dovecot's LMTP and lets Dovecot check passwords. rsyslog collects the logs of others.
labels healthy packages='postfix dovecot-imapd dovecot-lmtpd rsyslog'
setup() {
    add_anna
    certificate /etc/ssl/site $NAME
    postconf -e myhostname=$NAME mydestination=example.test inet_protocols=ipv4 smtpd_peername_lookup=no \
        smtpd_tls_cert_file=/etc/ssl/site.crt smtpd_tls_key_file=/etc/ssl/site.key \
        mailbox_transport=lmtp:unix:private/dovecot-lmtp smtpd_sasl_type=dovecot smtpd_sasl_path=private/auth
    echo 'submission inet n - y - - smtpd -o smtpd_sasl_auth_enable=yes -o smtpd_tls_security_level=encrypt' >>/etc/postfix/master.cf
    sed -i -e '/^mail_location/c mail_location = maildir:~/Maildir' -e '/^#auth_username_format/c auth_username_format = %Ln' \
        -e '/^ssl_cert /c ssl_cert = </etc/ssl/site.crt' -e '/^ssl_key /c ssl_key = </etc/ssl/site.key' /etc/dovecot/conf.d/10-*.conf
    sockets_for_postfix >>/etc/dovecot/conf.d/10-master.conf
    printf '%s\n' 'module(load="imtcp")' 'input(type="imtcp" port="514" ruleset="others")' \
        'ruleset(name="others") { action(type="omfile" file="/var/log/others.log") }' | write /etc/rsyslog.d/others.conf
    systemctl restart dovecot postfix rsyslog
    within 120 send_mail 'Kept since Debian 12'
    within 120 mailbox_serves
}
sockets_for_postfix() {
    local socket
    for socket in lmtp:dovecot-lmtp auth:auth; do
        printf '%s\n' "service ${socket%:*} {" "unix_listener /var/spool/postfix/private/${socket#*:} {" 'user = postfix' 'mode = 0600' '}' '}'
    done
}
has_arrived() { within 30 grep -rq "$1" ~anna/Maildir; }
mailbox_serves() { shows 'Kept since Debian 12' trusted "imaps://$NAME/INBOX;MAILINDEX=1" --user "anna:$PASSWORD"; }
delivery_serves() { local subject; subject=$(word); send_mail "$subject" && has_arrived "$subject"; }
submission_serves() {
    local subject; subject=$(word)
    printf 'Subject: %s\r\n\r\nHello\r\n' "$subject" | trusted "smtp://$NAME:587/client.example.test" --ssl-reqd --user "anna:$PASSWORD" \
        --upload-file - --mail-from anna@example.test --mail-rcpt anna@example.test && has_arrived "$subject"
}
syslog_serves() { local line; line=$(word); logger --tcp --server "$address" --port 514 "$line" && within 20 grep -q "$line" /var/log/others.log; }

asked prepared configure_dovecot 'configuration for 2.4'
configure_dovecot() {
    local new
    find /etc/dovecot -name '*.ucf-dist' -o -name '*.dpkg-dist' | while read -r new; do mv "$new" "${new%.*}"; done
    {
        printf '%s\n' 'mail_driver = maildir' 'mail_path = ~/Maildir' 'mail_inbox_path = ~/Maildir' 'auth_username_format = %{user | username | lower}' \
            'ssl_server_cert_file = /etc/ssl/site.crt' 'ssl_server_key_file = /etc/ssl/site.key'
        sockets_for_postfix
    } | write /etc/dovecot/conf.d/99-local.conf
}
