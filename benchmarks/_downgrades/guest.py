"""A container with Debian's PostgreSQL and nginx as of the last point release, and a repository for their updates."""

import os
import tempfile
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from unittest.mock import patch

from benchmarks._verdicts.server_image import package_image
from nanny_ops.errors import MachineError
from nanny_ops.lab.guests.lxc import Container
from nanny_ops.lab.images.image import SUITE, cache_dir, copy_image, lift_image
from nanny_ops.machine.run import run
from nanny_ops.machine.targets.target import STANDARD_PATH
from nanny_ops.patch_scripts.assembled import assembled

#: The sources that always have an update, with their packages.
SOURCES = {
    "postgresql-15": ("postgresql-15", "postgresql-client-15", "libpq5"),
    "nginx": ("nginx", "nginx-common"),
    "openssl": ("openssl", "libssl3"),
    "iputils": ("iputils-ping",),
    "sudo": ("sudo",),
}
FURTHER = ("--no-install-recommends", "postgresql", "curl", "procps", "unattended-upgrades")
FUNCTIONS = Path(__file__).with_suffix(".sh").read_text()
#: Seconds for a script in the guest, on a busy machine.
DEADLINE = 1800


def downgrade_image(cache: Path) -> Path:
    """Return the directory of its Debian, building it on first use. Raises MachineError."""
    packages = [name for names in SOURCES.values() for name in names]
    return package_image(cache, "downgrades", SUITE, (*FURTHER, *packages))


@dataclass(frozen=True)
class Guest:
    """The running container, whose only interface is loopback."""

    container: Container

    def sh(self, script: str, *words: str) -> str:
        """Run a script with the functions of ``guest.sh``, and return its output. Raises MachineError if it fails."""
        attach = ["lxc-attach", "-P", str(self.container.path), "-n", self.container.name, "--clear-env", "--"]
        shell = ["env", f"PATH={STANDARD_PATH}", "bash", "-c", f"{FUNCTIONS}\n{script}", "bash", *words]
        done = run([*attach, *shell], timeout=DEADLINE, cap=1 << 22)
        if done.exit_code != 0:
            raise MachineError(f"{script}: {(done.stdout[-4000:] + done.stderr[-2000:]).decode(errors='replace')}")
        return done.stdout.decode().strip()

    def patch(self, *options: str) -> str:
        """Run the apt script, and return its output. Raises MachineError if it fails."""
        (self.container.rootfs / "root/apt.sh").write_bytes(assembled("apt.sh"))
        return self.sh('sh /root/apt.sh --restart-services "$@"', *options)


@contextmanager
def unprivileged_guest() -> Iterator[Guest]:
    """Boot the container with the ids that Proxmox VE gives, and start its servers. Raises MachineError."""
    image = downgrade_image(cache_dir(dict(os.environ)))
    with tempfile.TemporaryDirectory(prefix="nanny-downgrades-", dir="/var/tmp") as folder:
        os.chown(folder, 100000, 100000)
        container = Container(f"downgrades-{uuid.uuid4().hex[:8]}", Path(folder))
        try:
            container.create(image, "guest", systemd=True)
            # An overlay cannot be mounted with other ids, and it would copy each file that is linked.
            lift_image(container.rootfs)
            copy_image(image, container.rootfs)
            container.configure(*(f"lxc.idmap = {kind} 0 100000 65536" for kind in "ug"))
            container.configure("lxc.rootfs.options = idmap=container")
            (container.rootfs / "etc/hostname").write_text("guest\n")
            (container.rootfs / "etc/hosts").write_text("127.0.0.1 localhost guest\n")
            (container.rootfs / "etc/machine-id").write_text(f"{uuid.uuid4().hex}\n")
            _start_without_newuidmap(container)
            guest = Guest(container)
            guest.sh("start_servers")
            yield guest
        finally:
            container.destroy()


def _start_without_newuidmap(container: Container) -> None:
    """Start a container whose ids /etc/subuid need not list; an installed newuidmap would refuse them, even to root.

    LXC writes the id maps itself if the first newuidmap in its PATH is not setuid.
    """
    with tempfile.TemporaryDirectory() as folder, patch.dict(os.environ, PATH=f"{folder}:{os.environ['PATH']}"):
        Path(folder, "newuidmap").touch(mode=0o755)
        container.start()
