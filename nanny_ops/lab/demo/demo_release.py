"""A made-up Debian 13 for the demo's real containers. It has one package, base-files, and changes only the release."""

from nanny_ops.lab.demo import demo_guests
from nanny_ops.lab.demo.demo_guests import MAIL
from nanny_ops.lab.demo.stage import Stage
from nanny_ops.lab.images.apt_repository import MOUNTED_AT, AptRepository
from nanny_ops.lab.images.deb import Deb
from nanny_ops.lab.lab import Lab

SUITES = {
    "trixie": ("Debian", "trixie", "trixie"),
    "trixie-security": ("Debian-Security", "trixie-security", "trixie-security"),
}
#: The container's own base-files is packed again, since dpkg would remove each file and folder that the new one lacks.
REPACK = f"""tree=$(mktemp -d)
chmod 755 "$tree"
dpkg-query --listfiles base-files | tar -cf - --no-recursion --ignore-failed-read -T - | tar -xf - -C "$tree"
printf 'PRETTY_NAME="Debian 13 (made up for the demo)"\\nID=debian\\nVERSION_ID="13"\\nVERSION_CODENAME=trixie\\n' \\
    >"$tree/usr/lib/os-release"
mkdir -m 755 "$tree/DEBIAN"
dpkg-query --status base-files | sed '/^Status:/d; /^Conffiles:/d; /^ \\//d; s/^Version:.*/Version: 13/' \\
    >"$tree/DEBIAN/control"
cp /var/lib/dpkg/info/base-files.conffiles "$tree/DEBIAN/conffiles"
mkdir {MOUNTED_AT}/pool/trixie
dpkg-deb -Zgzip -z1 --build "$tree" {MOUNTED_AT}/pool/trixie
rm -r "$tree"
"""
#: An empty package with the name of one that blocks the upgrade.
DOVECOT = Deb("dovecot-core", "1:2.3.19-1")


def check(stage: Stage, lab: Lab) -> None:
    """Offer the release to the real containers, and look for obstacles to it. Raises MachineError."""
    demo_guests.install(lab, MAIL, DOVECOT)
    agents = {agent["hostname"]: agent["agent_id"] for agent in stage.items("/api/agents")}
    order_ids = []
    for vmid in lab.real_vmids():
        demo_guests.run_in(lab, vmid, REPACK)
        AptRepository(lab.repository(vmid).directory, SUITES).publish()
        order = {"kind": "readiness", "agent_id": agents[lab.cluster.guests[vmid].node], "vmid": vmid}
        order_ids.append(stage.post("/api/orders", order)["id"])
    stage.wait_for_orders("the checks of readiness", order_ids)
