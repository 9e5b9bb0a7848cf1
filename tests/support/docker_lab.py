"""A lab whose containers run Debian's real Docker engine, and share one registry."""

import os
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.guests.docker_image import docker_image, equip
from nanny_ops.lab.guests.docker_variant import DEBIAN, TODAY, Variant
from nanny_ops.lab.guests.registry import Registry
from nanny_ops.lab.lab import Lab
from nanny_ops.machine.targets.target import Lxc
from tests.support.containers import need_real_containers

#: Seconds for a script in a guest, on a busy machine.
DEADLINE = 300
READY = "until docker info && curl --fail --silent http://127.0.0.1:5000/v2/; do sleep 0.5; done >/dev/null 2>&1"
#: Marks for a test that runs with the two variants of Docker that differ most, or with the newer of those.
old_and_new = pytest.mark.parametrize("variant", [DEBIAN, TODAY], ids=str)
today = pytest.mark.parametrize("variant", [TODAY], ids=str)


@dataclass(frozen=True)
class DockerGuest:
    """One container with the engine."""

    lab: Lab
    vmid: int
    registry: Registry

    @property
    def target(self) -> Lxc:
        """Return it as a job reaches it."""
        return Lxc(self.vmid, {"PATH": f"{self.lab.nodes[0].bin_dir}:{os.environ['PATH']}"})

    @property
    def root(self) -> Path:
        """Return its files."""
        return self.lab.guest(self.vmid).rootfs

    def sh(self, script: str) -> str:
        """Run a script that must succeed, and return its output."""
        done = self.target.command(["env", "HOME=/root", "sh", "-ec", script], DEADLINE)
        assert done.exit_code == 0, (script, done.stdout[-2000:], done.stderr[-2000:])
        return done.stdout.decode().strip()

    def up(self, project: str, compose: str, command: str = "docker compose up -d") -> None:
        """Write /opt/PROJECT/compose.yaml, and run a command there."""
        (self.root / "opt" / project).mkdir(exist_ok=True)
        (self.root / "opt" / project / "compose.yaml").write_text(compose)
        self.sh(f"cd /opt/{project}; {command}")

    def use(self, variant: Variant) -> None:
        """Change its Compose, or its image store; each store has containers and images of its own."""
        settings = self.root / "etc/docker/daemon.json"
        before = settings.read_text() if settings.exists() else "{}"
        variant.write(self.root, self.lab.cache)
        if settings.read_text() != before:
            self.sh(f"systemctl reset-failed docker.service; systemctl restart docker.service; {READY}")

    def clear(self) -> None:
        """Remove all containers, images and projects, for the next test."""
        self.sh(f"{READY}; docker ps -aq | xargs -r docker rm -fv; docker system prune -af --volumes; rm -rf /opt/*")
        self.sh("docker volume ls -q | xargs -r docker volume rm")


@contextmanager
def docker_lab(
    directory: Path, count: int = 1, image: Callable[[Path], Path] = docker_image
) -> Iterator[list[DockerGuest]]:
    """Open a lab of one node whose guests have snapshots, and wait for their engines."""
    need_real_containers()
    plan = LabPlan(nodes=1, guests=(count + 1) * 3 // 2 + 1, real=count, version="9.2")
    with Lab(plan, directory, refusal_delay=0.05, pace=0.02, whole=False) as lab:
        storages, guests = lab.cluster.storages, []
        storages["thin"] = replace(storages["local"], name="thin", kind="lvmthin", content=("rootdir",), volumes={})
        for vmid in lab.real_vmids():
            lab.cluster.update(vmid, rootfs=f"thin:vm-{vmid}-disk-0,size=4G")
            container = lab.power.container(vmid)
            container.create(image(lab.cache), lab.cluster.guests[vmid].name, systemd=True)
            (container.rootfs / "etc/machine-id").write_text(uuid.uuid4().hex + "\n")
            guests.append(DockerGuest(lab, vmid, equip(container, directory / "registry")))
            lab.start(vmid)
        for guest in guests:
            guest.sh(READY)
        yield guests
