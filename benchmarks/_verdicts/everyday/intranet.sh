# A joinery's intranet: nginx with TLS, a PHP order book in SQLite, and a nightly archive.
labels healthy packages='nginx php8.2-fpm php8.2-sqlite3 sqlite3'
UPDATES='nginx php8.2-fpm sqlite3'
book=/srv/orders/data/book.db
serve() {
    install -d -o www-data /srv/orders/data
    runuser -u www-data -- sqlite3 $book 'create table orders (name text)'
    write /srv/orders/www/index.php <<'E'
<?php
$db = new PDO('sqlite:/srv/orders/data/book.db', null, null, [PDO::ATTR_TIMEOUT => 1]);
$db->prepare('insert into orders values (?)')->execute([$_GET['id'] ?? 'none']);
echo "Welcome\n";
E
    openssl req -x509 -newkey rsa:2048 -nodes -days 90 -subj /CN=orders.example.test -keyout /etc/nginx/site.key -out /etc/nginx/site.crt 2>/dev/null
    rm -f /etc/nginx/sites-enabled/default
    write /etc/nginx/sites-enabled/orders <<'E'
server {
    listen 80;
    listen 443 ssl;
    ssl_certificate site.crt;
    ssl_certificate_key site.key;
    root /srv/orders/www;
    index index.php;
    location ~ \.php$ { include snippets/fastcgi-php.conf; fastcgi_pass unix:/run/php/php8.2-fpm.sock; }
}
E
    own_unit orders-archive.service '[Service]' Type=oneshot "ExecStart=/usr/bin/sqlite3 $book '.backup /var/backups/book.db'"
    own_unit orders-archive.timer '[Timer]' OnCalendar=2099-01-01 '[Install]' WantedBy=timers.target
    start php8.2-fpm nginx orders-archive.timer
    within 10 works
}
works() { welcomes; }
visit() {
    curl -fsk -m 2 "https://$address/?id=$1" >/dev/null || true
    if [ -e $STATE/scan ]; then curl -s -m 0.7 -F "drawing=@$STATE/scan" "http://$address/index.php" >/dev/null || true; fi
}
EVENTS='open_transaction second_site wrong_key big_scans php_tuning'
# The admin leaves an SQLite shell open in the middle of a transaction.
begin_open_transaction() {
    setsid sh -c "echo \$\$ >$STATE/shell; (echo .timeout 3000; echo 'begin exclusive;'; sleep 3600) | sqlite3 $book" </dev/null >/dev/null 2>&1 &
    sleep 1
}
end_open_transaction() { kill -- "-$(cat $STATE/shell)" || true; within 10 works; }
# The admin adds a site for the staff handbook.
begin_second_site() {
    echo 'Welcome to the handbook' | write /srv/handbook/index.html
    echo 'server { listen 8081; root /srv/handbook; }' | write /etc/nginx/sites-enabled/handbook
    systemctl reload nginx
    within 5 welcomes 8081
}
end_second_site() { :; }
# A renewed certificate is installed without its key; the reload fails and the old workers go on.
begin_wrong_key() {
    openssl req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=orders.example.test -keyout /root/new.key -out /etc/nginx/site.crt 2>/dev/null
    systemctl reload nginx || true
}
end_wrong_key() { mv /root/new.key /etc/nginx/site.key; systemctl reload-or-restart nginx; within 10 works; }
# The new scanner makes drawings larger than the upload limit.
begin_big_scans() { head -c 3M /dev/urandom >$STATE/scan; }
end_big_scans() { rm $STATE/scan; }
# The admin gives PHP more workers and a time zone.
begin_php_tuning() {
    sed -i 's/^pm.max_children.*/pm.max_children = 12/' /etc/php/8.2/fpm/pool.d/www.conf
    echo 'date.timezone = UTC' >/etc/php/8.2/fpm/conf.d/90-local.ini
    systemctl restart php8.2-fpm
}
end_php_tuning() { :; }
