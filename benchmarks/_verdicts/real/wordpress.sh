# A blog: Debian's WordPress on Apache, PHP and MariaDB, which makes gawk the guest's awk.
labels healthy ordinary wordpress settle=90
setup() {
    start mariadb.socket mariadb cron
    mariadb --execute "CREATE DATABASE blog; GRANT ALL ON blog.* TO blog@localhost IDENTIFIED BY '$PASSWORD'"
    printf '%s\n' '<?php' "define('DB_NAME', 'blog');" "define('DB_USER', 'blog');" "define('DB_PASSWORD', '$PASSWORD');" \
        "define('DB_HOST', 'localhost');" "define('WP_CONTENT_DIR', '/var/lib/wordpress/wp-content');" \
        "define('WP_HTTP_BLOCK_EXTERNAL', true);" "define('DISABLE_WP_CRON', true);" | write /etc/wordpress/config-default.php
    sed -i 's|DocumentRoot .*|DocumentRoot /usr/share/wordpress|' /etc/apache2/sites-available/000-default.conf
    start apache2
    ask --max-time 300 "http://$address/wp-admin/install.php?step=2" --data weblog_title=Allotment --data user_name=anna \
        --data "admin_password=$PASSWORD&admin_password2=$PASSWORD&pw_weak=1" --data admin_email=anna@example.test | grep -q Success
    mariadb blog --execute "UPDATE wp_posts SET post_content = 'The beans are up.' WHERE ID = 1"
    offer_updates apache2 libapache2-mod-php8.2 mariadb-server wordpress
}
works() {
    ask --fail --location "http://$address/?p=1" | grep -q 'The beans are up' &&
        ask --include "http://$address/wp-login.php" --data "log=anna&pwd=$PASSWORD" | grep -q wordpress_logged_in_
}
# For the nights of the tests: WordPress begins to need a file that its package lacks.
offer_harm() {
    rebuild wordpress 2
    echo "require ABSPATH . WPINC . '/class-wp-forgotten.php';" >>"$tree/usr/share/wordpress/wp-settings.php"
    offer_rebuilt
}
