# shellcheck shell=bash disable=SC2154
# What the set "everyday" uses beside template.sh. A scenario sets UPDATES, the packages that get a harmless update, and EVENTS.
# It defines serve, works, visit, begin_EVENT and end_EVENT, and with Docker release_images.
release_images() { :; }
has_docker() { [ -x /usr/bin/docker ]; }
# The scenarios' deadlines suit an idle host. On a busy one they would add troubles of their own.
GRACE=30
timeout() { command timeout $GRACE "${@:2}"; }

setup() {
    start_template
    if has_docker; then
        chown docker-registry /srv/registry # the scenarios push their images
        within 60 ask --fail http://127.0.0.1:5000/v2/
    fi
    serve
    offer_libraries
    # shellcheck disable=SC2086
    offer_updates $UPDATES
    release_images
}

# An event lasts long enough for a few restarts of a service, and for a whole run of the jobs that cron starts each minute.
let_time_pass() {
    local began=$((EPOCHSECONDS + 1))
    sleep 15
    if ! grep -qs '^\* \* \* \* \* ' /etc/cron.d/*; then return; fi
    sleep $(((began / 60 + 1) * 60 > EPOCHSECONDS ? 62 - EPOCHSECONDS % 60 : 0))
    within 90 cron_has_run $began
}
cron_has_run() { journalctl --identifier CRON --since "@$1" | grep -q ' CMD ' && [ "$(pgrep --count --exact cron)" = 1 ]; }

by_hand() {
    local file
    if ! has_docker; then return; fi
    for file in /opt/*/compose.yaml; do docker compose --file "$file" up --detach --pull always --quiet-pull; done
}
is_updated() { ! { has_packages || true; outdated_images; } | grep .; }
# The images of running containers that are not those of their tags in the registry.
outdated_images() {
    local name id path
    if ! has_docker; then return; fi
    docker ps --quiet | xargs -r docker inspect --format '{{.Config.Image}} {{.Image}}' | sort -u | while read -r name id; do
        path=${name#*/}
        ask --header 'Accept: application/vnd.docker.distribution.manifest.v2+json' "http://${name%%/*}/v2/${path/://manifests/}" |
            grep -qF "$id" || echo "image:$name"
    done
}
