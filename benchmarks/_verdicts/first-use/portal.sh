# An office portal: nginx with three PHP pages and a room plan behind it, and a nightly agenda.
labels healthy packages='nginx php8.2-fpm php8.2-sqlite3 sqlite3'
UPDATES='nginx php8.2-fpm sqlite3'
serve() {
    write /srv/portal/lib/tax.php <<'E'
<?php
function gross(float $net): float { return round($net * 1.19, 2); }
E
    write /srv/portal/www/quote.php <<'E'
<?php
require '/srv/portal/lib/tax.php';
echo 'Welcome, the total is ', gross(120), "\n";
E
    write /srv/portal/www/stock.php <<'E'
<?php
$db = new PDO('sqlite:/srv/portal/data/stock.db');
$total = $db->query('select sum(amount) from stock')->fetchColumn();
echo "Welcome, $total parts are in stock\n";
E
    write /srv/portal/www/calls.php <<'E'
<?php
$calls = array_map('str_getcsv', file('/srv/portal/data/calls.csv'));
echo 'Welcome, there were ', count($calls), " calls\n";
E
    echo 'php_admin_value[memory_limit] = 32M' >>/etc/php/8.2/fpm/pool.d/www.conf
    echo '09:15,201,5550100,42' | write /srv/portal/data/calls.csv
    sqlite3 /srv/portal/data/stock.db "create table stock (part text, amount integer);
        with recursive n(i) as (select 1 union all select i + 1 from n where i < 3000) insert into stock select 'part-' || i, i % 40 from n"
    chmod 644 /srv/portal/data/stock.db
    echo 'Welcome to the room plan' | write /srv/rooms/index.html
    own_unit rooms.service '[Service]' User=www-data 'ExecStart=/usr/bin/python3 -m http.server --bind 127.0.0.1 --directory /srv/rooms 8090' \
        '[Install]' WantedBy=multi-user.target
    rm -f /etc/nginx/sites-enabled/default
    write /etc/nginx/sites-enabled/portal <<'E'
server {
    listen 80;
    root /srv/portal/www;
    location /rooms/ { proxy_pass http://127.0.0.1:8090/; }
    location ~ \.php$ { include snippets/fastcgi-php.conf; fastcgi_pass unix:/run/php/php8.2-fpm.sock; }
}
E
    echo '2027-03-01T09:00,Europe/Berlin,Team meeting' | write /srv/agenda/meetings.csv
    write /usr/local/bin/agenda 755 <<'E'
#!/usr/bin/python3
import csv
from datetime import datetime, timezone
from zoneinfo import ZoneInfo
with open('/srv/agenda/meetings.csv') as meetings, open('/srv/agenda/agenda.txt', 'w') as out:
    for begins, zone, title in csv.reader(meetings):
        local = datetime.fromisoformat(begins).replace(tzinfo=ZoneInfo(zone))
        print(local.astimezone(timezone.utc), title, file=out)
E
    own_unit agenda.service '[Service]' Type=oneshot ExecStart=/usr/local/bin/agenda
    own_unit agenda.timer '[Timer]' OnCalendar=2099-01-01 '[Install]' WantedBy=timers.target
    start rooms php8.2-fpm nginx agenda.timer
    within 10 curl -fs -m 5 http://127.0.0.1:8090/
    within 10 works
    systemctl start agenda
}
works() { welcomes 80 /quote.php && welcomes 80 /stock.php && welcomes 80 /calls.php && welcomes 80 /rooms/; }
visit() { local page; for page in quote.php stock.php calls.php rooms/; do welcomes 80 "/$page" || true; done; }
EVENTS='renamed_include half_copied_database long_call_list killed_backend windows_time_zone'
# The admin renames a PHP file that the quote page still requires.
begin_renamed_include() { mv /srv/portal/lib/{tax,vat}.php; }
end_renamed_include() { mv /srv/portal/lib/{vat,tax}.php; }
# A copy of the stock database is interrupted, and SQLite finds the file malformed.
begin_half_copied_database() { cp /srv/portal/data/stock.db $STATE/stock.db; head -c 16K $STATE/stock.db >/srv/portal/data/stock.db; }
end_half_copied_database() { cat $STATE/stock.db >/srv/portal/data/stock.db; }
# The phone system exports its whole history instead of one day, and the call list exceeds PHP's memory limit.
begin_long_call_list() { seq -f '09:15,201,555%06g,42' 200000 >/srv/portal/data/calls.csv; }
end_long_call_list() { echo '09:15,201,5550100,42' >/srv/portal/data/calls.csv; }
# The admin takes the room plan's process for a leftover and kills it, so nginx answers 502.
begin_killed_backend() { systemctl kill --kill-who=main --signal=KILL rooms || true; }
end_killed_backend() { systemctl restart rooms; within 10 welcomes 80 /rooms/; }
# An invitation carries the Windows name of a time zone, which the agenda job cannot find.
begin_windows_time_zone() { echo '2027-03-02T14:00,W. Europe Standard Time,Supplier call' >>/srv/agenda/meetings.csv; }
end_windows_time_zone() { sed -i 's|W. Europe Standard Time|Europe/Berlin|' /srv/agenda/meetings.csv; systemctl start agenda; }
