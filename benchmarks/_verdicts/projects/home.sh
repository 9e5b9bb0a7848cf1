# shellcheck shell=bash
# Home automation, after Home Assistant with Mosquitto and Zigbee2MQTT: the guest's own network, a device, and a broker
# with a fixed address. An override file adds the device.
home_start() {
    folder home
    images assistant:stable mqtt:2 zigbee:latest
    yaml <<'EOF'
services:
  assistant:
    container_name: assistant
    image: REGISTRY/assistant:stable
    network_mode: host
    cap_add: [NET_ADMIN, NET_RAW]
    environment: {PORT: 8123, DATA: /config, NEEDS: "127.0.0.1:1883"}
    volumes: ["./config:/config", "/run/systemd:/run/bus:ro"]
    depends_on: [mqtt]
    restart: unless-stopped
  mqtt:
    image: REGISTRY/mqtt:2
    ports: ["1883:80"]
    networks: {things: {ipv4_address: 10.77.0.10}}
    restart: unless-stopped
  zigbee:
    image: REGISTRY/zigbee:latest
    ports: ["8124:80"]
    networks: [things]
    environment: {DATA: /pairings, NEEDS: 10.77.0.10}
    volumes: ["./pairings:/pairings"]
    depends_on: [mqtt]
    restart: unless-stopped
networks:
  things: {ipam: {config: [{subnet: 10.77.0.0/24}]}}
EOF
    echo 'services: {zigbee: {devices: ["/dev/null:/dev/ttyACM0"], group_add: ["20"]}}' >compose.override.yaml
    launch up; visit 8123 8124
}
home_renew() { renew assistant:stable mqtt:2 zigbee:latest; }
