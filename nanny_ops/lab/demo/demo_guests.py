"""The demo's guests, their parts in its story, and how it works inside them."""

from pathlib import Path

from nanny_ops.errors import MachineError
from nanny_ops.lab.demo.stage import TIMEOUT
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.images.apt_repository import MOUNTED_AT
from nanny_ops.lab.images.deb import Deb
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.release import NEWEST
from nanny_ops.machine.run import run

#: web1 has the notes, db1 has the shop, and mail1 the address book; these three are real where that is possible.
WEB, DB, MAIL = 101, 102, 103
#: cache1 has the Compose project, and is left for the user. The two other guests are virtual machines.
CACHE = 104


def make_lab(home: Path, guests: int = 6) -> Lab:
    """Return the lab, not yet open."""
    return Lab(LabPlan(nodes=3, guests=guests, real=0 if lxc.missing() else 3, version=NEWEST), home, whole=False)


def pct_of(lab: Lab, vmid: int) -> Path:
    """Return the ``pct`` of a container's node."""
    return next(node.bin_dir / "pct" for node in lab.nodes if node.name == lab.cluster.guests[vmid].node)


def run_in(lab: Lab, vmid: int, script: str) -> str:
    """Run a shell script in a container, and return its output. Raises MachineError."""
    shell = ["env", "-u", "TMPDIR", "sh", "-ec", script]  # pct passes this machine's variables on
    done = run([str(pct_of(lab, vmid)), "exec", str(vmid), "--", *shell], timeout=TIMEOUT)
    if done.exit_code != 0:
        raise MachineError(f"A script has failed in container {vmid}: {done.stderr.decode(errors='replace')}")
    return done.stdout.decode(errors="replace")


def install(lab: Lab, vmid: int, installed: Deb, *offered: Deb) -> None:
    """Install a package in a real container, and offer it updates. Raises MachineError."""
    lab.repository(vmid).add(installed, *offered)
    run_in(lab, vmid, f"dpkg --install {MOUNTED_AT}/pool/main/{installed.filename}")


def run_at_boot(lab: Lab, vmid: int, line: str) -> None:
    """Add a shell line to the init of a real container, which starts no service by itself."""
    init = lab.guest(vmid).rootfs / "usr/sbin/init"
    changed = init.with_name("init.new")  # the running shell still reads the old file
    changed.write_text(init.read_text().replace("\n", f"\n{line}\n", 1))
    changed.chmod(0o755)
    changed.replace(init)
