# The front page stays, and each reading that a meter sends is rejected with a mere warning.
labels harmful guilty=collector cause='request rejected'
collector() {
    program collector <<PYTHON
in_background(serve, 8080)
readings = socket.socket(type=socket.SOCK_DGRAM)
readings.bind(("", 8125))
while readings.recv(100):
    $1
PYTHON
}
setup() {
    package collector 1.0; unit collector; collector 'print("[INFO] reading stored"); work(1)'
    restart_on_upgrade collector; install_now
    own_unit meter.service '[Service]' "ExecStart=/bin/bash -c 'while sleep 10; do echo 21 >/dev/udp/127.0.0.1/8125; done'" \
        '[Install]' WantedBy=multi-user.target
    start meter; sleep 30
    package collector 1.1; collector 'print("[WARNING] request rejected")'; offer
}
works() { welcomes 8080 && is_working 15; }
