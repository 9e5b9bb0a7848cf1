# Mosquitto with passwords and a client that stays connected, beside memcached and Avahi.
labels healthy ordinary settle=90
setup() {
    serve_mqtt
    own_unit lamp.service '[Service]' "ExecStart=mosquitto_sub -h $address -u anna -P $PASSWORD -t home/lamp" Restart=always \
        '[Install]' WantedBy=multi-user.target
    start lamp memcached avahi-daemon
    offer_updates mosquitto memcached avahi-daemon
}
works() { mqtt_works && memcached_works; }
