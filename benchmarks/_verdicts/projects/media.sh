# shellcheck shell=bash
# A media stack, after Sonarr and Jellyfin behind Traefik: labels with dollars and backticks, the engine's socket, one
# folder for all, and profiles, of which .env chooses one. COMPOSE_FILE adds a file from another folder.
media_start() {
    folder media
    images router:3 series:latest player:latest music:latest
    printf '%s\n' COMPOSE_FILE=compose.yaml:player/compose.yaml COMPOSE_PROFILES=player HOST=media.example MEDIA=/srv/media >.env
    yaml <<'EOF'
services:
  router:
    image: REGISTRY/router:3
    ports: ["8090:80"]
    environment: [NEEDS=series player]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
    extra_hosts: ["host.docker.internal:host-gateway"]
    restart: always
  series:
    image: REGISTRY/series
    container_name: series
    environment: [DATA=/config, "OWNER=${OWNER:-1000}"]
    volumes: ["${SETTINGS:-.}/series:/config", "${MEDIA}:/media"]
    labels: ["route.rule=Host(`${HOST}`)", "route.pattern=^(.*)/series$$", "route.target=$$1/"]
    healthcheck: {test: [CMD, wget, -qO, /dev/null, "http://127.0.0.1/alive"], interval: 10s, retries: 10}
    restart: always
  music: {image: REGISTRY/music, profiles: [music], volumes: ["${MEDIA}:/media"], restart: always}
EOF
    yaml player/compose.yaml <<'EOF'
services:
  player:
    image: REGISTRY/player:latest
    profiles: [player]
    environment: [DATA=/config]
    volumes: ["./player/config:/config", "${MEDIA}:/media:ro"]
    restart: always
EOF
    launch up; visit 8090
}
media_renew() { renew router:3 series:latest player:latest music:latest; echo "$IMAGES/series" >>$STATE/renewed; }
