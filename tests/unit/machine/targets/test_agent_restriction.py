"""A guest agent that is frozen is waited for, and one that is restricted is named."""

from collections.abc import Sequence
from dataclasses import replace
from math import inf
from pathlib import Path

import pytest

from nanny_ops.errors import GuestAgentFrozen, ProxmoxError
from nanny_ops.lab.pve.state.guest_agent import Ended, InMemory, Programs
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.proxmox.delegation import GUEST_AGENT
from nanny_ops.machine.proxmox.sections import Subject
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.machine.run import run
from nanny_ops.machine.targets import agent_restriction
from nanny_ops.machine.targets.vm_exec import VmExec
from nanny_ops.protocol.logic.step_end import StepEnd
from tests.fakes.simulated_pve import Direct, SimulatedPve
from tests.support.processes import TIME_LIMIT
from tests.unit.lab.pve.pretended import ADMIN
from tests.unit.machine.procedure.stage import Play


class Vm:
    """VM 101, whose programs are first looked for in ``folder``."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.pve = folder, SimulatedPve(folder)
        self.behaviour = self.pve.add(101, "qemu").behaviour
        self.pve.api.programs = Programs(InMemory({"sh": self._run}))
        self.api = Direct(self.pve, "pve1", ADMIN)
        self.inside = VmExec(self.api, 101, Pace(lambda: self.pve.time, lambda _seconds: self.pve.rounds()))

    def _run(self, argv: Sequence[str], _stdin: bytes) -> Ended:
        done = run(argv, timeout=TIME_LIMIT, env={"PATH": f"{self.folder}:/usr/bin:/bin"})
        return Ended(done.exit_code, done.stdout, done.stderr)


@pytest.fixture
def vm(tmp_path: Path) -> Vm:
    return Vm(tmp_path)


@pytest.mark.parametrize("call", ["exec", "exec-status", "info"])
def test_a_freeze_at_any_call_is_no_restriction(vm: Vm, call: str) -> None:
    def freeze(_method: str, path: str) -> None:
        if path.endswith(call) and not vm.behaviour.frozen_until:
            vm.behaviour.frozen_until = vm.pve.time + 200

    vm.pve.before_request = freeze
    assert agent_restriction.find(vm.inside) is None
    assert vm.behaviour.frozen_until


def test_a_freeze_that_ends_before_it_is_asked_about_is_no_restriction(vm: Vm) -> None:
    def thaw(_method: str, path: str) -> None:
        if path.endswith("fsfreeze-status"):
            vm.behaviour.frozen_until = 0

    vm.behaviour.frozen_until, vm.pve.before_request = inf, thaw
    assert agent_restriction.find(vm.inside) is None


def test_a_lasting_freeze_is_named_with_its_remedy(vm: Vm) -> None:
    vm.behaviour.frozen_until = inf
    with pytest.raises(GuestAgentFrozen, match="qm guest cmd 101 fsfreeze-thaw"):
        vm.inside.write("/var/tmp/script", b"")


def test_a_frozen_vm_is_not_reported_as_a_system_without_a_name(vm: Vm) -> None:
    vm.behaviour.frozen_until = inf
    with pytest.raises(ProxmoxError, match="frozen"):
        GUEST_AGENT.read(vm.api.get, Subject("pve1", "qemu", 101, True, {"agent": "1"}))


def test_words_that_are_not_ascii_arrive_as_they_are(vm: Vm) -> None:
    words = ["Grüße1.log", "a→b\n", "", "\\c \\0101 %s $HOME *"]
    assert vm.inside.sh('printf "%s|" "$@"', *words).stdout.decode() == "|".join([*words, ""])


@pytest.mark.parametrize("command", agent_restriction.NEEDED)
@pytest.mark.parametrize(
    ("system", "file"), [("rocky", "/etc/sysconfig/qemu-ga"), ("debian", "/etc/qemu/qemu-ga.conf")]
)
def test_a_forbidden_command_gets_the_steps_of_its_distribution(vm: Vm, command: str, system: str, file: str) -> None:
    vm.behaviour.agent_forbids, vm.behaviour.system = {command}, {"id": system}
    problem = agent_restriction.find(vm.inside)
    assert problem is not None
    assert file in problem.reason
    assert ("semanage" in problem.reason) == (system == "rocky")


@pytest.mark.parametrize(
    ("domain", "exit_code", "is_confined"),
    [("virt_qemu_ga_t", 126, True), ("virt_qemu_ga_t", 0, False), ("virt_qemu_ga_unconfined_t", 126, False)],
)
def test_selinux_restricts_only_if_it_denies_the_package_manager(
    vm: Vm, monkeypatch: pytest.MonkeyPatch, domain: str, exit_code: int, is_confined: bool
) -> None:
    """No SELinux runs here: the context is a file, and the denial an exit code."""
    (vm.folder / "current").write_text(f"system_u:system_r:{domain}:s0\0")
    monkeypatch.setattr(agent_restriction, "CONTEXT", str(vm.folder / "current"))
    for name in ("rpm", "dpkg"):
        (vm.folder / name).write_text(f"#!/bin/sh\nexit {exit_code}\n")
        (vm.folder / name).chmod(0o755)
    assert (agent_restriction.find(vm.inside) is not None) == is_confined


def test_a_restricted_vm_gets_no_snapshot(vm: Vm) -> None:
    vm.behaviour.agent_forbids = {"guest-exec"}
    workflow = Play(vm.folder, Plan(protect="require-snapshot")).workflow()
    job = replace(workflow.context.job, guest="qemu")
    workflow.context = replace(workflow.context, job=job, pve=PveGuest(vm.api, "pve1", 101, vm.inside.pace))
    assert workflow.run().end is StepEnd.AGENT_RESTRICTED
    assert vm.pve.done("qmsnapshot") == []
