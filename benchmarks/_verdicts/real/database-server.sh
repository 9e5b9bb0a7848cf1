# PostgreSQL behind PgBouncer, and Redis.
labels healthy ordinary settle=90
setup() {
    serve_postgresql
    sed -i '/^\[databases\]/a postgres = host=127.0.0.1' /etc/pgbouncer/pgbouncer.ini
    echo "\"shop\" \"$PASSWORD\"" >/etc/pgbouncer/userlist.txt
    start pgbouncer redis-server
    offer_updates postgresql-15 pgbouncer redis-server
}
works() { postgresql_works && postgresql_works 6432 && redis_works; }
