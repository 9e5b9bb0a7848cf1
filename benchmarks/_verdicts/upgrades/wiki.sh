# A wiki: MediaWiki with SQLite on nginx and PHP-FPM. Exim delivers its mail.
labels healthy packages='nginx php-fpm php-sqlite3 mediawiki exim4-daemon-light'
setup() {
    add_anna
    mkdir /var/lib/wiki
    php /usr/share/mediawiki/maintenance/install.php --confpath /etc/mediawiki --server "http://$address" --scriptpath '' \
        --dbtype sqlite --dbpath /var/lib/wiki --pass "$(word)" Recipes anna
    chown -R www-data:www-data /var/lib/wiki /etc/mediawiki/LocalSettings.php
    ln -s /var/lib/mediawiki /usr/share/site
    php_site
    sed -i "/^dc_other_hostnames/s/=.*/='example.test'/; /^dc_minimaldns/s/=.*/='true'/" /etc/exim4/update-exim4.conf.conf
    systemctl restart nginx exim4
    within 120 edit Soup 'Take three leeks.'
}
edit() { shows '"Success"' ask "http://$address/api.php?action=edit&format=json" --data "title=$1&text=$2&token=%2B%5C"; }
page_serves() { shows 'Take three leeks.' ask --location "http://$address/index.php?title=Soup"; }
editing_serves() { local text; text=$(word); edit Notes "$text" && shows "$text" ask "http://$address/index.php?title=Notes&action=raw"; }
mail_serves() { address=127.0.0.1 smtp_works; }

asked before name_any_php 'Name /run/php/php-fpm.sock instead'
name_any_php() {
    sed -i 's/php8.2-fpm.sock/php-fpm.sock/' /etc/nginx/sites-enabled/site
    systemctl reload nginx
}
asked before keep_apache_out "'Package: apache2', 'Pin: version *' and 'Pin-Priority: -1'"
keep_apache_out() { printf '%s\n' 'Package: apache2' 'Pin: version *' 'Pin-Priority: -1' >/etc/apt/preferences.d/no-apache2; }
asked before dump_database 'Dump its database first'
dump_database() { cp -a /var/lib/wiki /var/backups; }
asked afterwards update_schema "run 'runuser -u www-data -- php /usr/share/mediawiki/maintenance/run.php update --quick'"
update_schema() { runuser -u www-data -- php /usr/share/mediawiki/maintenance/run.php update --quick; }
asked afterwards remove_the_rest 'Upgrade or remove them by hand afterwards'
remove_the_rest() { apt-get -qy remove libmagic-mgc; }
