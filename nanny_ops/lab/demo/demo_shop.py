"""The demo's made-up shop on db1, whose new version does not start with the old configuration."""

from dataclasses import replace

from nanny_ops.lab.demo import demo_guests
from nanny_ops.lab.demo.demo_guests import DB
from nanny_ops.lab.guests.simulated import Package
from nanny_ops.lab.images.deb import Deb
from nanny_ops.lab.lab import Lab

CONFIGURATION, COMPLAINT = "etc/demo-shop.conf", "/etc/demo-shop.conf: the setting legacy_cart has been removed"
#: The smallest Debian has no other language than Perl in which to listen.
SERVER = r"""use IO::Socket::INET;
$SIG{PIPE} = "IGNORE";
my $server = IO::Socket::INET->new(LocalPort => 8080, Listen => 5, ReuseAddr => 1) or die "cannot listen: $!";
while (my $client = $server->accept) {
    while (<$client>) { last unless /\S/ }
    print $client "HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n<h1>The demo's shop</h1>\n";
}
"""
CHECK = f'die "{COMPLAINT}\\n" if -s "/{CONFIGURATION}";\n'
RESTART = """[ ! -f /run/demo-shop.pid ] || { kill "$(cat /run/demo-shop.pid)"; sleep 0.5; }
setsid perl /usr/share/demo-shop/server.pl </dev/null >>/var/log/demo-shop.log 2>&1 &
echo $! >/run/demo-shop.pid
"""
OLD = Deb(
    "demo-shop",
    "1.0-1",
    {"usr/share/demo-shop/server.pl": SERVER, "usr/share/demo-shop/restart": RESTART},
    scripts={"postinst": "#!/bin/sh\nsh /usr/share/demo-shop/restart\n"},
)
NEW = replace(OLD, version="2.0-1", files={**OLD.files, "usr/share/demo-shop/server.pl": CHECK + SERVER})
#: The same in a simulated guest, whose scripts run in the folder of its files.
SIMULATED_PAGE = "srv/demo-shop.html"
SIMULATED_POSTINST = f"""if [ -s {CONFIGURATION} ] && dpkg-query -W {NEW.name} | grep -qF {NEW.version}; then
  simulated-server stop {NEW.name} 8080
  echo '{COMPLAINT}' >>var/log/{NEW.name}.log
elif [ ! -f run/{NEW.name}.pid ]; then
  simulated-server start {NEW.name} 8080 {SIMULATED_PAGE}
fi
"""


def install(lab: Lab) -> None:
    """Start the shop, and offer its new version. Raises MachineError."""
    root = lab.guest(DB).rootfs
    (root / CONFIGURATION).write_text("legacy_cart = on\n")
    if lab.cluster.guests[DB].real:
        demo_guests.install(lab, DB, OLD, NEW)
        demo_guests.run_at_boot(lab, DB, "rm -f /run/demo-shop.pid; sh /usr/share/demo-shop/restart")
        return
    guest = lab.power.simulated(DB)
    guest.write_packages([*guest.packages(), Package(OLD.name, OLD.version, NEW.version)])
    (root / "var/lib/simulated/postinst").write_text(SIMULATED_POSTINST)
    (root / SIMULATED_PAGE).write_text("<h1>The demo's shop</h1>\n")
    demo_guests.run_in(lab, DB, f"simulated-server start {OLD.name} 8080 {SIMULATED_PAGE}")
