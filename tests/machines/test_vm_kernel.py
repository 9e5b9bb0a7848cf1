"""Kernel updates of a virtual machine with GRUB, systemd and the real guest agent, by a control plane and its agent.

Proxmox VE is the lab's. It passes each call of the guest agent on, and its snapshots are copies of the frozen disk.
"""

import os
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.lab import emulated_machine
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.images.apt_repository import MOUNTED_AT
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.lab import ADMIN_TOKEN, Lab
from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.machine.interface.verbs import ProxmoxAccess
from nanny_ops.machine.proxmox.client import Client
from nanny_ops.machine.targets.vm_exec import VmExec
from nanny_ops.protocol.pve.pve_access import FOR_JOBS, privilege_names
from tests.e2e.site import Site
from tests.support import careful
from tests.support.machines.bootable_image import DAMAGED, SOUND, bootable_image
from tests.support.machines.bootable_machine import BootableMachine, BootablePower
from tests.support.machines.qemu_ga import RealInside, RealPrograms
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

pytestmark = pytest.mark.machine
VMID = 201
#: Seconds for a rollout, and for which a boot that cannot succeed is waited for; the shutdown gets 60 fewer.
ROLLOUT, DEAD_BOOT = 1500, 150


@dataclass(frozen=True)
class Rig:
    """The installation, the machine, and the test's own way into it."""

    site: Site
    power: BootablePower
    inside: VmExec

    def sh(self, text: str) -> str:
        ended = self.inside.sh(text, seconds=TIME_LIMIT)
        assert ended.exit_code == 0, ended
        return ended.stdout.decode().strip()

    def patch(self, repository: str, **terms: Any) -> dict[str, Any]:
        """Offer a kernel, do what 'nanny-ops patch GUEST' does, and return the target at its end."""
        self.sh(f"ln -sfn {repository} {MOUNTED_AT} && rm -f /var/lib/apt/lists/*_*")
        request = careful.by_hand(["vm"], {"vmids": [VMID]}, {}, reboots=True) | terms
        answer = self.site.operator.post("/api/rollouts", json=request)
        assert answer.is_success, answer.text

        def target() -> dict[str, Any]:
            return self.site.rows(f"/api/rollouts/{answer.json()['id']}/targets")[0]

        def log() -> str:
            return f"{target()}\n{self.site.logs()}\n{self.power.machine.console.read_text(errors='replace')}"

        until(lambda: target()["state"] not in ("pending", "running"), seconds=ROLLOUT, pause=3, log=log)
        return target()


@pytest.fixture
def rig(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rig]:
    if missing := emulated_machine.missing():
        pytest.skip(" ".join(missing))
    home, image = tmp_path_factory.mktemp("vm"), bootable_image(cache_dir(dict(os.environ)))
    machine = BootableMachine(image, image / "boot/grub/i386-pc", home)
    machine.create()
    with ExitStack() as stack:
        stack.callback(machine.stop)
        lab = stack.enter_context(Lab(LabPlan(1, 3, 0, version="9.2"), home))
        power = _plug_in(lab, machine)
        admin = lab.tokens[ADMIN_TOKEN]
        access = ProxmoxAccess(url=lab.nodes[0].url, token=f"{admin.token_id}={admin.secret}", ca_file=str(lab.ca_file))
        inside = VmExec(stack.enter_context(Client(access)), VMID)
        inside.await_ready(ROLLOUT)
        site = Site(lab, home / "site", lab.nodes)
        stack.callback(site.close)
        site.open()
        _show_pid_file(site, machine, home / "run")
        until(lambda: _is_known(site), "the system of the machine", pause=1, log=site.logs)
        yield Rig(site, power, inside)


def _plug_in(lab: Lab, machine: BootableMachine) -> BootablePower:
    """Start the machine as the lab's VM, and give the agent's token the privileges of jobs."""
    lab.access.custom["NannyAgent"] = frozenset(privilege_names(lab.plan.version, FOR_JOBS))
    lab.access.grants.append(Grant("/", lab.token_id.partition("!")[0], "NannyAgent"))
    inside = RealInside({VMID: machine.socket}, lab.inside)
    lab.api.programs = RealPrograms(inside)
    lab.cluster.power = power = BootablePower(lab.home, lab.prefix, lab.power.figures, machine, inside)
    power.start(lab.cluster.guests[VMID])
    return power


def _show_pid_file(site: Site, machine: BootableMachine, run: Path) -> None:
    """Give the agent a /run of its own, with QEMU's process ID where qemu-server keeps it."""
    (run / "qemu-server").mkdir(parents=True)
    (run / f"qemu-server/{VMID}.pid").symlink_to(machine.pid_file)
    site.post.agent.stop()
    site.post.agent.prefix = ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /run && exec "$@"', str(run))
    site.post.agent.start()


def _is_known(site: Site) -> bool:
    preview = {"policy": {"mode": "dry-run"}, "select": {"vmids": [VMID]}}
    answer = site.operator.post("/api/rollouts/plan", json=preview)
    return answer.is_success and bool(site.rows("/api/proxmox/guests")) and not answer.json()["skipped"]


@pytest.mark.timeout(2 * ROLLOUT)
def test_kernel_that_does_not_boot_is_rolled_back_and_its_successor_boots(rig: Rig) -> None:
    old = _kernel_asked_during_a_freeze(rig)
    _damaged_kernel_is_rolled_back(rig, old)
    _sound_kernel_boots(rig, old)


def _kernel_asked_during_a_freeze(rig: Rig) -> str:
    with ThreadPoolExecutor(1) as threads:
        with rig.power.inside.frozen(VMID):
            asked = threads.submit(rig.sh, "uname -r")
            time.sleep(3)
            assert not asked.done()
        return asked.result()


def _damaged_kernel_is_rolled_back(rig: Rig, old: str) -> None:
    target = rig.patch(DAMAGED, reboot_timeout_seconds=DEAD_BOOT)
    assert target["outcome"] == "rolled_back", target
    breakage = target["verdict"]["breakage"]
    assert breakage["package"].startswith("linux-image-")
    assert breakage["why"] == "boot"
    assert rig.sh("uname -r") == old
    assert rig.sh("ls /boot/vmlinuz-*") == f"/boot/vmlinuz-{old}"


def _sound_kernel_boots(rig: Rig, old: str) -> None:
    target = rig.patch(SOUND)
    assert target["verdict"]["level"] == "success", target
    assert rig.site.look(target["orders"]["probe"])["report"]["watch"]["result"] == "healthy"
    assert rig.sh("uname -r") != old
