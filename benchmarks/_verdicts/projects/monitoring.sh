# shellcheck shell=bash
# Monitoring, after dockprom's Prometheus and Grafana: an old "version", a named network, exporters that read the guest's
# own files, and a variable with a default. The command line has scaled one exporter to two.
monitoring_start() {
    folder monitoring
    images collector:2 exporter:1 graphs:latest
    yaml docker-compose.yml <<'EOF'
version: "2.1"
services:
  collector:
    image: REGISTRY/collector:2
    container_name: collector
    command: [/bin/sh, /main, --keep=200h]
    environment: [DATA=/series, NEEDS=exporter]
    volumes: ["series:/series"]
    expose: [80]
    networks: [watch]
    restart: unless-stopped
  exporter:
    image: REGISTRY/exporter:1
    command: [/bin/sh, /main, "--skip=^/(sys|proc)($$|/)"]
    volumes: ["/proc:/host/proc:ro", "/:/host/root:ro"]
    networks: [watch]
    restart: unless-stopped
  graphs:
    image: REGISTRY/graphs:latest
    container_name: graphs
    environment: [DATA=/boards, NEEDS=collector, "ADMIN_PASSWORD=${ADMIN_PASSWORD:-admin}"]
    volumes: ["boards:/boards"]
    ports: ["3000:80"]
    networks: [watch]
    restart: unless-stopped
networks:
  watch: {driver: bridge}
volumes: {series: {}, boards: {}}
EOF
    launch up --scale exporter=2; visit 3000
}
monitoring_renew() { renew collector:2 exporter:1 graphs:latest; }
