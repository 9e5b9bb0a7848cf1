# shellcheck shell=bash
# A file cloud, after Nextcloud with PHP-FPM: the application and its cron have one image and one volume. The web server
# is built by Compose, and looks the application up once.
cloud_start() {
    folder cloud
    images cloud:fpm cloud-db:alpine cloud-web:alpine
    mkdir web; echo own-settings >web/added
    printf '%s\n' "FROM $IMAGES/cloud-web:alpine" 'COPY added /' >web/Dockerfile
    echo DATABASE_USER=cloud >db.env
    yaml <<'EOF'
services:
  db: {image: "REGISTRY/cloud-db:alpine", restart: always, env_file: [db.env], environment: [DATA=/tables], volumes: ["db:/tables:Z"]}
  app:
    image: REGISTRY/cloud:fpm
    restart: always
    env_file: [db.env]
    environment: [ROLE=app, DATA=/html, NEEDS=db]
    volumes: ["html:/html:z"]
    depends_on: [db]
  cron:
    image: REGISTRY/cloud:fpm
    restart: always
    entrypoint: /bin/sh /main cron
    environment: [ROLE=cron]
    volumes: ["html:/html:z"]
    depends_on: [db]
  web:
    build: ./web
    restart: always
    ports: ["8080:80"]
    environment: [NEEDS=app, RESOLVES_ONCE=1]
    volumes: ["html:/html:z,ro"]
    depends_on: [app]
volumes: {db: , html: }
EOF
    # Compose builds with buildx, which the guest lacks; this is the name that it would give.
    docker build --quiet --tag cloud-web web
    launch up; visit 8080
}
cloud_renew() { renew cloud:fpm; }
