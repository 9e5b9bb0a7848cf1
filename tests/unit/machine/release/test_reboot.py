"""A release upgrade does not reboot a VM whose next boot is not proven."""

from types import SimpleNamespace

import pytest

from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.release import reboot
from nanny_ops.protocol.operation import Outcome
from tests.fakes.night.shell import done


@pytest.mark.parametrize("printed", ["r8125\tIt lacks r8125.\nchecked\n", ""], ids=["unsafe", "cut off"])
def test_such_a_vm_keeps_running(printed: str) -> None:
    context = SimpleNamespace(
        job=SimpleNamespace(guest="qemu"),
        journal=SimpleNamespace(facts=SimpleNamespace(rebooted=False)),
        pve=SimpleNamespace(left_in=lambda: "running"),  # it has no means to reboot
        target=SimpleNamespace(command=lambda _argv, _seconds: done(0, printed)),
    )
    with pytest.raises(StepFailed) as caught:
        reboot.reboot(context)
    assert caught.value.problem.outcome is Outcome.NOT_REBOOTED
