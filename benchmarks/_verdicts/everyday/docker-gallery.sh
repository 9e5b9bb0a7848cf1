# A family's photo gallery in Compose: nginx in front of a small web server, with a nightly index.
labels healthy packages='nginx'
UPDATES='curl cron'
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
stack() { docker compose -f /opt/gallery/compose.yaml "$@"; }
release_images() { newer_image proxy 1.1 /usr/sbin/nginx; newer_image gallery 1.1; }
serve() {
    make_image proxy 1.0 /usr/sbin/nginx; make_image gallery 1.0
    echo Welcome | write /opt/gallery/www/index.html
    head -c 40K /dev/urandom | write /opt/gallery/photos/lake.jpg
    write /opt/gallery/conf/nginx.conf <<'E'
daemon off;
error_log stderr;
events {}
http {
    access_log /dev/stdout;
    resolver 127.0.0.11 valid=1s ipv6=off;
    resolver_timeout 1s;
    server {
        listen 80;
        location /photos/ { root /data; }
        location / { set $app app; proxy_pass http://$app:8000; proxy_connect_timeout 1s; proxy_read_timeout 1s; }
    }
}
E
    write /opt/gallery/compose.yaml <<'E'
services:
  proxy:
    image: 127.0.0.1:5000/proxy:latest
    command: nginx -c /conf/nginx.conf
    restart: unless-stopped
    ports: ["8080:80"]
    volumes: ["./conf:/conf:ro", "./photos:/data/photos:ro"]
  app:
    image: 127.0.0.1:5000/gallery:latest
    command: httpd -f -vv -p 8000 -h /data
    restart: unless-stopped
    stop_grace_period: 1s
    volumes: ["./www:/data"]
    healthcheck: {test: "wget -qO /dev/null http://127.0.0.1:8000/", interval: 5s, timeout: 2s, retries: 2}
E
    stack up -d
    own_unit photo-index.service '[Service]' Type=oneshot WorkingDirectory=/opt/gallery StandardOutput=truncate:/opt/gallery/www/list.txt \
        StandardError=journal 'ExecStart=/usr/bin/docker compose exec -T proxy find /data/photos -type f'
    own_unit photo-index.timer '[Timer]' OnCalendar=2099-01-01 '[Install]' WantedBy=timers.target
    start photo-index.timer
    within 15 works
}
photo() { curl -fs -m 1 -o /dev/null "http://$address:8080/photos/lake.jpg"; }
works() { welcomes 8080 && photo; }
visit() { curl -fs -m 1.7 -o /dev/null "http://$address:8080/?album=$1" || true; photo || true; }
EVENTS='private_photos try_out left_paused log_limits yaml_tab'
# Photos synced from a laptop arrive readable only by their owner.
begin_private_photos() { chown 1000:1000 /opt/gallery/photos/*; chmod 600 /opt/gallery/photos/*; }
end_private_photos() { chmod 644 /opt/gallery/photos/*; }
# The admin tries out a second instance, first on a port that is taken, and leaves the containers lying around.
begin_try_out() {
    docker run -d --name try1 -p 8080:80 $registry/gallery httpd -f -h /data || true
    docker run -d --name try2 -p 8090:80 $registry/gallery httpd -f -h /data
    docker stop -t 1 try2
}
end_try_out() { docker rm -f try1 try2; }
# A backup by hand fails halfway and leaves the application paused.
begin_left_paused() { stack pause app; { tar -czf /mnt/usb/gallery.tgz -C /opt gallery && stack unpause app; } || true; }
end_left_paused() { stack unpause app; within 10 works; }
# The admin limits the size of the containers' logs, which recreates them.
begin_log_limits() { sed -i '/restart:/a\    logging: {driver: json-file, options: {max-size: 5m}}' /opt/gallery/compose.yaml; stack up -d -t 2; }
end_log_limits() { within 10 works; }
# An unfinished edit leaves a tab in the Compose file; the containers run on, but the nightly job fails.
begin_yaml_tab() { printf '\tenvironment: [TZ=UTC]\n' >>/opt/gallery/compose.yaml; }
end_yaml_tab() { sed -i '/^\t/d' /opt/gallery/compose.yaml; systemctl start photo-index; }
