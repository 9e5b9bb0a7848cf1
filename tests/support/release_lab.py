"""A lab whose containers are Debian 12 with a site of nginx, PHP and PostgreSQL, and can be upgraded to 13."""

import os
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.machine.targets.target import Lxc
from tests.support.containers import need_real_containers
from tests.support.machines.release_image import release_image

#: The socket of PHP that follows the installed version, and the one that goes with Debian 12.
ANY_PHP, OLD_PHP = "/run/php/php-fpm.sock", "/run/php/php8.2-fpm.sock"
#: What the site reads from its database.
DATA = "kept since Debian 12"
#: Seconds for a script in a guest, on a busy machine.
DEADLINE = 300
_FILES = {
    "etc/nginx/sites-available/default": """server {
    listen 80 default_server;
    location / {
        include fastcgi_params;
        fastcgi_param SCRIPT_FILENAME /var/www/html/site.php;
        fastcgi_pass unix:@SOCKET@;
    }
}
""",
    "var/www/html/site.php": """<?php
$rows = pg_query(pg_connect("dbname=postgres"), "SELECT text FROM notes");
echo PHP_MAJOR_VERSION, ".", PHP_MINOR_VERSION, ": ", pg_fetch_result($rows, 0, 0);
""",
    # Both ends are in the guest, so this network leads nowhere.
    "etc/systemd/system/lab-network.service": """[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip link add lan0 up type veth peer lan1
ExecStart=ip link set lan1 up
ExecStart=ip address add 192.0.2.2/24 dev lan0
ExecStart=ip route add default via 192.0.2.1
[Install]
WantedBy=multi-user.target
""",
}
_FILL = f"""until systemctl is-system-running 2>/dev/null | grep -qx -e running -e degraded; do sleep 1; done
systemctl enable --now --quiet lab-network
runuser -u postgres -- psql -q -c 'CREATE USER "www-data"; CREATE TABLE notes (text text)' \\
    -c "INSERT INTO notes VALUES ('{DATA}')" -c 'GRANT SELECT ON notes TO "www-data"'
"""


@dataclass(frozen=True)
class ReleaseGuest:
    """One container with the site."""

    lab: Lab
    vmid: int

    @property
    def target(self) -> Lxc:
        """Return it as a job reaches it."""
        return Lxc(self.vmid, {"PATH": f"{self.lab.nodes[0].bin_dir}:{os.environ['PATH']}"})

    def sh(self, script: str) -> str:
        """Run a script that must succeed, and return its output."""
        done = self.target.command(["sh", "-ec", script], DEADLINE)
        assert done.exit_code == 0, (script, done.stdout[-2000:], done.stderr[-2000:])
        return done.stdout.decode().strip()

    def page(self) -> str:
        """Return what the site answers: the version of PHP, and :data:`DATA`."""
        return self.sh("curl --silent http://127.0.0.1/")

    def release(self) -> str:
        """Return its version of Debian."""
        return self.sh(". /etc/os-release; echo $VERSION_ID")


def add_guest(lab: Lab, vmid: int, socket: str) -> ReleaseGuest:
    """Make a real container of a lab anew, on a storage with snapshots; its site passes requests to ``socket``."""
    storages, container = lab.cluster.storages, lab.power.container(vmid)
    storages.setdefault(
        "thin", replace(storages["local"], name="thin", kind="lvmthin", content=("rootdir",), volumes={})
    )
    lab.cluster.update(vmid, rootfs=f"thin:vm-{vmid}-disk-0,size=4G", features="nesting=1")
    container.destroy()
    container.create(release_image(lab.cache), lab.cluster.guests[vmid].name, systemd=True)
    for name, text in {**_FILES, "etc/machine-id": f"{uuid.uuid4().hex}\n"}.items():
        (container.rootfs / name).write_text(text.replace("@SOCKET@", socket))
    lab.start(vmid)
    guest = ReleaseGuest(lab, vmid)
    guest.sh(_FILL)
    assert guest.page() == f"8.2: {DATA}"
    return guest


@contextmanager
def release_lab(directory: Path, *sockets: str) -> Iterator[list[ReleaseGuest]]:
    """Open a lab of one node with a guest for each socket; the agent's token may change them."""
    need_real_containers()
    plan = LabPlan(nodes=1, guests=(len(sockets) + 1) * 3 // 2 + 1, real=len(sockets), version="9.3")
    with Lab(plan, directory, refusal_delay=0, pace=0.02, whole=False) as lab:
        lab.access.grants.append(Grant("/", "nanny@pve", "PVEVMAdmin"))
        lab.access.grants.append(Grant("/storage", "nanny@pve", "PVEDatastoreAdmin"))
        yield [add_guest(lab, vmid, socket) for vmid, socket in zip(lab.real_vmids(), sockets, strict=True)]
