# Dovecot is to look passwords up with a driver that is not installed, so nobody can log in.
labels harmful guilty=mail-settings cause='passdb driver|[Aa]uth process' settle=60
setup() {
    serve_imap
    offer_settings mail-settings "printf 'passdb {\ndriver = ldap\n}\n' >/etc/dovecot/conf.d/90-site.conf" 'systemctl restart dovecot'
}
works() { imap_works; }
