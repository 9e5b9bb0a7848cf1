# shellcheck shell=bash
# A photo library, after Immich: a name of its own, tags and paths from .env, which is also its env_file, a cache and a
# database that are pinned to digests, and hardware settings that it extends from a second file.
photos_start() {
    folder photo-app
    images photos:release faces:release
    printf '%s\n' RELEASE=release LIBRARY=./library TABLES=./tables "PASSWORD='a\$b c'" \
        "CACHE=$(push photo-cache:8 1)" "DATABASE=$(push photo-db:14 1)" >.env
    echo 'services: {plain: {devices: ["/dev/null:/dev/dri/card0"]}}' >hardware.yaml
    yaml docker-compose.yml <<'EOF'
name: photos
services:
  server:
    container_name: photos_server
    image: REGISTRY/photos:${RELEASE:-stable}
    extends: {file: hardware.yaml, service: plain}
    env_file: [.env]
    environment: {DATA: /library, NEEDS: faces cache database}
    volumes: ["${LIBRARY}:/library", "/etc/hostname:/etc/host-name:ro"]
    ports: ["2283:80"]
    depends_on: [cache, database]
    healthcheck: {disable: false}
    restart: always
  faces:
    container_name: photos_faces
    image: REGISTRY/faces:${RELEASE:-stable}
    env_file: [.env]
    environment: {DATA: /models}
    volumes: ["models:/models"]
    restart: always
  cache:
    container_name: photos_cache
    image: REGISTRY/photo-cache:8@${CACHE}
    healthcheck: {test: test -e /tmp/www/alive || exit 1, interval: 10s}
    restart: always
  database:
    container_name: photos_database
    image: REGISTRY/photo-db:14@${DATABASE}
    environment: {DATA: /tables, DATABASE_PASSWORD: "${PASSWORD}"}
    volumes: ["${TABLES}:/tables"]
    shm_size: 96mb
    restart: always
volumes:
  models:
EOF
    launch up; visit 2283
}
photos_renew() { renew photos:release faces:release; push photo-db:14 2 >/dev/null; }
