# Postfix is told to ask a password service that is not there. It still listens, and each smtpd dies.
labels harmful guilty=mail-settings cause='SASL' settle=60
setup() {
    serve_smtp
    offer_settings mail-settings 'postconf -e smtpd_sasl_auth_enable=yes smtpd_sasl_type=dovecot smtpd_sasl_path=private/auth' \
        'systemctl restart postfix@-'
}
works() { smtp_works; }
