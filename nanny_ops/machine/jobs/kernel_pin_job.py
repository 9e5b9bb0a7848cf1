"""Check and pin the previous kernel of this node. The job does not reboot, and can be repeated safely."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime

from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.verbs import JobResult
from nanny_ops.machine.kernel_trial import kernels, pin
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.procedure.next_boot import NextBoot, of_kernel
from nanny_ops.protocol.agents.kernels import UNPIN
from nanny_ops.protocol.kernel_trial import KernelPin
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.text import clock


@dataclass(frozen=True, kw_only=True)
class KernelPinRun:
    """The pinning of one kernel; ``running`` is the kernel that the node runs."""

    node: Node = field(default_factory=Node)
    running: str
    #: The check of the whole next boot, which includes the boot loader's choice.
    check_next_boot: Callable[[], NextBoot]
    now: Callable[[], datetime] = clock.now

    def execute(self, kernel: str) -> JobResult:
        """Pin a kernel, which must be the previous one. The outcome ``refused`` means that no new pin is left."""
        try:
            found = kernels.read(self.node, self.running)
            if refusal := found.refusal(self.running) or pin.obstacle(self.node):
                return _refused(refusal)
            newest = kernels.installed(self.node, self.running)[-1:] or [self.running]
        except OSError as error:
            return _refused(f"The kernels of the node cannot be read: {error}.")
        if kernel != found.to_pin:
            return _refused(f"The kernel to pin is now {found.to_pin} instead of {kernel}. Start the downgrade again.")
        if (checked := of_kernel(kernel, self.node.root, self.node.run)).end is not None:
            return _refused(f"The kernel {kernel} did not pass the check of the next boot. {checked.text}")
        if found.pin is not None:
            return self._keep(found.pin)
        return self._add(
            KernelPin(kernel=kernel, instead_of=newest[0], cause="downgrade", since=clock.stamp(self.now()))
        )

    def _keep(self, own: KernelPin) -> JobResult:
        """Set an existing pin again if the next boot is not in order, since an earlier job may have been cut off."""
        if self.check_next_boot().end is None:
            return _result(Outcome.NOTHING_TO_DO, f"The kernel {own.kernel} is already pinned.")
        if problem := self._set(own):
            return _result(Outcome.PARTIAL, f"The pin of {own.kernel} stays, but the next boot is not safe. {problem}")
        return _result(Outcome.OK, f"The kernel {own.kernel} is pinned.")

    def _add(self, new: KernelPin) -> JobResult:
        if not (problem := self._set(new)):
            return _result(Outcome.OK, f"The kernel {new.kernel} is pinned.")
        try:
            pin.remove(self.node)
        except (MachineError, OSError) as error:
            advice = f"Run '{UNPIN}' before the next reboot."
            return _result(Outcome.SCRIPT_FAILED, f"{problem} The pin could not be removed again: {error} {advice}")
        return _result(Outcome.REFUSED, f"{problem} The pin of {new.kernel} was removed again.")

    def _set(self, wanted: KernelPin) -> str:
        """Set a pin, and return what speaks against the next boot; empty if nothing does."""
        try:
            pin.set(self.node, wanted)
        except (MachineError, OSError) as error:
            return f"{str(error).removesuffix('.')}."
        checked = self.check_next_boot()
        return "" if checked.end is None else checked.text


def _refused(reason: str) -> JobResult:
    return _result(Outcome.REFUSED, f"{reason} Nothing was changed.")


def _result(outcome: Outcome, reason: str) -> JobResult:
    return JobResult(outcome=outcome.value, reason=reason)
