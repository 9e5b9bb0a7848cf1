"""Which VMs the check of the next boot refuses, and which are out of its reach."""

from dataclasses import dataclass, field
from typing import Any

import pytest

from nanny_ops.errors import GuestAgentOff, GuestAgentSilent, MachineError, ProxmoxUnreachable
from nanny_ops.machine.procedure import next_boot
from nanny_ops.machine.targets.vm_exec import VmExec
from nanny_ops.patch_scripts.assembled import NEXT_BOOT_NODE
from nanny_ops.protocol.logic.step_end import StepEnd

LINUX = {"ostype": "l26"}
PROBLEM = "r8125\tIt lacks r8125.\nchecked\n"


@dataclass
class VmApi:
    """The API for one VM, whose guest agent prints ``answer`` or fails with it, and then prints those in ``later``."""

    config: dict[str, str]
    answer: str | MachineError
    later: list[str] = field(default_factory=list)

    def get(self, path: str, /, **_parameters: Any) -> Any:
        if path == "cluster/resources":
            return [{"type": "qemu", "vmid": 201, "node": "pve1"}]
        if path.endswith("/config"):
            return self.config
        printed, self.answer = self.answer, self.later.pop(0) if self.later else self.answer
        return {"exited": 1, "exitcode": 0, "out-data": printed}

    def post(self, _path: str, /, **_parameters: Any) -> Any:
        if isinstance(self.answer, MachineError):
            raise self.answer
        return {"pid": 7}

    put = delete = post


@pytest.mark.parametrize(
    ("config", "answer", "end"),
    [
        (LINUX, "checked\n", None),
        (LINUX, PROBLEM, StepEnd.NEXT_BOOT_UNSAFE),
        (LINUX, "", StepEnd.NEXT_BOOT_UNREAD),
        (LINUX, GuestAgentSilent("It is silent."), StepEnd.NEXT_BOOT_UNREAD),
        (LINUX, ProxmoxUnreachable("It is down."), StepEnd.NEXT_BOOT_UNREAD),
        ({"ostype": "win11"}, PROBLEM, None),
        (LINUX | {"args": "-kernel /var/lib/boot/vmlinuz"}, PROBLEM, None),
    ],
)
def test_the_end_for_a_vm(config: dict[str, str], answer: str | MachineError, end: StepEnd | None) -> None:
    assert next_boot.of_vm(VmExec(VmApi(config, answer), 201)).end is end


@pytest.mark.parametrize(
    ("boot", "network", "end"),
    [
        ("", "checked\n", None),
        ("", PROBLEM, StepEnd.NEXT_BOOT_UNSAFE),
        ("loader\tIt is empty.\n", "checked\n", StepEnd.NEXT_BOOT_UNSAFE),
        ("", "", StepEnd.NEXT_BOOT_UNREAD),
    ],
)
def test_a_node_must_pass_the_check_of_its_network_too(boot: str, network: str, end: StepEnd | None) -> None:
    api = VmApi(LINUX, f"{boot}{NEXT_BOOT_NODE}\nchecked\n", [network])
    assert next_boot.of_vm(VmExec(api, 201)).end is end


@pytest.mark.parametrize(
    ("config", "error"),
    [(LINUX, GuestAgentOff("It is off.")), ({"ostype": "other"}, GuestAgentSilent("It is silent."))],
)
def test_a_vm_that_runs_no_programs_is_rebooted_with_a_remark(config: dict[str, str], error: MachineError) -> None:
    found = next_boot.of_vm(VmExec(VmApi(config, error), 201))
    assert found.end is None
    assert error.message in found.text
