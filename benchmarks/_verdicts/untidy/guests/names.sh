# The LAN's name server has only an init script, which succeeds whatever its daemon does. A mount of a retired NAS fails at each boot.
# name_server NAME HOST: a program that answers each question with 192.0.2.7.
name_server() {
    program "$1" <<PYTHON
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("$2", 53))
while True:
    question, client = server.recvfrom(512)
    asked = question[12 : question.find(0, 12) + 5]
    server.sendto(question[:2] + bytes.fromhex("85800001000100000000") + asked + bytes.fromhex("c00c000100010000003c0004c0000207"), client)
PYTHON
}
install_application() {
    package lan-names 3.1; name_server lan-names 0.0.0.0
    file /etc/init.d/lan-names 755 <<'SH'
#!/bin/sh
### BEGIN INIT INFO
# Provides: lan-names
# Default-Start: 2 3 4 5
# Default-Stop: 0 1 6
### END INIT INFO
case $1 in
    start) /usr/bin/lan-names >>/var/log/lan-names.log 2>&1 & echo $! >/run/lan-names.pid ;;
    stop) start-stop-daemon --stop --oknodo --retry 5 --pidfile /run/lan-names.pid ;;
esac
SH
    script prerm 'systemctl stop lan-names'
    script postinst 'update-rc.d lan-names defaults' 'systemctl daemon-reload' 'systemctl start lan-names'; install_now
    package base-network 1.1; install_now
    leftover mount-nas 'mount: no route to host'
    package lan-names 3.2; offer
    package dns-stub 2.75; name_server dns-stub 127.0.0.2; offer
    package base-network 1.2 'Depends: dns-stub'; offer
}
works() {
    python3 - "$address" <<'PYTHON'
import socket, sys
client = socket.socket(type=socket.SOCK_DGRAM)
client.settimeout(4)
client.sendto(bytes.fromhex("123401000001000000000000") + b"\3nas\4test\0\0\1\0\1", (sys.argv[1], 53))
assert client.recv(512).endswith(bytes([192, 0, 2, 7]))
PYTHON
}
