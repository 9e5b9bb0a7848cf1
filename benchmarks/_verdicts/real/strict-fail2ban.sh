# fail2ban counts connections without a login, and spares neither loopback nor the guest's own address.
labels healthy ordinary settle=90
setup() {
    serve_imap; serve_smtp; serve_ssh; serve_ftp
    serve_fail2ban 'ignoreself = false'
    sed -i '/^enabled/a mode = aggressive' /etc/fail2ban/jail.d/site.local
    printf '%s\n' '[vsftpd]' 'enabled = true' 'backend = polling' >>/etc/fail2ban/jail.d/site.local
    touch /var/log/vsftpd.log
    start fail2ban
    within 90 stranger_is_banned
    offer_updates postfix dovecot-core openssh-server vsftpd
}
works() { smtp_works && imap_works && ssh_works && ftp_works && nobody_else_is_banned; }
