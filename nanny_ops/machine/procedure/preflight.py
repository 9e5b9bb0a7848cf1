"""Check a target before anything is changed: its node, state and locks, and the quorum of its cluster."""

from pathlib import Path
from typing import Any, Literal

from nanny_ops.errors import ProxmoxError, ProxmoxForbidden
from nanny_ops.machine.procedure.job_context import JobContext, Skip
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import power, quorum
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.protocol.operation import Outcome

#: Seconds to wait for a busy guest.
BUSY = 300.0


def check(context: JobContext) -> str:
    """Check that the guest can be patched, and record its state. Raises StepFailed, ProxmoxError; Skip for a host."""
    if context.job.vmid is None:
        return _host(context)
    if context.pve is None:
        return _without_api(context)
    row = context.pve.row()
    if row.get("template"):
        raise StepFailed(Outcome.TARGET_STOPPED, f"Guest {context.job.vmid} is a template, which cannot be patched.")
    status = power.current(context.pve.api, context.pve.find())
    state: Literal["running", "stopped"] = "running" if status.get("status") == "running" else "stopped"
    context.journal.note(state_before=state, node=context.pve.node)
    if state == "stopped" and not context.plan.start_stopped:
        raise StepFailed(
            Outcome.TARGET_STOPPED,
            f"Guest {context.job.vmid} is stopped. Start it, or order with --start-stopped (start_stopped).",
        )
    if not context.job.dry_run or state == "stopped":
        _await_free(context, context.pve)
        check_quorum(context.pve.api, context.pmxcfs)
    return f"The guest is {state} on node {context.pve.node}."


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


def check_quorum(api: Api, root: Path = quorum.PMXCFS) -> bool:
    """Raise StepFailed if the cluster has no quorum; return False if the token has no permission to check that."""
    try:
        quorate = quorum.is_quorate(api, root)
    except ProxmoxForbidden:
        return False
    if not quorate:
        message = (
            "The cluster has no quorum, so guests cannot be started, configured or rolled back; nothing was changed."
        )
        raise StepFailed(Outcome.BLOCKED, message, says_unchanged=True)
    return True


def why_no_snapshot(pve: PveGuest) -> str:
    """Return a sentence that names the bind mounts that prevent snapshots of a container."""
    try:
        conf: dict[str, Any] = pve.api.get(f"{pve.find().path}/config")
    except ProxmoxError:
        return ""
    bound = [key for key, value in sorted(conf.items()) if key.startswith("mp") and str(value).startswith("/")]
    return f" Bind mounts prevent it: {', '.join(bound)}." if bound else ""
