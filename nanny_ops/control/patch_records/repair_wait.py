"""An upgrade that waits for a repair: what its agent reports with its lease, and what a person decides.

The node keeps the time, and learns of a decision from the answer to its next renewal.
"""

from dataclasses import asdict, replace
from datetime import datetime, timedelta

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import leases, lifecycle, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec, UpgradeSpec
from nanny_ops.errors import Conflict
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.repair_wait import Action, RepairDecision, RepairWait
from nanny_ops.protocol.text.clock import parse_stamp, stamp


def repair_wait_of(order: StoredOrder) -> RepairWait | None:
    """Return the wait of an order, if a person can still end it."""
    if order.status != Status.RUNNING:
        return None
    return order.request_as(UpgradeSpec).repair_wait


def waiting_upgrades(tx: Tx, team_id: str) -> list[tuple[StoredOrder, RepairWait]]:
    """Return a team's upgrades that wait, each with its wait."""
    return [(order, wait) for order in order_store.waiting_for_repair(tx, team_id) if (wait := repair_wait_of(order))]


def refuse_if_upgrade_waits(tx: Tx, team_id: str, agent_id: str, target: str) -> None:
    """Raise Conflict if the upgrade of a target waits."""
    for order, wait in waiting_upgrades(tx, team_id):
        if (order.agent_id, order.target) == (agent_id, target):
            raise Conflict(wait.describe(str(order.vmid)), order_id=order.id)


def record_repair_wait(tx: Tx, order: StoredOrder, reported: RepairWait | None, now: datetime) -> StoredOrder:
    """Store the wait that an agent reports, or its end, and announce a new one. Raises ValidationFailed."""
    if reported is None:
        if order.request_as(UpgradeSpec).repair_wait is None:
            return order
        return _store(tx, order, replace(order.request_as(PatchSpec), repair_wait=None))
    spec = order.request_as(PatchSpec)
    upgrade, decision = spec.release_upgrade, spec.repair_decision
    is_known = spec.repair_wait is not None and spec.repair_wait.number == reported.number
    is_decided = decision is not None and decision.number >= reported.number
    if upgrade is None or not upgrade.wait_for_repair_seconds or is_known or is_decided:
        return order
    latest = now + timedelta(seconds=upgrade.wait_for_repair_seconds)
    until = stamp(min(parse_stamp(reported.until), latest))
    wait = replace(reported, until=until, failure=[plain(line) for line in reported.failure])
    order = _store(tx, order, replace(spec, repair_wait=wait, repair_waits=max(wait.number, spec.repair_waits)))
    over = latest + timedelta(seconds=spec.timeout_seconds) + leases.REPORT_GRACE
    order = lifecycle.change(tx, order, expires_at=over, held_until=over)
    leases.make_room(tx, order, now)
    if wait.number > spec.repair_waits:  # an agent that was restarted reports the same wait anew
        detail = {"release": upgrade.to, "reason": wait.headline(), **asdict(wait)}
        lifecycle.emit_to_fleet(tx, order, "waiting", lambda: detail, now)
    return order


def decide_repair_wait(tx: Tx, person: Person, order_id: str, action: Action, now: datetime) -> StoredOrder:
    """Continue an upgrade that waits, or have it rolled back. Raises NotFound, Forbidden, Conflict."""
    order = order_service.get(tx, person, order_id, "patch")
    person.require(order.team_id, "operator", "patch")
    if (wait := repair_wait_of(order)) is None:
        raise Conflict(f"The task is {order.status}, and does not wait for a repair.", status=order.status)
    if now >= parse_stamp(wait.until):
        raise Conflict(
            f"The wait for a repair ended at {wait.deadline()}, so the node rolls the guest back.", status=order.status
        )
    if order.silent_at is not None:
        raise Conflict(
            "Its agent does not respond, so the decision would not arrive. Start the agent and try again; "
            f"otherwise the node rolls the guest back at {wait.deadline()}.",
            status=order.status,
        )
    audit.note(tx, f"patch.{action}", order.id, now, order.team_id, agent=order.agent_id, target=order.target)
    decision = RepairDecision(number=wait.number, action=action)
    return _store(tx, order, replace(order.request_as(PatchSpec), repair_wait=None, repair_decision=decision))


def _store(tx: Tx, order: StoredOrder, spec: PatchSpec) -> StoredOrder:
    return lifecycle.change(tx, order, request=order.with_request(spec).request)
