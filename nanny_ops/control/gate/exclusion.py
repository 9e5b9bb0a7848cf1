"""Exclude a guest from all patches and include it again, and what an exclusion does to the guest's orders."""

from dataclasses import asdict, replace
from datetime import datetime

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.guests.stored_exclusion import StoredExclusion
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.lease_store import NOT_STARTED
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.support import unknown_id
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.action import Advice
from nanny_ops.protocol.exclusion import ExclusionRequest
from nanny_ops.protocol.operation import Outcome, Status
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.text.clock import parse_stamp, stamp


def exclude(tx: Tx, person: Person, guest_id: str, request: ExclusionRequest, now: datetime) -> Guest:
    """Exclude a guest, in place of an earlier exclusion. Raises NotFound, Forbidden, Conflict, ValidationFailed."""
    guest = _to_change(tx, person, guest_id)
    if guest.gone_at is not None:
        raise Conflict(f"Guest {guest.vmid} ({guest.name}) no longer exists.")
    reason = " ".join(request.reason.split())
    if not reason.isprintable():
        raise ValidationFailed("reason: must not contain control characters.", field="reason")
    stored = StoredExclusion(
        reason=reason,
        expires_at=_end(request.expires_at, now),
        created_by=person.id,
        created_at=stamp(now),
    )
    inventory_store.mark_guests(tx, [guest.id], exclusion=asdict(stored))
    detail = {"name": guest.name, "vmid": guest.vmid, "reason": reason, "expires_at": stored.expires_at or ""}
    audit.note(tx, "guest.exclude", guest.id, now, guest.team_id, **detail)
    guest = replace(guest, exclusion=asdict(stored))
    for order in open_patches(tx, guest):
        if order.status in NOT_STARTED:
            _withdraw_from(tx, order, guest, now)
    return guest


def include(tx: Tx, person: Person, guest_id: str, now: datetime) -> Guest:
    """End the stored exclusion of a guest, if it has one; its tag still counts. Raises NotFound, Forbidden."""
    guest = _to_change(tx, person, guest_id)
    if guest.exclusion is not None:
        inventory_store.mark_guests(tx, [guest.id], exclusion=None)
        audit.note(tx, "guest.include", guest.id, now, guest.team_id, name=guest.name, vmid=guest.vmid)
    return replace(guest, exclusion=None)


def applies_to(terms: PatchTerms | PatchSpec) -> bool:
    """Return whether an exclusion stops a patch with these terms."""
    return terms.mode == "apply" and not terms.ignore_exclusion


def reason_against(guest: Guest | GuestSummary | None, terms: PatchTerms | PatchSpec, now: datetime) -> str:
    """Return why its exclusion keeps a patch from a guest; empty if it does not."""
    found = left_alone.exclusion_of(guest, now) if applies_to(terms) else None
    return f"It {found.describe()}." if found else ""


def refuse(guest: Guest | None, now: datetime) -> None:
    """Raise Conflict, with ``kept_by`` in its details, if a guest is excluded."""
    if guest is not None and (found := left_alone.exclusion_of(guest, now)):
        raise Conflict(Advice.of(f"{guest.name} {found.describe()}. ", found.how_to_end(guest.vmid)), kept_by="admin")


def withdraw(tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder | None:
    """Cancel a patch that is about to begin if its guest has been excluded since it was placed; else return None."""
    agent = agent_store.find(tx, order.agent_id) if order.vmid else None
    if agent is None or order.vmid is None:
        return None
    guest = proxmox_store.known_guest(tx, agent.cluster_pk or agent.id, order.vmid)
    return None if guest is None else _withdraw_from(tx, order, guest, now)


def open_patches(tx: Tx, guest: Guest) -> list[StoredOrder]:
    """Return the patches of a guest that install updates and have not ended."""
    found = [order for order in order_store.open_of_kind(tx, guest.team_id, "patch") if order.vmid == guest.vmid]
    agents = agent_store.get_many(tx, {order.agent_id for order in found})
    own = {agent.id for agent in agents.values() if (agent.cluster_pk or agent.id) == guest.scope}
    return [order for order in found if order.agent_id in own and order.spec.mode == "apply"]


def _withdraw_from(tx: Tx, order: StoredOrder, guest: Guest, now: datetime) -> StoredOrder | None:
    reason = reason_against(guest, order.request_as(PatchSpec), now)
    if not reason:
        return None
    return lifecycle.move(tx, order, Status.CANCELLED, now, outcome=Outcome.CANCELLED.value, reason=reason)


def _to_change(tx: Tx, person: Person, guest_id: str) -> Guest:
    proxmox_store.lock(tx)  # a report writes the guest's whole row
    guest = proxmox_store.guest(tx, guest_id, person.teams)
    if guest is None:
        raise unknown_id.not_found("guest", guest_id)
    person.require(guest.team_id, "operator", "patch")
    return guest


def _end(text: str, now: datetime) -> str | None:
    if not text:
        return None
    try:
        end = parse_stamp(text)
    except ValidationFailed:
        raise ValidationFailed(
            f"expires_at: {text!r} is not a date; write it as 2027-01-07.", field="expires_at"
        ) from None
    if end <= now:
        raise ValidationFailed(f"expires_at: {text} is in the past; give a later date, or omit it.", field="expires_at")
    return stamp(end)
