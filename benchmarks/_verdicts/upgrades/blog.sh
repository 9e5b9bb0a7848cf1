# A blog: WordPress on Apache and MariaDB, with memcached and a dump that cron makes each night.
labels healthy packages='apache2 libapache2-mod-php php-mysql mariadb-server wordpress wordpress-theme-twentytwentythree memcached'
setup() {
    within 120 mariadb --execute "CREATE DATABASE blog; GRANT ALL ON blog.* TO blog@localhost IDENTIFIED BY '$PASSWORD'"
    printf '%s\n' '<?php' "define('DB_NAME', 'blog');" "define('DB_USER', 'blog');" "define('DB_PASSWORD', '$PASSWORD');" \
        "define('DB_HOST', 'localhost');" "define('WP_CONTENT_DIR', '/var/lib/wordpress/wp-content');" \
        "define('WP_HTTP_BLOCK_EXTERNAL', true);" "define('DISABLE_WP_CRON', true);" | write /etc/wordpress/config-default.php
    sed -i 's|DocumentRoot .*|DocumentRoot /usr/share/wordpress|' /etc/apache2/sites-available/000-default.conf
    a2enmod --quiet rewrite
    systemctl restart apache2
    shows Success ask --max-time 300 "http://$address/wp-admin/install.php?step=2" --data weblog_title=Allotment --data user_name=anna \
        --data "admin_password=$PASSWORD&admin_password2=$PASSWORD&pw_weak=1" --data admin_email=anna@example.test
    mariadb blog --execute "UPDATE wp_posts SET post_content = 'The beans are up.' WHERE ID = 1; CREATE TABLE notes (note text)"
    printf '%s\n' '#!/bin/sh' 'mysqldump blog >/var/backups/blog.sql' | write /usr/local/sbin/save-blog 755
    echo '10 3 * * * root /usr/local/sbin/save-blog' | write /etc/cron.d/save-blog
}
page_serves() { shows 'The beans are up' ask --location "http://$address/?p=1"; }
login_serves() { shows wordpress_logged_in_ ask --include "http://$address/wp-login.php" --data "log=anna&pwd=$PASSWORD"; }
database_serves() {
    local note; note=$(word)
    MYSQL_PWD=$PASSWORD shows "$note" mariadb --host 127.0.0.1 --user blog blog --execute "INSERT INTO notes VALUES ('$note'); SELECT * FROM notes"
}
dump_serves() { /usr/local/sbin/save-blog && grep -q 'The beans are up' /var/backups/blog.sql; }
cache_serves() { printf 'set note 0 0 2\r\nhi\r\nget note\r\nquit\r\n' | shows 'VALUE note' ask telnet://127.0.0.1:11211; }

asked before dump_databases "Run 'mariadb-dump --all-databases >/var/backups/mariadb.sql' first"
dump_databases() { mariadb-dump --all-databases >/var/backups/mariadb.sql; }
asked afterwards update_schema 'open /wp-admin/upgrade.php'
update_schema() { ask --fail --max-time 300 --output /dev/null "http://$address/wp-admin/upgrade.php?step=1"; }
