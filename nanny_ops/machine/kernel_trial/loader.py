"""Arm and disarm the trial boot in the boot loader of a node.

The order of the writes makes a power cut harmless. Arming first makes the old kernel the default, and selects the trial
last. Disarming first cancels the trial, and removes a file only when nothing selects it any more. Neither of them
writes to a kernel, an initramfs, a pin, or a file of the boot loader's own configuration.
"""

from collections.abc import Sequence
from contextlib import ExitStack, suppress

from nanny_ops.errors import MachineError
from nanny_ops.machine.kernel_trial import boot_files, conditions, esp, grub, menus, systemd_boot, timer
from nanny_ops.machine.kernel_trial.esp import Esp
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.protocol.kernel_trial import RESET_SECONDS

#: The word on the kernel command line of a trial boot.
MARKER = timer.MARKER


def arm(node: Node, old: str, new: str, reset_seconds: int = RESET_SECONDS) -> None:
    """Let the boot loader start the kernel ``new`` once, and the kernel ``old`` after that.

    Raises MachineError with the reason if no trial is possible; what was written is then removed again.
    """
    if reason := conditions.obstacle(node, (old, new)):
        raise MachineError(reason)
    try:
        with esp.open_all(node, writable=True) as partitions:
            _cancel(node, partitions)
            found = menus.find(node, partitions)
            if grub_menus := [menu for menu in found if isinstance(menu, grub.Menu)]:
                grub.arm(grub_menus, partitions[0], old, new, reset_seconds)
            else:
                others = [menu for menu in found if isinstance(menu, systemd_boot.Menu)]
                systemd_boot.arm(node, others, old, new, reset_seconds)
    except (MachineError, OSError) as error:
        with suppress(MachineError, OSError):
            disarm(node)
        raise MachineError(f"The trial boot could not be set up. {error}") from error


def is_trial_boot(node: Node) -> bool:
    """Return whether the running kernel was started by the trial entry."""
    return MARKER in node.read("proc/cmdline").split()


def was_started(node: Node) -> bool:
    """Return whether the boot loader has chosen the trial entry since arming. Raises MachineError and OSError."""
    with ExitStack() as stack:
        partitions, failure = _open_available(stack, node, writable=False)
        if any(grub.was_started(partition) or systemd_boot.was_started(node, partition) for partition in partitions):
            return True
    if failure:
        raise failure
    return False


def disarm(node: Node) -> None:
    """Remove everything that arming has written, also after an interruption, and nothing else.

    Raises MachineError and OSError. An ESP that cannot be mounted is reported after the other ESPs are disarmed.
    """
    with ExitStack() as stack:
        partitions, failure = _open_available(stack, node, writable=True)
        _cancel(node, partitions)
        systemd_boot.release_default(node)
        grub.clean(node.root / "boot")
        for partition in partitions:
            grub.clean(partition.path)
            systemd_boot.clean(partition)
            boot_files.remove(partition.path / timer.FILE)
            boot_files.remove_empty_folder(partition.path / esp.FOLDER)
    if failure:
        raise failure


def keep_old_kernel(node: Node, old: str) -> None:
    """Cancel the trial, and leave the kernel ``old`` the default until :func:`disarm`. Raises as that does."""
    with ExitStack() as stack:
        partitions, failure = _open_available(stack, node, writable=True)
        _cancel(node, partitions)
        for menu in menus.find(node, partitions):
            if isinstance(menu, grub.Menu):  # a refresh may have changed the IDs of the entries since arming
                grub.keep_default(menu, old)
    if failure:
        raise failure


def _cancel(node: Node, partitions: Sequence[Esp]) -> None:
    for partition in partitions:
        grub.cancel(partition)
        systemd_boot.forget(partition)
    systemd_boot.cancel(node)


def _open_available(stack: ExitStack, node: Node, *, writable: bool) -> tuple[list[Esp], MachineError | None]:
    """Return the ESPs that can be opened, and the error of one that cannot."""
    partitions: list[Esp] = []
    failure: MachineError | None = None
    try:
        uuids = esp.find(node)
    except MachineError as error:
        return [], error
    for uuid in uuids:
        try:
            partitions.append(stack.enter_context(esp.open_one(node, uuid, writable=writable)))
        except MachineError as error:
            failure = error
    return partitions, failure
