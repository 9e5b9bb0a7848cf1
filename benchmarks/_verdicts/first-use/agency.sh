# An agency's PostgreSQL server, with a help desk and a time clock as clients, a dump, a rate report and an invoice export.
labels healthy packages='postgresql'
UPDATES='postgresql-15 libpq5'
hba=/etc/postgresql/15/main/pg_hba.conf
serve() {
    [ -d /etc/postgresql/15/main ] || pg_createcluster 15 main
    echo "listen_addresses = '*'" | write /etc/postgresql/15/main/conf.d/lan.conf
    printf '%s\n' 'host all helpdesk,backup all scram-sha-256' 'host all clock all scram-sha-256' >>$hba
    start postgresql postgresql@15-main
    within 15 sql 'select 1'
    sql "create user helpdesk password 'helpdesk'; create user clock password 'clock'; create user backup password 'backup';
        create table tickets (id smallserial primary key, subject text); grant all on tickets, tickets_id_seq to helpdesk;
        create table stamps (stamped timestamptz default now(), badge text); grant all on stamps to clock;
        create table projects (name text, fee numeric, hours numeric); insert into projects values ('brochure', 2400, 30);
        create table invoices (customer text, total numeric); insert into invoices values ('bakery', 2400);
        grant select on tickets, tickets_id_seq, stamps, projects, invoices to backup"
    install -d -o postgres /srv/reports
    install -d -m 700 /var/backups/agency
    echo '127.0.0.1:*:*:backup:backup' | write /etc/agency/pgpass 600
    own_unit agency-dump.service '[Service]' Type=oneshot Environment=PGPASSFILE=/etc/agency/pgpass \
        'ExecStart=/usr/bin/pg_dump -w -h 127.0.0.1 -U backup -Fc -f /var/backups/agency/agency.dump postgres'
    echo 'select name, round(fee / hours, 2) as rate from projects order by name;' | write /etc/agency/rates.sql
    own_unit hourly-rates.service '[Service]' Type=oneshot User=postgres \
        'ExecStart=/usr/bin/psql -v ON_ERROR_STOP=1 -f /etc/agency/rates.sql -o /srv/reports/rates.txt'
    write /usr/local/bin/invoice-export 755 <<'E'
#!/bin/sh
set -e
target=/srv/reports/invoices.csv
psql --csv -c 'select * from invoices' -o "$target"
E
    own_unit invoice-export.service '[Service]' Type=oneshot User=postgres ExecStart=/usr/local/bin/invoice-export
    for job in agency-dump hourly-rates invoice-export; do
        own_unit $job.timer '[Timer]' OnCalendar=2099-01-01 '[Install]' WantedBy=timers.target
    done
    start agency-dump.timer hourly-rates.timer invoice-export.timer
    within 10 works
    systemctl start agency-dump hourly-rates invoice-export
}
as_role() { PGPASSWORD=$1 timeout 5 psql -qwh "$address" -U "$1" postgres -c "$2" >/dev/null; }
new_ticket() { as_role helpdesk "insert into tickets (subject) values ('$1')"; }
stamp() { as_role clock "insert into stamps (badge) values ('$1')"; }
works() { new_ticket test && stamp test; }
visit() { new_ticket "$1" || true; stamp "$1" || true; }
EVENTS='last_ticket_number wrong_subnet ungranted_table zero_hours bash_syntax'
# The ticket numbers reach the largest value of their column's type.
begin_last_ticket_number() { sql "select setval('tickets_id_seq', 32767)"; }
end_last_ticket_number() { sql 'alter table tickets alter id type integer; alter sequence tickets_id_seq as integer'; }
# The admin restricts the time clock to one subnet, and picks the wrong one.
begin_wrong_subnet() { sed -i 's|^host all clock all |host all clock 10.213.77.0/24 |' $hba; systemctl reload postgresql@15-main; }
end_wrong_subnet() { sed -i 's|^host all clock [^ ]* |host all clock all |' $hba; systemctl reload postgresql@15-main; within 10 stamp test; }
# The admin adds a table that the backup role may not read, so the dump fails.
begin_ungranted_table() { sql 'create table holidays (badge text, first_day date, last_day date)'; }
end_ungranted_table() { sql 'grant select on holidays to backup'; systemctl start agency-dump; }
# A new project has no hours yet, and the rate report divides by zero.
begin_zero_hours() { sql "insert into projects values ('website', 5200, 0)"; }
end_zero_hours() { sql 'update projects set hours = 4 where hours = 0'; systemctl start hourly-rates; }
# The admin adds a line in bash's syntax to the export script, which runs under sh.
begin_bash_syntax() {
    cat >>/usr/local/bin/invoice-export <<'E'
cp "$target" "${target/.csv/-$(date +%F).csv}"
E
}
end_bash_syntax() { sed -i '1s|/bin/sh|/bin/bash|' /usr/local/bin/invoice-export; systemctl start invoice-export; }
