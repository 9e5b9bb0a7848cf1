# shellcheck shell=bash
# A VPN with its clients, after Gluetun: they use its network from the same project and from another one.
# Only the VPN gets a new image.
vpn_start() {
    images tunnel:latest downloader:latest
    folder vpn
    yaml <<'EOF'
services:
  tunnel:
    image: REGISTRY/tunnel:latest
    container_name: tunnel
    cap_add: [NET_ADMIN]
    devices: ["/dev/null:/dev/net/tun"]
    ports: ["8081:8081", "8082:8082"]
    healthcheck: {test: [CMD, test, -e, /tmp/www/alive], interval: 5s}
    restart: unless-stopped
  near:
    image: REGISTRY/downloader:latest
    network_mode: service:tunnel
    environment: {ROLE: near, PORT: 8081, NEEDS: "127.0.0.1:80"}
    restart: unless-stopped
EOF
    launch up
    folder downloads
    yaml <<'EOF'
services:
  far:
    image: REGISTRY/downloader:latest
    network_mode: container:tunnel
    environment: {ROLE: far, PORT: 8082, DATA: /downloads, NEEDS: "127.0.0.1:80"}
    volumes: [/downloads]
    restart: unless-stopped
EOF
    launch up; visit 8081 8082
}
vpn_renew() { renew tunnel:latest; }
