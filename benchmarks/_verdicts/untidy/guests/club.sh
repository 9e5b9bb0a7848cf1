# Apache has three sites: a static one, a shop whose backend is long gone, and a wiki in a subfolder with its own pool of PHP-FPM.
pool() { printf '%s\n' '[wiki]' 'user = nobody' 'group = nogroup' 'listen = /run/php/wiki.sock' 'pm = ondemand' "$@" | file /etc/php/8.2/fpm/pool.d/wiki.conf; }
install_application() {
    package hosting-pools 2.0; pool 'pm.max_children = 2' 'listen.mode = 0666'
    script postinst 'systemctl try-restart php8.2-fpm'; install_now
    package wiki 1.39; file /usr/share/wiki/w/index.php <<<'<title><?= "Wel" . "come" ?></title><?= random_int(1, 9999) ?>'; install_now
    write /etc/apache2/sites-enabled/club.conf <<'APACHE'
<VirtualHost *:80>
    ServerName shop.club.test
    ProxyPass / http://127.0.0.1:3000/
</VirtualHost>
<VirtualHost *:80>
    ServerName wiki.club.test
    DocumentRoot /usr/share/wiki
    RedirectMatch ^/$ /w/index.php
    <FilesMatch \.php$>
        SetHandler "proxy:unix:/run/php/wiki.sock|fcgi://localhost"
    </FilesMatch>
</VirtualHost>
APACHE
    a2enmod -q proxy_fcgi proxy_http; start php8.2-fpm apache2
    package wiki 1.39.1; echo '<p>Privacy</p>' >>"$tree/usr/share/wiki/w/index.php"; offer
    package hosting-pools 2.1; pool 'pm.max_children = 4' 'listen.mode = 0660' 'listen.group = www-data'; offer
    offer_again zlib1g
}
works() { fetches wiki.club.test /w/index.php | grep -q Welcome; }
