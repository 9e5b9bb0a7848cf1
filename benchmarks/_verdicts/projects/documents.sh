# shellcheck shell=bash
# A document archive, after Paperless-ngx: the project's name is in .env, and a web server needs a broker, a database and
# a converter. The converter's tag moves only for another platform.
documents_start() {
    folder archive
    images archive:latest broker:8 archive-db:17 converter:8
    echo COMPOSE_PROJECT_NAME=documents >.env
    printf '%s\n' '# The languages of the scans' 'LANGUAGES=deu eng' >settings.env
    yaml docker-compose.yml <<'EOF'
services:
  broker: {image: "REGISTRY/broker:8", restart: unless-stopped, environment: {DATA: /queue}, volumes: ["queue:/queue"]}
  db: {image: "REGISTRY/archive-db:17", restart: unless-stopped, environment: {DATA: /tables}, volumes: ["tables:/tables"]}
  converter: {image: "REGISTRY/converter:8", restart: unless-stopped, command: [/bin/sh, /main, "--allow=file:///tmp/.*"]}
  web:
    image: REGISTRY/archive:latest
    restart: unless-stopped
    depends_on: [db, broker, converter]
    ports: ["8000:80"]
    volumes: ["scans:/scans", "./inbox:/inbox", "./export:/export"]
    env_file: settings.env
    environment: {DATA: /scans, NEEDS: db broker converter}
volumes: {queue: , tables: , scans: }
EOF
    launch up; visit 8000
}
documents_renew() { renew archive:latest archive-db:17; push converter:8 1 2 >/dev/null; }
