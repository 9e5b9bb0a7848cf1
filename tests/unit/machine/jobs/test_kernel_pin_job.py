"""The pinning of a node's previous kernel, with the real checks on a folder and a stand-in for proxmox-boot-tool."""

import json
import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.interface.verbs import DrainJob, JobResult
from nanny_ops.machine.jobs import job as jobs
from nanny_ops.machine.jobs import kernel_pin_job
from nanny_ops.machine.jobs.kernel_pin_job import KernelPinRun
from nanny_ops.machine.kernel_trial import kernels, pin
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.launch import job_store
from nanny_ops.machine.procedure import next_boot
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.supervisor import Supervisor
from nanny_ops.machine.trust.policy import READING, Policy
from nanny_ops.protocol.drain import DrainSpec
from tests.fakes.boot_disk import NEW, OLD, BootDisk, grub_menu
from tests.support.processes import TIME_LIMIT
from tests.unit.agent.operations.test_restart import ORDER
from tests.unit.agent.test_job_operation import Bench
from tests.unit.helper.test_authorizer import KEYS, make, refused
from tests.unit.helper.test_own_scripts import STRICT, TRUSTED

pytestmark = [pytest.mark.safeguard, pytest.mark.process]
OLDEST, GRUB = "6.8.12-9-pve", "boot/grub/grub.cfg"
JOB = DrainJob(job_id="k", spec=DrainSpec(action="pin-kernel", maintenance_id="none", kernel=OLD), timeout_seconds=60)


@dataclass
class Machine:
    """A node with GRUB and three kernels."""

    disk: BootDisk
    #: The verbs of the tool that fail, and whether the tool reaches GRUB's menu.
    failing: Sequence[str] = ()
    writes_menu: bool = True

    @property
    def node(self) -> Node:
        return Node(self.disk.root, self.run)

    def run(self, argv: Sequence[str], **_: Any) -> ProcessResult:
        if argv[0] == "sh":
            environ = {"PATH": f"{self.disk.folder}/bin:{os.defpath}", "NANNY_ROOT": str(self.disk.root)}
            return run(argv, timeout=TIME_LIMIT, env=environ)
        has_failed = list(argv[:2]) == [pin.TOOL, "kernel"] and not self._tool(*argv[2:])
        stdout = b'{"blockdevices": []}' if argv[0] == "lsblk" else b""
        return ProcessResult(argv=tuple(argv), exit_code=int(has_failed), stdout=stdout, stderr=b"No space left")

    def command(self, argv: Sequence[str], _seconds: float) -> ProcessResult:
        return self.run(argv)

    def _tool(self, verb: str, kernel: str = "") -> bool:
        """Write the pin first and the menu then, as the real tool does."""
        if verb == "pin":
            self.disk.write(pin.PIN, f"{kernel}\n")
        elif verb not in self.failing:
            (self.disk.root / pin.PIN).unlink(missing_ok=True)
        if self.writes_menu and verb not in self.failing:
            default = f"gnulinux-advanced-1>gnulinux-{kernel}-advanced-1" if kernel else "0"
            self.disk.write(GRUB, grub_menu(NEW, OLD, OLDEST, default=default))
        return verb not in self.failing

    def downgrade(self, kernel: str = OLD) -> JobResult:
        job = KernelPinRun(node=self.node, running=self.disk.running, check_next_boot=lambda: next_boot.of_target(self))
        return job.execute(kernel)

    @property
    def pinned(self) -> str:
        return self.node.read(pin.PIN).strip()


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    disk = BootDisk(tmp_path, NEW)
    for version in (OLDEST, OLD, NEW):
        disk.kernel(version)
    disk.write(GRUB, grub_menu(NEW, OLD, OLDEST))
    disk.write("proc/cmdline", f"BOOT_IMAGE=/boot/vmlinuz-{NEW} ro\n")
    (disk.root / "etc/kernel").mkdir()
    disk.load("igc")
    return Machine(disk)


def test_previous_kernel_is_pinned_once_and_reported(machine: Machine) -> None:
    assert (machine.downgrade().outcome, machine.pinned) == ("ok", OLD)
    own = kernels.read(machine.node, NEW).pin
    assert (own.kernel, own.instead_of, own.cause) == (OLD, NEW, "downgrade")
    assert machine.downgrade().outcome == "nothing_to_do"
    machine.disk = BootDisk(machine.disk.folder, OLD)  # after the reboot
    assert (machine.downgrade().outcome, machine.downgrade(OLDEST).outcome) == ("nothing_to_do", "refused")
    assert kernels.read(machine.node, OLD).pin == own
    (machine.disk.root / pin.PIN).unlink()
    assert kernels.for_report(machine.node, OLD).pin is None


def test_other_flavours_and_leftover_files_are_no_previous_kernel(machine: Machine) -> None:
    for name in ("6.14.9-1-amd64", "6.14.10-1-pve.dpkg-bak", "6.17.2-1-pve"):
        machine.disk.write(f"boot/vmlinuz-{name}")
    assert [kernels.read(machine.node, one).previous for one in (NEW, OLD, OLDEST)] == [OLD, OLDEST, ""]


@pytest.mark.parametrize("file", [pin.PIN, pin.NEXT_BOOT_PIN])
def test_pin_of_the_admin_stays(machine: Machine, file: str) -> None:
    machine.disk.write(file, f"{NEW}\n")
    result = machine.downgrade()
    assert (result.outcome, f"has pinned the kernel {NEW}" in result.reason) == ("refused", True)
    assert (machine.node.read(file), machine.node.read(pin.RECORD)) == (f"{NEW}\n", "")


def test_kernel_that_fails_the_check_is_not_pinned(machine: Machine) -> None:
    machine.disk.write(f"boot/initrd.img-{OLD}", b"")
    machine.failing = ("pin", "unpin")  # a call would end as script_failed
    result = machine.downgrade()
    assert (result.outcome, "initramfs" in result.reason, machine.pinned) == ("refused", True, "")


def test_only_the_previous_kernel_is_pinned(machine: Machine) -> None:
    assert (machine.downgrade(OLDEST).outcome, machine.pinned) == ("refused", "")
    machine.disk = BootDisk(machine.disk.folder, OLDEST)
    assert "No kernel older than" in machine.downgrade(OLD).reason


@pytest.mark.parametrize(
    ("fault", "outcome", "pinned"),
    [
        ({"failing": ["pin"]}, "refused", ""),
        ({"writes_menu": False}, "refused", ""),
        ({"failing": ["pin", "unpin"]}, "script_failed", OLD),
    ],
)
def test_pin_that_misses_the_boot_loader_is_removed(machine: Machine, fault: dict, outcome: str, pinned: str) -> None:
    assert (replace(machine, **fault).downgrade().outcome, machine.pinned) == (outcome, pinned)
    assert (machine.downgrade().outcome, machine.pinned) == ("ok", OLD)  # a repeat also completes a half-set pin


def test_pin_is_removed_if_the_whole_check_fails_with_it(machine: Machine) -> None:
    unsafe = next_boot.NextBoot(next_boot.StepEnd.NEXT_BOOT_UNSAFE, "The root disk is missing.")
    result = KernelPinRun(node=machine.node, running=NEW, check_next_boot=lambda: unsafe).execute(OLD)
    assert (result.outcome, unsafe.text in result.reason, machine.pinned) == ("refused", True, "")


def test_damaged_record_does_not_spoil_the_metrics(machine: Machine) -> None:
    machine.disk.write(pin.PIN, OLD)
    machine.disk.write(pin.RECORD, json.dumps({"kernel": OLD, "instead_of": NEW, "cause": "x", "since": 1}))
    found = kernels.for_report(machine.node, NEW)
    assert found is None or found.pin is None


@pytest.mark.parametrize(
    ("policy", "is_allowed"),
    [
        (Policy(host_downgrades=True), True),
        (Policy(operations=frozenset({"patch", "reboot", "drain"})), False),
        (Policy(host_downgrades=True, downgrades=False), False),
        (Policy(host_downgrades=True, read_only=frozenset({"host"})), False),
        (replace(READING, host_downgrades=True), False),
    ],
)
def test_agent_pins_only_with_host_downgrades(tmp_path: Path, policy: Policy, is_allowed: bool) -> None:
    bench, spec = Bench(tmp_path, policy), {"action": "pin-kernel", "maintenance_id": "none", "kernel": OLD}
    outcome = bench.run(ORDER | {"kind": "drain", "target": "host", "vmid": "", "spec": spec})["outcome"]
    expected = ("ok", [OLD]) if is_allowed else ("refused", [])
    assert (outcome, [job.spec.kernel for job in bench.machine.started]) == expected


def test_helper_asks_the_policy_again_and_checks_the_version(tmp_path: Path) -> None:
    allowing = STRICT + "host_downgrades = true"
    assert make(tmp_path, allowing, TRUSTED).authorize(JOB).spec == JOB.spec
    malformed = replace(JOB, spec=replace(JOB.spec, kernel="--next-boot"))
    assert "no valid kernel" in refused(make(tmp_path, allowing, TRUSTED), malformed)[1]
    assert "allow host-downgrades" in refused(make(tmp_path, STRICT, TRUSTED), JOB)[1]
    assert '"rollback"' in refused(make(tmp_path, allowing, [KEYS[1]]), JOB)[1]


def test_supervisor_runs_the_job(machine: Machine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def in_folder(**fields: Any) -> KernelPinRun:
        return KernelPinRun(**fields | {"node": machine.node, "running": NEW})

    monkeypatch.setattr(kernel_pin_job, "KernelPinRun", in_folder)
    jobs.start(tmp_path / "jobs", JOB, launch=lambda *_: None)
    Supervisor(tmp_path / "jobs/k", {}, job_store.seal(JOB), choose=lambda *_: machine).supervise()
    assert (job_store.read_result(tmp_path / "jobs/k").outcome, machine.pinned) == ("ok", OLD)
