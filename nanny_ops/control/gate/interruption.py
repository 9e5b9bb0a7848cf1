"""Whether the admin allows an order to interrupt its guests now: the pause, and the windows of guests.

Both stop every way of starting a change, so they have no row in the table of ``rules``. Neither stops a scan, or the
repair of a guest that a patch has broken. A rollout and a maintenance ask for their own steps.
"""

from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import condition
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.pause import switch
from nanny_ops.control.windows import guest_windows
from nanny_ops.control.windows.guest_windows import Allowance, GuestWindows
from nanny_ops.errors import Conflict
from nanny_ops.protocol.operation import Outcome, Status

#: One wording for all clients: forms, commands and the API all call the option "emergency".
HOW_TO_OVERRIDE = "To go ahead now, give a reason with the emergency option."


def allowances(fleet: Availability, machine: Candidate, step: str) -> list[Allowance]:
    """Return the windows of the guests that a step interrupts; the reboot of a node interrupts all that run on it."""
    windows = fleet.windows
    return windows.among(one.guest for one in fleet.affected(machine, step)) if windows else []


def require_allowed(tx: Tx, order: StoredOrder, now: datetime) -> None:
    """Raise Conflict, with ``forbidden_by`` in its details, if an order may not begin now."""
    is_own = order.parent_id is None or patch_downgrade.is_step(order)
    if not is_own or order.spec.mode == "dry-run" or order.spec.is_urgent:
        return
    paused = switch.reason_against(tx, order.team_id, now)
    # A removal of snapshots leaves its guest running, so the guest's windows do not apply.
    if not paused and (order.kind == "prune" or not GuestWindows.of_team(tx, order.team_id)):
        return
    fleet = Availability(tx, order.team_id, (), now)
    machine = fleet.target_of(order)
    undoes = order.kind == "rollback" or patch_downgrade.is_requested(order)
    if undoes and _must_undo(tx, machine.place if machine else None, order.spec.emergency):
        return
    if paused:
        raise _overridable(paused, "pause") if undoes else Conflict(paused, forbidden_by="pause", may_override=False)
    if machine is None or order.spec.emergency:
        return
    if reason := guest_windows.why_closed(allowances(fleet, machine, order.kind), now):
        raise _overridable(reason, "window")


def require_undo_unpaused(tx: Tx, team_id: str, place: TargetId, emergency: str, now: datetime) -> None:
    """Raise Conflict as :func:`require_allowed` does, for a downgrade that interrupts nothing, such as a kernel pin."""
    if (paused := switch.reason_against(tx, team_id, now)) and not _must_undo(tx, place, emergency):
        raise _overridable(paused, "pause")


def _must_undo(tx: Tx, place: TargetId | None, emergency: str) -> bool:
    return bool(emergency.strip()) or (place is not None and condition.at(tx, place).needs_attention)


def _overridable(reason: str, forbidden_by: str) -> Conflict:
    return Conflict(f"{reason} {HOW_TO_OVERRIDE}", forbidden_by=forbidden_by, may_override=True)


def withdraw(tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder | None:
    """Cancel an order that is about to begin if that is not allowed any more; else return None."""
    try:
        require_allowed(tx, order, now)
    except Conflict as error:
        return lifecycle.move(tx, order, Status.CANCELLED, now, outcome=Outcome.CANCELLED.value, reason=error.message)
    return None
