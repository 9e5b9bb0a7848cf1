# The default PHP becomes a newer one, for which the further extensions are not installed. A copy of Debian's program with a
# folder of settings of its own plays it. Shaarli logs only the status 500. After https://github.com/redaxo/core/issues/5888
labels harmful guest=shaarli guilty=php-cli
offer_harm() {
    rebuild_installed php-cli
    sed s,/etc/php/8.2/,/etc/php/8.3/,g /usr/bin/php8.2 | file /usr/bin/php8.3 755
    script postinst 'mkdir -p /etc/php/8.3' 'cp -aT /etc/php/8.2/cli /etc/php/8.3/cli' \
        'cd /etc/php/8.3/cli/conf.d' 'rm -f *-curl.ini *-gd.ini *-intl.ini *-ldap.ini *-mbstring.ini' \
        'update-alternatives --install /usr/bin/php php /usr/bin/php8.3 830'
    offer_rebuilt
}
later() { next_start; }
