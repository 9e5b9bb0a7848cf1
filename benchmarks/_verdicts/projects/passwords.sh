# shellcheck shell=bash
# A password manager, after Vaultwarden behind Caddy. The admin has built the proxy with a plugin, under the name that
# it has in the registry.
passwords_start() {
    folder passwords
    images vault:latest tls-proxy:2
    mkdir plugin; echo dns-plugin >plugin/added
    printf '%s\n' "FROM $IMAGES/tls-proxy:2" 'COPY added /' >plugin/Dockerfile
    docker build --quiet --tag "$IMAGES/tls-proxy:2" plugin
    echo 'forward vault' >Proxyfile
    yaml <<'EOF'
services:
  vault:
    image: REGISTRY/vault:latest
    container_name: vault
    restart: always
    environment: {DATA: /vault, SIGN_UP: "false"}
    volumes: ["./vault:/vault"]
  proxy:
    image: REGISTRY/tls-proxy:2
    container_name: tls-proxy
    restart: always
    ports: ["8443:80", "8443:80/udp"]
    environment: {DATA: /certificates, NEEDS: vault}
    volumes: ["./Proxyfile:/etc/Proxyfile:ro", "./certificates:/certificates"]
EOF
    launch up; visit 8443
}
passwords_renew() { renew vault:latest; push tls-proxy:2 2 >/dev/null; }
