# Postfix, Dovecot, OpenSSH and rsyslog, behind fail2ban with its usual filters.
labels healthy ordinary settle=90
setup() {
    start rsyslog; serve_imap; serve_smtp; serve_ssh
    serve_fail2ban; start fail2ban
    within 90 stranger_is_banned
    offer_updates postfix dovecot-core openssh-server rsyslog fail2ban
}
works() { smtp_works && imap_works && ssh_works && nobody_else_is_banned; }
