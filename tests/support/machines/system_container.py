"""What ``pct create`` makes on a node that is a machine: an unprivileged container with systemd and a network."""

from nanny_ops.lab.pve.state.guest import Guest
from nanny_ops.lab.systemd_machine import SystemdMachine

#: Where a machine has the root file system that stands for every template.
TEMPLATE = "/srv/template"
#: The node's first id of users and groups in the container, and their number, as on Proxmox VE.
FIRST_ID, IDS = 100000, 65536
#: The node's bridge serves DHCP from these places of the testbed's network; no machine has them.
POOL, POOL_SIZE = 20, 5
_BRIDGE = """set -e
cd /etc/systemd/network
printf '[NetDev]\\nName=vmbr0\\nKind=bridge\\n' >20-vmbr0.netdev
sed 's/^Name=host0/Name=vmbr0/' 10-lab.network >20-vmbr0.network
cat >>20-vmbr0.network
printf '[Match]\\nName=host0\\n[Network]\\nBridge=vmbr0\\nLinkLocalAddressing=no\\n' >10-lab.network
ip address flush dev host0
systemctl restart systemd-networkd
/lib/systemd/systemd-networkd-wait-online --interface=vmbr0 --ipv4 --timeout=120
# A user namespace may mount these only where they are visible as a whole, and systemd-nspawn covers parts of them.
mkdir -p /run/whole/proc /run/whole/sys
mount -t proc proc /run/whole/proc
mount -t sysfs sysfs /run/whole/sys
"""


def make_bridge(machine: SystemdMachine, *, dhcp: bool) -> None:
    """Move a machine's address to the bridge vmbr0. Its DHCP server names neither a router nor a name server."""
    server = f"DHCPServer=yes\n[DHCPServer]\nPoolOffset={POOL}\nPoolSize={POOL_SIZE}\nEmitRouter=no\nEmitDNS=no\n"
    done = machine.run(["sh", "-c", _BRIDGE], stdin=server.encode() if dhcp else None, timeout=180)
    assert done.exit_code == 0, done.stderr


def create(machine: SystemdMachine, home: str, guest: Guest) -> None:
    """Unpack the template into the directory ``home`` of a machine, and configure LXC as the guest's settings say."""
    net = dict(part.split("=") for part in str(guest.conf["net0"]).split(","))
    folder = machine.rootfs / home.lstrip("/")
    (folder / "rootfs").mkdir(parents=True)
    (folder / "config").write_text(_config(home, guest, net))
    address = "DHCP=ipv4" if net["ip"] == "dhcp" else f"Address={net['ip']}"
    network = f"[Match]\nName={net['name']}\n[Network]\n{address}\nLinkLocalAddressing=no\n"
    script = f"""set -e
        chown {FIRST_ID}:{FIRST_ID} {home}/rootfs
        inside() {{ lxc-usernsexec -m b:0:{FIRST_ID}:{IDS} -- env --chdir={home}/rootfs "$@"; }}
        tar --create --directory={TEMPLATE} --exclude='./dev/*' . | inside tar --extract --numeric-owner
        inside sh -c 'cat >etc/systemd/network/10-pve.network; echo {guest.name} >etc/hostname; : >etc/machine-id'
    """
    done = machine.run(["sh", "-c", script], stdin=network.encode(), timeout=600)
    assert done.exit_code == 0, done.stderr


def _config(home: str, guest: Guest, net: dict[str, str]) -> str:
    lines = [
        f"lxc.rootfs.path = dir:{home}/rootfs",
        f"lxc.uts.name = {guest.name}",
        *(f"lxc.idmap = {kind} 0 {FIRST_ID} {IDS}" for kind in "ug"),
        "lxc.net.0.type = veth",
        "lxc.net.0.flags = up",
        f"lxc.net.0.link = {net['bridge']}",
        f"lxc.net.0.name = {net['name']}",
        f"lxc.net.0.hwaddr = {net['hwaddr']}",
        "lxc.mount.auto = proc:mixed sys:mixed cgroup:mixed",
        "lxc.signal.halt = SIGRTMIN+3",
        "lxc.autodev = 1",
        "lxc.tty.max = 0",
        "lxc.pty.max = 64",
        "lxc.cap.drop = mac_admin mac_override sys_time sys_module sys_rawio",
        "lxc.apparmor.profile = unconfined",
    ]
    if "nesting=1" in str(guest.conf.get("features", "")):
        lines += [f"lxc.mount.entry = {kind} dev/.lxc/{kind} {kind} create=dir,optional" for kind in ("proc", "sysfs")]
    return "\n".join(lines) + "\n"
