"""What every uninstaller of the agent runs first: ``python -m nanny_ops.machine.kernel_trial.uninstall``.

A trial is disarmed, because nothing would confirm it afterwards. A pin stays, because it keeps a harmful kernel from
booting; the output names the command that removes it.
"""

import sys

from nanny_ops.errors import MachineError
from nanny_ops.machine.kernel_trial import pin, state, trial, units
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.proxmox.task import PACE, Pace
from nanny_ops.protocol.agents.kernels import UNPIN

#: The exit code if a trial may still be armed; the uninstallers stop only at this code. Python itself exits with 1.
STILL_ARMED = 3
#: Seconds to wait for a trial that is changing the pin.
PIN_WAIT = 600
DISARMED = (
    "The trial boot of the new kernel was disarmed before it had a result. "
    "The next boot starts the newest kernel without a trial, unless a kernel is pinned."
)


def has_trial(node: Node) -> bool:
    """Return whether a trial is armed or running."""
    return units.exist(node)


def disarm(node: Node, pace: Pace = PACE) -> bool:
    """Disarm a trial and stop its timer; return whether there was a trial. Raises MachineError and OSError."""
    until = pace.tick() + PIN_WAIT
    while _is_changing_pin(node):
        if pace.tick() >= until:
            raise MachineError(f"The trial is still changing the kernel pin. See 'journalctl -t {units.LOG_NAME}'.")
        pace.sleep(1)
    return trial.abandon(node)


def _is_changing_pin(node: Node) -> bool:
    """Return whether a unit may be in 'proxmox-boot-tool refresh', which must not be stopped: it overwrites kernels."""
    try:
        found = state.read(node)
    except MachineError:  # a damaged state file must not prevent disarming
        return False
    return found is not None and found.phase == "decided" and bool(units.running(node))


def describe_pin(node: Node) -> str:
    """Return which kernel nanny-ops has pinned, and how to remove the pin; empty if there is no such pin."""
    try:
        own = pin.own(node)
    except OSError as error:
        return f"It is unknown whether nanny-ops has pinned a kernel ({error.strerror}). See '{pin.TOOL} kernel list'."
    if own is None:
        return ""
    cause = "after a failed trial boot of" if own.cause == "trial" else "in a downgrade from"
    return (
        f"The kernel {own.kernel} stays pinned, so the node boots no newer kernel. "
        f"nanny-ops pinned it {cause} {own.instead_of}. To remove the pin, run:\n  {UNPIN}"
    )


def main(node: Node) -> int:
    """Disarm a trial, name our pin, and return the exit code."""
    try:
        lines = [DISARMED if disarm(node) else "", describe_pin(node)]
    except (MachineError, OSError) as error:
        sys.stderr.write(
            f"The trial boot of the new kernel could not be disarmed: {error}\n"
            "Remove the cause, and then uninstall the agent again.\n"
        )
        return STILL_ARMED
    sys.stdout.writelines(f"{line}\n" for line in lines if line)
    return 0


if __name__ == "__main__":
    sys.exit(main(Node()))
