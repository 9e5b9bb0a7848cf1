"""Ask Proxmox VE afresh whether a guest is still within this node's reach.

A guest that is migrated, or stopped for its backup, fails each step that runs in it. Such a failure says nothing about
the guest, so a job asks here before it names its end.
"""

from contextlib import suppress
from dataclasses import dataclass, replace

from nanny_ops.errors import ProxmoxError, ProxmoxGone
from nanny_ops.machine.procedure.health import result
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import ha, power
from nanny_ops.protocol.logic.progress import WATCH
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch_report import Watch

#: The states in which HA moves a guest. It stops a container for that before the migration takes its lock.
_HA_MOVES = ("migrate", "relocate")


@dataclass(frozen=True, kw_only=True)
class Sight:
    """What Proxmox VE says of a guest now. Each text is a sentence, and empty unless it applies."""

    #: It is on another node, or on its way there.
    moved: str = ""
    #: The API does not tell.
    no_answer: str = ""
    #: A lock or a task keeps it busy.
    busy: str = ""
    is_stopped: bool = False


def look(pve: PveGuest | None) -> Sight:
    """Read the state of a guest. Nothing applies to a host, to a job without the API, and to a deleted guest."""
    if pve is None:
        return Sight()
    try:
        guest = pve.find()
        status = power.current(pve.api, guest)
        busy = power.busy(pve.api, guest)
    except StepFailed as error:
        return Sight(moved=f"Guest {pve.vmid} has moved to another node.") if error.end is StepEnd.MOVED else Sight()
    except ProxmoxGone:  # the list of the cluster's resources lags behind
        return Sight(moved=f"Guest {pve.vmid} has left this node.")
    except ProxmoxError as error:
        return Sight(no_answer=f"Proxmox VE does not answer: {error.message}")
    if status.get("lock") == "migrate" or ha.state(status) in _HA_MOVES:
        return Sight(moved=f"Guest {pve.vmid} is being migrated.")
    sentence = f"Guest {pve.vmid} is busy: {busy}." if busy else ""
    return Sight(busy=sentence, is_stopped=status.get("status") == "stopped")


def lock_of(pve: PveGuest | None) -> str:
    """Return the name of a guest's lock; empty if it has none, or if Proxmox VE does not tell."""
    with suppress(StepFailed, ProxmoxError):
        return str(pve.status().get("lock") or "") if pve else ""
    return ""


def why_lost(context: JobContext) -> str:
    """Return why a check that has not passed proves nothing about the guest; empty if its result stands."""
    sight = look(context.pve)
    if sight.moved:
        return sight.moved
    was_unread = _has_unread_probe(context)
    # Programs run in a container without the API, but not in a virtual machine.
    if sight.no_answer and (was_unread or context.job.guest == "qemu"):
        return sight.no_answer
    # A backup stops or freezes a guest only in some modes. A failure in a guest that answers is the guest's own.
    if sight.busy and (was_unread or sight.is_stopped):
        return sight.busy
    return ""


def _has_unread_probe(context: JobContext) -> bool:
    """Return whether a probe could not run after the change."""
    watch = result.watch(context)
    if watch is not None and watch.result == "unknown":
        return True
    return any(probe.stage == "after" and probe.healthy is None for probe in context.probes)


def void_check(context: JobContext, why: str) -> None:
    """Record that the guest was lost from sight, and replace all that the check has held against it by "unknown"."""
    context.remember(out_of_sight=why, changes_after=None, profile_after=[], evidence=[], suspects=[])
    if result.watch(context) is not None:
        context.remember(watch_after=Watch(result="unknown", reason=why))
    for number, probe in enumerate(context.probes):
        if probe.stage == "after":
            context.probes[number] = replace(probe, healthy=None, reason=why)
    for name in (WATCH, "probe"):
        step = context.journal.ended(name)
        if step is None:
            continue
        try:
            context.journal.end(replace(step, outcome="unknown", reason=why))
        except OSError as error:  # the end of the job matters more than the list of its steps
            context.log(error)
