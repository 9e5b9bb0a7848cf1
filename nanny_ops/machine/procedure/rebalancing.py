"""Keep the HA manager from moving a guest in the middle of its patch.

With the cluster's option ``ha-auto-rebalance`` it may choose any running guest, and it shuts a container down to move
it, which would cut dpkg off. Later versions of pve-ha-manager have the flag ``auto-rebalance`` for each resource, which
is set by default. Only that flag is touched: the cluster's option is shared with the jobs of other nodes.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from nanny_ops.errors import ProxmoxError, ProxmoxForbidden
from nanny_ops.machine.drain import ha_manager, ha_status
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.proxmox import ha
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.task import Api

OPTION, FLAG = "ha-auto-rebalance", "auto-rebalance"
#: Attempts to set the flag again, and seconds between them.
TRIES, PAUSE = 4, 15.0
MAY_MOVE = f"HA may move the guest in the middle of a patch, since the cluster has {OPTION}"


def pause(context: JobContext) -> None:
    """Clear the guest's flag for the time of the job; where that is impossible, the report and a dry run warn.

    Raises OSError. It never ends the job, since a move is rare and the updates are due.
    """
    if context.pve is None or context.is_clone:
        return
    guest = Guest(context.pve.node, context.job.guest, context.pve.vmid)
    try:
        resource = _movable_resource(context.pve, guest)
    except ProxmoxError as error:
        context.log(error)
        return
    if resource is None:
        return
    if FLAG not in resource:
        context.notes.append(f"{MAY_MOVE}. Update pve-ha-manager: this version cannot exempt a single guest.")
    elif resource[FLAG] and not context.job.dry_run:
        context.journal.note(rebalancing_paused=True)  # first, so that the next supervisor sets it again after a crash
        try:
            _change(context.pve.api, context.root, guest, {FLAG: 0})
        except ProxmoxError as error:
            context.notes.append(f"{MAY_MOVE}, and the guest could not be exempted: {error.message}")


def resume(context: JobContext) -> None:
    """Set the flag again if this job has cleared it; if that fails, the report has the command."""
    if context.job.vmid is None or not context.journal.facts.rebalancing_paused:
        return
    guest = Guest(context.journal.facts.node, context.job.guest, context.job.vmid)
    problem = context.no_pve if context.pve is None else _restore(context.pve, context.root, guest)
    if problem:
        command = f"ha-manager set {guest.sid} --{FLAG} 1"
        context.notes.append(f"The guest is still exempt from HA's rebalancing; run '{command}'. {problem}")
    else:
        context.remember(rebalancing_paused=False)


@contextmanager
def resumed_after_crash(context: JobContext) -> Iterator[None]:
    """Set the flag again if the job crashes, as on a full disk of the node; no other supervisor follows a crash."""
    try:
        yield
    except Exception:
        resume(context)
        raise


def _movable_resource(pve: PveGuest, guest: Guest) -> dict[str, Any] | None:
    """Return the guest's row of the HA status, None unless HA manages it in a cluster that rebalances."""
    if not ha.manages(pve.api.get(f"{guest.path}/status/current")):
        return None
    if OPTION not in ha_manager.rebalancing(pve.api):
        return None
    resource = ha_status.read(pve.api).resources.get(guest.vmid)
    return None if resource is None else dict(resource)


def _restore(pve: PveGuest, root: Api, guest: Guest) -> str:
    """Give the flag its default, as Proxmox VE's own dialog does; return the last error, or nothing."""
    problem = ""
    for attempt in range(TRIES):
        if attempt:
            pve.pace.sleep(PAUSE)
        try:
            _change(pve.api, root, guest, {"delete": FLAG})
        except ProxmoxError as error:
            problem = error.message
        else:
            return ""
    return problem


def _change(api: Api, root: Api, guest: Guest, settings: dict[str, Any]) -> None:
    path = f"cluster/ha/resources/{guest.sid}"
    try:
        api.put(path, **settings)
    except ProxmoxForbidden:  # it takes Sys.Console, which the tokens of jobs do not have
        root.put(path, **settings)
