"""What the admin is told about a kernel pin that nanny-ops has set on a node."""

from nanny_ops.protocol.action import Action, OfferedAction
from nanny_ops.protocol.agents.kernels import UNPIN
from nanny_ops.protocol.kernel_trial import KernelPin
from nanny_ops.protocol.text.clock import parse_reported

REMOVAL = f"run '{UNPIN}' on the node, and reboot the node"


def boot_action(hostname: str, *, is_standalone: bool) -> OfferedAction:
    """Return the maintenance that boots the pinned kernel.

    It reboots always: with ``if-required``, a maintenance refuses a kernel that the last reboot should have started.
    """
    guests = "--allow-downtime" if is_standalone else "--restart-containers"
    return Action.BOOT_PINNED_KERNEL(hostname, guests)


def describe(pin: KernelPin, hostname: str, running: str, *, is_standalone: bool) -> str:
    """Return sentences on when and why a pin was set, how to boot its kernel if another runs, and how to remove it."""
    since = parse_reported(pin.since)
    when = f" on {since:%Y-%m-%d}" if since else ""
    why = f"the trial boot of {pin.instead_of} failed" if pin.cause == "trial" else "a downgrade was requested"
    sentences = [f"nanny-ops pinned the kernel {pin.kernel}{when}, because {why}."]
    if running != pin.kernel:
        command = boot_action(hostname, is_standalone=is_standalone)
        sentences.append(f"The node runs the kernel {running}. To boot the pinned kernel, run {command.quoted}.")
    return " ".join([*sentences, f"The pin keeps newer kernels and their fixes out. To remove it, {REMOVAL}."])
