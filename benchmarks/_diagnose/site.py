"""A new node for each scenario: a systemd-nspawn machine with a disk, a network and, if needed, an LXC container."""

import contextlib
import os
import shlex
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from benchmarks._diagnose.debs import debs
from benchmarks._diagnose.scenario import Scenario
from nanny_ops.errors import MachineError
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.images.image import cache_dir, must
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.systemd_machine import SystemdMachine
from nanny_ops.machine.run import run
from nanny_ops.protocol.diagnosis import Scope
from tests.support.machines.machine_lab import MachineLab
from tests.support.machines.machine_power import CODE, GUEST_IMAGE, PLACE

FOLDER = Path(__file__).parent
PACKAGE = FOLDER.parents[1] / "nanny_ops"
VMID = 101
#: What scenarios need besides the lab's usual machine.
PACKAGES = (
    "bind9-dnsutils",
    "bindfs",
    "cron",
    "iputils-ping",
    "lsof",
    "nftables",
    "nginx-light",
    "postgresql",
    "procps",
)
#: The same for scenarios with a ``before``: about what the Debian template of Proxmox VE has. They install the rest.
TEMPLATE = ("bind9-dnsutils", "cron", "curl", "lsof", "perl", "procps", "psmisc", "ssl-cert", "ucf")
#: Seconds for a script, and for a symptom to appear.
DEADLINE = 100
#: Seconds for a script that may install packages.
INSTALL_DEADLINE = 300


@dataclass
class Node(SystemdMachine):
    """A machine with a loop device and its own version 1 control groups."""

    disk: str = ""
    groups: dict[str, Path] = field(default_factory=dict)
    #: The lab's API token for an agent, which may only read.
    pve_token: str = field(default="", repr=False)

    def create(self) -> None:
        super().create()
        for service in ("nginx", "postgresql"):
            (self.rootfs / f"etc/systemd/system/multi-user.target.wants/{service}.service").unlink(missing_ok=True)

    def _nspawn(self) -> list[str]:
        join = "".join(f"echo $$ >{shlex.quote(str(group))}/cgroup.procs; " for group in self.groups.values())
        return ["sh", "-ec", join + 'exec "$@"', "sh", *super()._nspawn(), f"--bind={self.disk}"]

    def script(self, text: str, target: str = "node", timeout: float = DEADLINE, **variables: str) -> None:
        """Run a script on the node or in the container. Raises MachineError."""
        enter = ["pct", "exec", str(VMID), "--"] if target == "container" else []
        source = "".join((FOLDER / name).read_text() for name in ("functions.sh", "applications.sh")) + text
        variables |= {"DISK": self.disk, "V1_CONTROLLERS": " ".join(self.groups)}
        done = self.run([*enter, "bash", "-c", source], timeout=timeout, env=variables)
        if done.exit_code != 0:
            output = (done.stdout + done.stderr).decode(errors="replace")[-800:]
            raise MachineError(f"The script {text.strip()[:60]!r} ended with {done.exit_code}: {output}")

    def take_pct_execs(self) -> int:
        """Return the number of ``pct exec`` calls since the last time."""
        return self.must("sh", "-c", "cat /run/pct-calls; : >/run/pct-calls").split().count("exec")


def scope_of(scenario: Scenario) -> Scope:
    """Return what an investigation of the scenario examines."""
    return Scope(type="container", vmid=VMID) if scenario.target == "container" else Scope()


def image_of(scenario: Scenario) -> Path:
    """Return the image of a scenario's node and container, building it on first use. Raises MachineError."""
    return machine_image(cache_dir(dict(os.environ)), "bookworm", more=TEMPLATE if scenario.before else PACKAGES)


@contextlib.contextmanager
def site(scenario: Scenario, image: Path, check: Callable[[Node, Scenario], None] | None = None) -> Iterator[Node]:
    """Yield a node on which the scenario's proof has succeeded; ``check`` follows ``before``. Raises MachineError."""
    python = {Path(path): str(path) for path in (sys.base_prefix, sys.prefix, PACKAGE) if path != "/usr"}
    binds = {image: GUEST_IMAGE, PACKAGE.parent: CODE, **python}
    if scenario.before:
        binds[debs(scenario, image)] = "/var/cache/debs"
    guests = int(scenario.target == "container")
    with (
        tempfile.TemporaryDirectory(prefix="nanny-diagnose-") as home,
        _disk(Path(home, "disk")) as disk,
        _v1_groups(Path(home).name) as groups,
        Node(image, Path(home), binds=binds, disk=disk, groups=groups) as node,
        MachineLab(LabPlan(1, guests, guests), Path(home), whole=False, machines={"pve1": node}) as lab,
    ):
        node.pve_token = f"{lab.token_id}={lab.token_secret}"
        node.script((FOLDER / "node.sh").read_text())
        if guests:
            _start_container(node, lab, scenario)
        else:
            node.must("mount", "--mkdir", "-o", "errors=remount-ro", disk, scenario.mount)
        node.script(scenario.node)
        if scenario.before:
            install = "packages install\n" if scenario.install else ""
            node.script(f"{install}{scenario.before}\nage", scenario.target, INSTALL_DEADLINE)
            if check:
                check(node, scenario)
        node.script(scenario.setup, scenario.target, INSTALL_DEADLINE)
        if scenario.reboot:
            node.script("reboot_guest")
        _await_proof(node, scenario)
        yield node


def _start_container(node: Node, lab: MachineLab, scenario: Scenario) -> None:
    # The node's root is an overlay, which cannot hold the upper layer of another.
    node.must("mount", "-t", "tmpfs", "-o", "size=4G,mode=755", "tmpfs", str(PLACE / "lxc"))
    container = lab.power.container(VMID)
    container.create(node.image, lab.cluster.guests[VMID].name)
    unprivileged = str(int(scenario.unprivileged))
    volume = scenario.mount if scenario.unprivileged else node.disk
    network = "name=eth0,bridge=vmbr0,gw=192.0.2.1,ip=192.0.2.101/24,type=veth"
    lab.cluster.update(VMID, unprivileged=unprivileged, net0=network, mp0=f"{volume},mp={scenario.mount}")
    node.script(
        (FOLDER / "container.sh").read_text(),
        CONTAINER=container.name,
        MOUNT=scenario.mount,
        UNPRIVILEGED=unprivileged,
    )


def _await_proof(node: Node, scenario: Scenario) -> None:
    deadline = time.monotonic() + DEADLINE
    while True:
        try:
            return node.script(scenario.proof, scenario.target)
        except MachineError:
            if time.monotonic() > deadline:
                raise
            time.sleep(1)


@contextlib.contextmanager
def _disk(file: Path) -> Iterator[str]:
    must(["mkfs.ext4", "-q", "-b", "4096", "-N", "8192", str(file), "128M"], DEADLINE)
    done = run(["losetup", "--find", "--show", str(file)], timeout=DEADLINE)
    if done.exit_code != 0:
        raise MachineError(f"No loop device: {done.stderr.decode(errors='replace')}")
    device = done.stdout.decode().strip()
    try:
        yield device
    finally:
        must(["losetup", "--detach", device], DEADLINE)


@contextlib.contextmanager
def _v1_groups(name: str) -> Iterator[dict[str, Path]]:
    """Make groups below those of this process, so that its limits still apply."""
    memberships = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    groups = {
        controller: Path("/sys/fs/cgroup", controller, path.lstrip("/"), name)
        for _, controller, path in memberships
        if controller in ("memory", "cpu", "pids", "blkio")
    }
    try:
        for group in groups.values():
            group.mkdir()
        yield groups
    finally:
        for group in groups.values():
            for folder in sorted(group.glob("**"), reverse=True):
                folder.rmdir()
