"""Check a target before anything is changed: its node, state, locks and storages, the quorum, and the way back."""

from pathlib import Path
from typing import Any, Literal

from nanny_ops.errors import GuestAgentFrozen, ProxmoxError, ProxmoxForbidden, ProxmoxGone, ProxmoxUnauthorized
from nanny_ops.machine.procedure import start_check, storage_room
from nanny_ops.machine.procedure.job_context import JobContext, Skip
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed, to_step_failed
from nanny_ops.machine.proxmox import ha, pending, power, quorum, start_history
from nanny_ops.machine.proxmox.pmxcfs import PMXCFS
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.machine.targets import agent_restriction
from nanny_ops.machine.targets.vm_exec import VmExec
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.pve.protection import HA_STANDSTILL
from nanny_ops.protocol.pve.volume import bind_keys

#: Seconds to wait for a busy guest.
BUSY = 300.0
#: Seconds for which a failed start speaks against the patch before it.
RECENT_STARTS = 2 * 3600


def check(context: JobContext) -> str:
    """Check that the guest can be patched, and record its state. Raises StepFailed, ProxmoxError; Skip for a host."""
    if context.job.vmid is None:
        return _host(context)
    if context.pve is None:
        return _without_api(context)
    try:
        return _guest(context, context.pve)
    except (ProxmoxForbidden, ProxmoxUnauthorized):  # no waiting mends a token
        raise
    except ProxmoxError as error:
        end = StepEnd.MOVED if isinstance(error, ProxmoxGone) else StepEnd.NODE_NOT_READY
        raise StepFailed(to_step_failed(error).problem.outcome, error.message, end=end) from error


def _guest(context: JobContext, pve: PveGuest) -> str:
    if pve.row().get("template"):
        raise StepFailed(Outcome.TARGET_STOPPED, f"Guest {pve.vmid} is a template, which cannot be patched.")
    state = _note_state(context, pve)
    will_start = state == "stopped" and context.plan.start_stopped
    if will_start or not context.job.dry_run:
        _await_free(context, pve)
        if not context.job.dry_run:
            _await_ha(context, pve)
        state = _note_state(context, pve)  # a backup in the mode 'stop' has started the guest again by now
    if state == "stopped" and not context.plan.start_stopped:
        if context.plan.verifies and context.job.dry_run:
            _check_last_start(context, pve)
        raise StepFailed(
            Outcome.TARGET_STOPPED,
            f"Guest {pve.vmid} is stopped. Start the guest, or use --start-stopped (start_stopped).",
            end=StepEnd.NOT_RUNNING,
        )
    if will_start or not context.job.dry_run:
        check_quorum(pve.api, context.pmxcfs)
    if not context.job.dry_run:
        if state == "running":
            check_guest_agent(context, pve)
        storage_room.check(context, pve)
        if changes := pending.read(pve.api, pve.find()):
            context.remember(pending_changes=changes)
    return f"The guest is {state} on node {pve.node}."


def _check_last_start(context: JobContext, pve: PveGuest) -> None:
    """Raise StepFailed if a guest that ran during its patch is only stopped because its next start has failed."""
    history = start_history.read(pve.api, pve.find(), int(context.now().timestamp() - RECENT_STARTS))
    if history.failure and not history.blames_node and not history.was_stopped_again:
        reason = f"Guest {pve.vmid} ran before its patch, and Proxmox VE cannot start it: {history.failure}."
        raise StepFailed(Outcome.TARGET_STOPPED, reason, says_unchanged=True, end=StepEnd.DID_NOT_START)


def check_guest_agent(context: JobContext, pve: PveGuest) -> None:
    """Raise StepFailed for a running VM whose guest agent may not patch it. Raises GuestAgentFrozen."""
    if context.job.guest != "qemu":
        return
    try:
        problem = agent_restriction.find(VmExec(pve.api, pve.vmid, context.pace))
    except GuestAgentFrozen:
        raise
    except ProxmoxError:  # the copy of the script waits for a silent agent, and names any other fault
        return
    if problem:
        raise StepFailed(problem.outcome, problem.reason, says_unchanged=True, end=problem.end)


def _note_state(context: JobContext, pve: PveGuest) -> Literal["running", "stopped"]:
    state: Literal["running", "stopped"] = "running" if pve.status().get("status") == "running" else "stopped"
    if state != context.journal.facts.state_before:
        context.journal.note(state_before=state, node=pve.node)
    return state


def _await_ha(context: JobContext, pve: PveGuest) -> None:
    """Wait until HA would stop and start the guest for a rollback, if the order may need one. Raises StepFailed."""
    if context.plan.rollback != "auto" or context.plan.served_storages:
        return
    status = pve.status()
    if not ha.manages(status) or not storage_room.will_get_snapshot(context, pve):
        return
    until = context.pace.tick() + ha.ROUNDS
    while obstacle := start_check.ha_obstacle(pve.api, context.root, pve.find(), status):
        if ha.state(status) in HA_STANDSTILL or context.pace.tick() >= until:
            raise StepFailed(
                Outcome.BLOCKED,
                f"Guest {pve.vmid} could not be rolled back. {obstacle} Nothing was changed.",
                says_unchanged=True,
                end=StepEnd.NODE_NOT_READY,
            )
        context.wait(5)
        status = pve.status()


def _without_api(context: JobContext) -> str:
    wants = context.plan.start_stopped or context.plan.protect != "none"
    if wants:
        context.notes.append(f"Proxmox VE could not be queried about guest {context.job.vmid}: {context.no_pve}")
    raise Skip(f"Proxmox VE cannot be queried: {context.no_pve}")


def _await_free(context: JobContext, pve: PveGuest) -> None:
    """Wait up to :data:`BUSY` seconds until no backup, migration or snapshot of the guest runs. Raises StepFailed."""
    until = context.pace.tick() + BUSY
    while reason := power.busy(pve.api, guest := pve.find()):
        if context.pace.tick() >= until:
            raise StepFailed(
                Outcome.BLOCKED,
                f"The {guest} is still busy after {BUSY:.0f} s: {reason}. Nothing was changed.",
                says_unchanged=True,
                end=StepEnd.LOCKED,
            )
        context.wait(5)


def _host(context: JobContext) -> str:
    """Check that a node's cluster has quorum; without it the configuration is read-only. Raises StepFailed, Skip."""
    if context.job.dry_run or context.node_api is None:
        raise Skip("The host needs no check.")
    try:
        is_checked = check_quorum(context.node_api, context.pmxcfs)
    except ProxmoxError as error:  # an upgrade may be what repairs the API
        context.notes.append(f"The quorum of the cluster is unknown: {error.message}")
        raise Skip("Proxmox VE does not respond; the host is patched all the same.") from error
    if not is_checked:
        raise Skip("The quorum is unknown, since the token may not read it; the host is patched all the same.")
    return "The cluster has quorum, or the host is in none."


def check_quorum(api: Api, root: Path = PMXCFS) -> bool:
    """Raise StepFailed if the cluster has no quorum; return False if the token has no permission to check that."""
    try:
        quorate = quorum.is_quorate(api, root)
    except ProxmoxForbidden:
        return False
    if not quorate:
        message = (
            "The cluster has no quorum, so guests cannot be started, configured or rolled back; nothing was changed."
        )
        raise StepFailed(Outcome.BLOCKED, message, says_unchanged=True, end=StepEnd.NODE_NOT_READY)
    return True


def why_no_snapshot(pve: PveGuest) -> str:
    """Return a sentence that names the bind mounts that prevent snapshots of a container."""
    try:
        conf: dict[str, Any] = pve.api.get(f"{pve.find().path}/config")
    except ProxmoxError:
        return ""
    bound = bind_keys(conf)
    return f" Bind mounts prevent it: {', '.join(bound)}." if bound else ""
