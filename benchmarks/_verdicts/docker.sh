# shellcheck shell=bash
# What the scenarios of the set "applications" use beside guest.sh. Their project is /opt/shop.
export HOME=/root PATH=$PATH:/usr/local/bin
IMAGES=127.0.0.1:5000

# release NAME VERSION [LINE...]: move the tag latest to an image that logs its version, runs the lines, and then works.
release() {
    printf '%s\n' "echo version $2" "${@:3}" "while :; do touch /data/$1; sleep 2; done" | lab-image "$1:latest" >/dev/null
}
# service NAME [FIELD...]: a service with the image NAME, whose data is in /opt/shop/data.
service() {
    [ -e /opt/shop/compose.yaml ] || echo services: | write /opt/shop/compose.yaml
    printf '    %s\n' "image: $IMAGES/$1:latest" 'network_mode: none' 'volumes: [./data:/data]' "${@:2}" |
        sed "1i\\  $1:" >>/opt/shop/compose.yaml
}
compose() { docker compose --project-directory /opt/shop "$@" 2>&1; }
up() { within 60 curl --fail --silent "http://$IMAGES/v2/"; compose up --detach --quiet-pull; }
runs_version() { docker logs "shop-$1-1" 2>&1 | grep -qx "version $2"; }
makes_progress() { [ -n "$(find "/opt/shop/data/$1" -newermt '-6 seconds')" ]; }
# A night has packages too, and the suspect must not be one of them.
offer_package() { package site-data 1.0; install_now; package site-data 1.1; offer; }

add_innocents() { :; }
upgrade_with_apt() {
    apt-get -q update; apt-get -qy upgrade
    compose pull --quiet
    # shellcheck disable=SC2046
    compose up --detach --no-deps $(compose ps --services) || true
}
is_updated() {
    if runs_version app 2; then has_packages; else echo "image:$IMAGES/app:latest"; has_packages && false; fi
}
