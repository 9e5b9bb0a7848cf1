# A shop's PostgreSQL server, with tills as clients, a price import, a dump and a cron job for the sales figure.
labels healthy packages='postgresql'
UPDATES='postgresql-15 libpq5 cron'
serve() {
    [ -d /etc/postgresql/15/main ] || pg_createcluster 15 main
    echo "listen_addresses = '*'" | write /etc/postgresql/15/main/conf.d/lan.conf
    echo 'host all till,report all scram-sha-256' >>/etc/postgresql/15/main/pg_hba.conf
    start postgresql postgresql@15-main
    within 15 sql 'select 1'
    sql "create user till password 'till'; create user report password 'first'; create table sales (id serial primary key, item text);
        create table prices (item text, price numeric); grant all on sales, sales_id_seq to till; grant select on sales to report"
    printf 'tea,3.50\ncoffee,4.20\n' | write /srv/import/prices.csv
    printf '%s\n' 'truncate prices;' "copy prices from '/srv/import/prices.csv' csv;" | write /srv/import/load.sql
    install -d -o postgres /var/backups/pg
    own_unit prices.service '[Service]' Type=oneshot User=postgres 'ExecStart=/usr/bin/psql -1 -v ON_ERROR_STOP=1 -f /srv/import/load.sql'
    own_unit dump.service '[Service]' Type=oneshot User=postgres 'ExecStart=/usr/bin/pg_dump -Fc -f /var/backups/pg/shop.dump postgres'
    for job in prices dump; do own_unit $job.timer '[Timer]' OnCalendar=2099-01-01 '[Install]' WantedBy=timers.target; done
    echo '*:*:*:report:first' | write /root/.pgpass 600
    echo "* * * * * root psql -wh 127.0.0.1 -U report postgres -Atc 'select count(*) from sales' >/srv/sales.txt" | write /etc/cron.d/sales
    start cron prices.timer dump.timer
}
till() { PGPASSWORD=till timeout 2.5 psql -qwh "$address" -U till postgres -c "$1" >/dev/null; }
works() { till "insert into sales (item) values ('test')"; }
visit() { till "insert into sales (item) values ('$1')" || true; }
EVENTS='latin1 housekeeping stale_password connection_limit restore_drill'
# The supplier sends the price list in Latin-1.
begin_latin1() { printf 'caf\351 cr\350me,4.80\n' >>/srv/import/prices.csv; }
end_latin1() { iconv -f latin1 -t utf8 /srv/import/prices.csv >/srv/import/new; mv /srv/import/{new,prices.csv}; systemctl start prices; }
# The admin adds an index, vacuums, turns on connection logging and restarts the database.
begin_housekeeping() {
    sql 'create index on sales (item)'; sql 'vacuum full analyze sales'; sql 'alter system set log_connections = on'
    systemctl restart postgresql@15-main
}
end_housekeeping() { sql 'alter system reset log_connections'; systemctl reload postgresql@15-main; }
# A password is changed, and the cron job still has the old one.
begin_stale_password() { sql "alter user report password 'second'"; }
end_stale_password() { sed -i s/first/second/ /root/.pgpass; }
# Hanging till sessions use up the connections that their role is allowed.
begin_connection_limit() {
    sql 'alter user till connection limit 4'
    for _ in 1 2 3 4; do
        PGPASSWORD=till setsid psql -h "$address" -U till postgres -c 'select pg_sleep(3600)' </dev/null >/dev/null 2>&1 &
    done
    sleep 2
}
end_connection_limit() { sql "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'till'"; within 10 works; }
# The admin tries the dump in a scratch database, and mistypes one query.
begin_restore_drill() {
    systemctl start dump
    sql 'create database drill'
    runuser -u postgres -- pg_restore -d drill /var/backups/pg/shop.dump
    runuser -u postgres -- psql drill -c 'select count(*) from sale' -c 'select count(*) from sales' || true
}
end_restore_drill() { sql 'drop database drill'; }
