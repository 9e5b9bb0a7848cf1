# A repair shop's ticket desk in Compose: a web form, Redis and a label worker, with a backup and a cron check.
labels healthy packages='redis-server redis-tools'
UPDATES='curl postfix'
registry=127.0.0.1:5000
# make_image NAME VERSION [PROGRAM...]
make_image() {
    local root path
    root=$(mktemp -d)
    chmod 755 "$root"
    mkdir -p "$root"/{bin,etc,data,run,var/log/nginx,var/lib/nginx}
    mkdir -m 1777 "$root/tmp"
    cp /usr/bin/busybox "$root/bin/"
    for path in $(busybox --list | grep -vx busybox); do ln -s busybox "$root/bin/$path"; done
    grep -E '^(root|nobody):' /etc/passwd >"$root/etc/passwd"
    grep -E '^(root|nogroup):' /etc/group >"$root/etc/group"
    for path in "${@:3}"; do cp -L --parents "$path" $(ldd "$path" | grep -o '/[^ ]*' | sort -u) "$root"; done
    echo "$2" >"$root/etc/version"
    tar -C "$root" -c . | docker import -c 'ENV PATH=/usr/sbin:/usr/bin:/bin' - "$registry/$1:latest"
    docker push -q "$registry/$1:latest"
    rm -r "$root"
}
newer_image() {
    local old
    old=$(docker image inspect -f '{{.Id}}' "$registry/$1:latest")
    make_image "$@"
    docker tag "$old" "$registry/$1:latest"
}
stack() { docker compose -f /opt/desk/compose.yaml "$@"; }
store() { stack exec -T redis redis-cli "$@" </dev/null; }
release_images() { newer_image desk 1.1 /usr/bin/redis-cli; }
serve() {
    make_image redis 1.0 /usr/bin/redis-server /usr/bin/redis-cli; make_image desk 1.0 /usr/bin/redis-cli
    install -d -o nobody /opt/desk/data
    write /opt/desk/app/cgi-bin/ticket 755 <<'E'
#!/bin/sh
if answer=$(/usr/bin/redis-cli -e -h redis lpush tickets "t-$QUERY_STRING" 2>&1); then
    printf 'Content-Type: text/plain\r\n\r\nWelcome\n'
else
    echo "$answer" >&2
    printf 'Status: 503 Service Unavailable\r\n\r\n'
fi
E
    echo 'SHOP=Repairs' | write /opt/desk/app/settings
    write /opt/desk/app/worker 755 <<'E'
#!/bin/sh
set -e
. /app/settings
while sleep 2; do
    ticket=$(redis-cli -e -h redis rpop tickets) || continue
    [ -z "$ticket" ] || echo "$SHOP $ticket" >>/data/labels
done
E
    write /opt/desk/compose.yaml <<'E'
services:
  redis:
    image: 127.0.0.1:5000/redis:latest
    command: redis-server --dir /data --protected-mode no --save 300 1
    user: nobody
    restart: unless-stopped
    volumes: ["./data:/data"]
  web:
    image: 127.0.0.1:5000/desk:latest
    command: httpd -f -v -p 80 -h /app
    restart: unless-stopped
    stop_grace_period: 1s
    ports: ["8080:80"]
    volumes: ["./app:/app:ro"]
  worker:
    image: 127.0.0.1:5000/desk:latest
    command: /app/worker
    restart: unless-stopped
    stop_grace_period: 1s
    volumes: ["./app:/app:ro", "./labels:/data"]
E
    stack up -d
    own_unit desk-backup.service '[Service]' Type=oneshot 'ExecStart=/usr/bin/docker exec desk-redis-1 redis-cli -e save' \
        'ExecStart=/usr/bin/flock --verbose -w 2 /run/lock/desk-backup cp /opt/desk/data/dump.rdb /var/backups/desk.rdb'
    own_unit desk-backup.timer '[Timer]' OnCalendar=2099-01-01 '[Install]' WantedBy=timers.target
    echo '* * * * * root curl -fsS -m 5 -o /dev/null http://127.0.0.1:8080/cgi-bin/ticket?check' | write /etc/cron.d/desk
    start cron desk-backup.timer
    within 15 works
}
works() { welcomes 8080 /cgi-bin/ticket && [ "$(docker inspect -f '{{.State.Status}}' desk-worker-1)" = running ]; }
visit() { curl -fs -m 2 -o /dev/null "http://$address:8080/cgi-bin/ticket?$1" || true; }
EVENTS='chown_all cold_copy unquoted_name hung_copy redis_killed'
# A recursive chown takes Redis's directory away; it cannot save and refuses writes.
begin_chown_all() { chown -R 1000:1000 /opt/desk; store bgsave; }
end_chown_all() { chown -R root: /opt/desk; chown -R nobody /opt/desk/data; systemctl start desk-backup; within 10 works; }
# The admin takes the stack down for a cold copy and brings it up again.
begin_cold_copy() { stack down -t 2; tar -czf /root/desk.tgz -C /opt desk; stack up -d; }
end_cold_copy() { within 10 works; }
# The shop's new name is entered without quotes, and the worker restarts in a loop.
begin_unquoted_name() { echo 'SHOP=Bike Repairs' >/opt/desk/app/settings; stack restart worker; }
end_unquoted_name() { echo 'SHOP="Bike Repairs"' >/opt/desk/app/settings; stack restart worker; within 10 works; }
# A forgotten session still holds the backup's lock.
begin_hung_copy() {
    setsid sh -c "echo \$\$ >$STATE/session; exec flock /run/lock/desk-backup sleep 3600" </dev/null >/dev/null 2>&1 &
    sleep 1
}
end_hung_copy() { kill -- "-$(cat $STATE/session)" || true; systemctl start desk-backup; }
# The admin kills the wrong container and does not notice.
begin_redis_killed() { docker kill desk-redis-1; }
end_redis_killed() { stack start redis; within 12 works; }
