# Beside Debian's Redis, a second one on port 6390 keeps the sessions of other machines. An exporter has been crashing for months.
install_application() {
    package store-defaults 6.2; file /usr/share/store/defaults.conf <<<'protected-mode no'; install_now
    printf '%s\n' 'include /usr/share/store/defaults.conf' 'port 6390' 'dir /var/lib/sessions' 'appendonly yes' | write /opt/sessions.conf
    own_unit sessions.service '[Service]' User=redis StateDirectory=sessions 'ExecStart=/usr/bin/redis-server /opt/sessions.conf' \
        '[Install]' WantedBy=multi-user.target
    start redis-server sessions
    leftover exporter 'FATAL: unknown flag' Restart=always RestartSec=25
    package store-defaults 7.0; echo 'tcp-keepalive 120' >>"$tree/usr/share/store/defaults.conf"; offer
    offer_again liblzf1
}
by_hand() { systemctl restart sessions; within 10 redis-cli -p 6390 ping; }
works() { [ "$(redis-cli -h "$address" -p 6390 set visitor 1)" = OK ]; }
