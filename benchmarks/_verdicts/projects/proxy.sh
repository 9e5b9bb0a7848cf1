# shellcheck shell=bash
# A reverse proxy with applications, after Nginx Proxy Manager: three projects meet in a network that was made by hand.
# The proxy looks its applications up once, and has a database with a secret. A container that is gone left a lower address free.
proxy_start() {
    local name
    images gate:latest gate-db:latest wiki:latest blog:latest
    docker network create front
    docker run --detach --quiet --name gone --network front "$IMAGES/wiki:latest"
    for name in wiki blog; do
        folder $name
        yaml <<EOF
services:
  $name: {image: "REGISTRY/$name:latest", restart: unless-stopped, environment: {DATA: /pages}, volumes: ["./pages:/pages"]}
networks:
  default: {name: front, external: true}
EOF
        launch up
    done
    folder gate
    echo not-a-real-password | write .secrets/database
    yaml <<'EOF'
services:
  gate:
    image: REGISTRY/gate:latest
    restart: unless-stopped
    ports: ["80:80"]
    environment: {NEEDS: wiki blog db, RESOLVES_ONCE: "1"}
    networks: [default, front]
    secrets: [database]
    depends_on: [db]
  db:
    image: REGISTRY/gate-db:latest
    restart: unless-stopped
    environment: {DATA: /tables}
    volumes: ["./tables:/tables"]
    secrets: [database]
networks:
  front: {external: true}
secrets:
  database: {file: .secrets/database}
EOF
    launch up; docker rm --force gone; visit 80
}
proxy_renew() { renew wiki:latest blog:latest; }
