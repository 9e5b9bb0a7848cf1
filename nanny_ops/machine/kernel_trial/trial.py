"""Begin a trial boot before a reboot, or abandon it; :mod:`nanny_ops.machine.kernel_trial.verdict` ends it."""

import logging
from dataclasses import replace
from datetime import datetime

from nanny_ops.errors import KernelNotPinned, MachineError
from nanny_ops.machine.kernel_trial import conditions, grub, kernels, loader, menus, pin, record, state, timer, units
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.kernel_trial.state import TrialRecord
from nanny_ops.protocol.agents.kernels import UNPIN, pin_command
from nanny_ops.protocol.kernel_trial import (
    CONFIRM_SECONDS,
    RESET_SECONDS,
    START_DELAY_SECONDS,
    KernelPin,
    KernelTrialOutlook,
)
from nanny_ops.protocol.text import clock

log = logging.getLogger(__name__)
#: Seconds that a unit may take after its deadline, for a last comparison, the pin and the boot loader.
#: A pin is four calls, which must not be killed: a refresh overwrites the kernels on the ESPs in place.
FINISH_SECONDS = 4 * pin.TOOL_SECONDS + 10 * 60
PANIC = "proc/sys/kernel/panic"


def outlook(node: Node, refusal: str = "") -> KernelTrialOutlook:
    """Return whether a trial boot is possible; ``refusal`` is the objection of the node's policy, if any."""
    try:
        obstacle = refusal or _pin_obstacle(node) or conditions.obstacle(node)
    except OSError as error:
        obstacle = f"The kernel pin could not be read: {error}"
    return KernelTrialOutlook(obstacle=obstacle[: state.MAX_TEXT])


def begin(
    node: Node,
    job_id: str,
    *,
    refusal: str = "",
    confirm_seconds: int = CONFIRM_SECONDS,
    reset_seconds: int = RESET_SECONDS,
) -> TrialRecord | None:
    """Make the next boot a trial; return None if that boot starts the running kernel anyway.

    If no trial is possible, nothing is stored, and the returned record has the result ``not_possible``.
    """
    trial = TrialRecord(job_id=job_id, phase="arming", old_kernel="", new_kernel="", confirm_seconds=confirm_seconds)
    try:
        trial = replace(trial, old_kernel=running_kernel(node))
        trial = replace(trial, new_kernel=_next_kernel(node))
        if trial.new_kernel != trial.old_kernel:
            abandon(node)  # this may pin the running kernel
            trial = replace(trial, new_kernel=_next_kernel(node))
        if trial.new_kernel == trial.old_kernel:
            return None
        if obstacle := outlook(node, refusal).obstacle:
            return _not_possible(trial, obstacle)
        own = pin.own(node)
        trial = replace(
            trial,
            armed_in=boot_id(node),
            record=record.take(node),
            panic=(node.root / PANIC).read_text().strip(),
            failed_trials=own.failed_trials if own else 0,
        )
    except KernelNotPinned as error:
        return _not_possible(trial, error.message)
    except record.UNREADABLE as error:
        return _not_possible(trial, f"The state of the node could not be read: {error}")
    if trial.record.start_delay > START_DELAY_SECONDS:
        return _not_possible(trial, f"The start delays of the guests exceed {START_DELAY_SECONDS // 60} minutes.")
    return _arm(node, trial, reset_seconds)


def abandon(node: Node) -> bool:
    """End an unfinished trial without a result, and forget any trial; return whether one was unfinished.

    A failed trial ends only with its pin. Raises MachineError, OSError; the call can then be repeated.
    """
    is_unfinished = units.exist(node)  # they are written before the boot loader is changed, and removed last
    if is_unfinished:
        timer.stop(node)
        units.stop(node)
        trial = recall(node)
        if trial is not None and trial.lacks_pin:
            reject(node, trial, clock.now())
            is_unfinished = False
        disarm(node, trial)
        units.remove(node)
    state.remove(node)
    return is_unfinished


def recall(node: Node) -> TrialRecord | None:
    """Return the stored trial. If that is damaged and a newer kernel does not run, it has failed. Raises OSError."""
    try:
        return state.read(node)
    except MachineError as error:
        log.error("event=kernel_trial problem=%r", error.message)
        lost = TrialRecord(job_id="", phase="done", old_kernel=running_kernel(node), new_kernel=newest_kernel(node))
        return replace(lost, result=lost.ended("failed", error.message)) if lost.new_kernel != lost.old_kernel else None


def reject(node: Node, trial: TrialRecord, now: datetime) -> None:
    """Pin the old kernel after a failed trial, unless a pin of the admin is in effect; the trial may then be disarmed.

    Otherwise this raises KernelNotPinned. The trial's files must then stay, since they keep the old kernel the default.
    """
    try:
        if chosen := pin.of_admin(node):
            pin.verify(node, chosen)
        else:
            pin.set(node, _pin_after(node, trial, now))
    except (MachineError, OSError) as error:
        default = "It stays the default for now"
        try:
            loader.keep_old_kernel(node, trial.old_kernel)
        except (MachineError, OSError) as loader_error:
            log.error("event=kernel_trial problem=%r", str(loader_error))
            default = f"The next boot may start {trial.new_kernel}"
        first = "update-grub && " if menus.running_loader(node) is grub.Menu else ""
        raise KernelNotPinned(
            f"The old kernel could not be pinned. {default}; run '{first}{pin_command(trial.old_kernel)}'. "
            f"{str(error)[:200]}"
        ) from error


def disarm(node: Node, trial: TrialRecord | None) -> None:
    """Undo the trial's changes to the running kernel and to the boot loader. Raises MachineError, OSError."""
    if trial is not None and trial.tried_in == boot_id(node):
        (node.root / PANIC).write_text(f"{trial.panic}\n")
    loader.disarm(node)


def boot_seconds(trial: TrialRecord) -> int:
    """Return the time limit of a unit that finishes the trial, for one boot."""
    return trial.record.start_delay + trial.confirm_seconds + FINISH_SECONDS


def running_kernel(node: Node) -> str:
    """Return the version of the running kernel. Raises OSError."""
    return (node.root / "proc/sys/kernel/osrelease").read_text().strip()


def newest_kernel(node: Node) -> str:
    """Return the version of the newest installed kernel, or of the running kernel if /boot has none. Raises OSError."""
    running = running_kernel(node)
    return [running, *kernels.installed(node, running)][-1]


def boot_id(node: Node) -> str:
    """Return the ID of this boot. Raises OSError."""
    return (node.root / "proc/sys/kernel/random/boot_id").read_text().strip()


def _next_kernel(node: Node) -> str:
    """Return the kernel that the reboot is to start. Our own pin gives way to a kernel that may be tried."""
    own, newest = pin.own(node), newest_kernel(node)
    if own is not None and own.kernel == running_kernel(node) and own.allows_trial_of(newest):
        return newest
    return pin.pinned_kernel(node) or newest


def _pin_after(node: Node, trial: TrialRecord, now: datetime) -> KernelPin:
    return KernelPin(
        kernel=trial.old_kernel,
        instead_of=newest_kernel(node),
        cause="trial",
        since=clock.stamp(now),
        failed_trials=trial.failed_trials + 1,
        no_verdict=not trial.missing,
    )


def _pin_obstacle(node: Node) -> str:
    own = pin.own(node)
    if own is not None and own.kernel != running_kernel(node):
        return f"The next boot starts the kernel {own.kernel}, which nanny-ops has pinned."
    if own is not None and own.is_final:
        cause = "a trial boot that reached no result" if own.no_verdict else f"{own.failed_trials} failed trial boots"
        return (
            f"nanny-ops has pinned the kernel {own.kernel} after {cause}. "
            f"To try a newer kernel, run '{UNPIN}' on the node."
        )
    return ""


def _arm(node: Node, trial: TrialRecord, reset_seconds: int) -> TrialRecord:
    """Write the state and the units before the boot loader's files, so that any later boot can undo those."""
    try:
        state.write(node, trial)
        units.install(node, boot_seconds(trial))
        loader.arm(node, trial.old_kernel, trial.new_kernel, reset_seconds)
        return state.write(node, trial, phase="armed")
    except (MachineError, OSError) as error:
        problem = str(error) if isinstance(error, MachineError) else f"The trial boot could not be set up. {error}"
    try:
        abandon(node)
    except (MachineError, OSError) as error:  # the units remain, and find out what the next boot has started
        log.error("event=kernel_trial problem=%r reason=%r", problem, str(error))
        return trial
    return _not_possible(trial, problem)


def _not_possible(trial: TrialRecord, reason: str) -> TrialRecord:
    return replace(trial, phase="done", result=trial.ended("not_possible", reason))
