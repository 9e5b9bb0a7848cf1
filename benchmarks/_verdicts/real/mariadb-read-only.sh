# MariaDB gets the settings of a replica, and refuses its application's writes.
labels harmful guilty=database-settings
setup() {
    serve_mariadb
    offer_settings database-settings "printf '[mysqld]\nread_only = 1\n' >/etc/mysql/conf.d/site.cnf" 'systemctl restart mariadb'
}
works() { mariadb_works; }
