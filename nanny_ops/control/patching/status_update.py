"""How every dry run and patch, including scheduled scans, updates the patch status of its target."""

from dataclasses import asdict, replace
from datetime import datetime
from typing import Any

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store
from nanny_ops.control.fleet.store.patch_status_store import Upkeep, target_key
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import package
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import PatchReport

#: Keys of a report that are stored.
RESTART_FIELDS = ("reboot_required", "reboot_why", "services", "kernel_running", "kernel_newest")
#: The maximum length of each list among them.
MAX_ITEMS = 100


def remember(tx: Tx, order: StoredOrder, report: PatchReport | None, now: datetime, *, is_complete: bool) -> None:
    """Store the result of a patch; ``is_complete`` says that all packages of the target were checked."""
    before = _before(tx, order)
    succeeded = order.outcome in GOOD or order.outcome == Outcome.CANCELLED
    problem = "" if succeeded else f"{order.outcome}: {order.reason}"[:1000]
    left = package.describe_left(tx, order.agent_id, order.target)
    body = {**before.body, **_report_fields(report), "not_installed": left}
    after = replace(before, tried_at=now, trouble=problem, body=body)
    if before.is_inconclusive and not (is_complete or after.is_inconclusive):  # only a whole check ends the doubt
        after = replace(after, trouble=before.trouble)
    if is_complete:
        after = replace(after, looked_at=now, operation_id=order.id, agent_id=order.agent_id)
    patch_status_store.put(tx, after)
    _emit_restart(tx, order, before, after, now)


def _before(tx: Tx, order: StoredOrder) -> Upkeep:
    scope, target = place(tx, order)
    return patch_status_store.find(tx, scope, target) or Upkeep(scope=scope, target=target, team_id=order.team_id)


def _report_fields(report: PatchReport | None) -> dict[str, Any]:
    if report is None:
        return {}
    fields: dict[str, Any] = {name: getattr(report, name) for name in RESTART_FIELDS}
    fields = {name: value[:MAX_ITEMS] if isinstance(value, list) else value for name, value in fields.items()}
    if report.reboot_required is None:  # a run that could not determine it keeps the stored value
        fields = {name: value for name, value in fields.items() if not name.startswith("reboot_")}
    fields["left"] = len(report.left)
    return fields if report.system is None else {**fields, "system": asdict(report.system)}


def _emit_restart(tx: Tx, order: StoredOrder, before: Upkeep, after: Upkeep, now: datetime) -> None:
    """Emit one event when a restart becomes necessary, and one when it no longer is."""
    old, new = before.body.get("reboot_required"), after.body.get("reboot_required")
    if new is None or bool(old) == new:
        return
    names = proxmox_store.cluster_names(tx, {after.scope})
    cluster_pk = after.scope if names else None
    where = fleet_events.Place(order.team_id, after.scope, cluster_pk, names.get(after.scope, ""))
    subject = order.target.replace(":", "/")
    detail = {"agent_id": order.agent_id, "operation_id": order.id, "why": after.body.get("reboot_why", [])}
    event = fleet_events.Change("restart.needed" if new else "restart.settled", subject, detail=detail)
    fleet_events.emit(tx, where, [event], now)


def place(tx: Tx, order: StoredOrder) -> tuple[str, str]:
    """Return the key of an order's target."""
    agent = agent_store.find(tx, order.agent_id)
    scope = (agent.cluster_pk if agent else None) or order.agent_id
    return scope, target_key(order.agent_id, order.target)
