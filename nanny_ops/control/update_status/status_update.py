"""How every dry run and patch, including scheduled scans, updates the patch status of its target."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from datetime import datetime
from typing import Any

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.applications import result as image_result
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import links, name_server
from nanny_ops.control.events import fleet_events
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet import left_alone, old_qemu
from nanny_ops.control.fleet import readiness as fleet_readiness
from nanny_ops.control.fleet.installed import CHECK_DUE
from nanny_ops.control.fleet.store import package_set_store, patch_status_store, proxmox_store
from nanny_ops.control.fleet.store.patch_status_store import CAUTIONS, PINNED, SET_BACK, PatchStatus, target_key
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guests import naming
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.orders.target import guest_of
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.update_status import package
from nanny_ops.control.update_status.store import package_store
from nanny_ops.control.updaters import status as application_status
from nanny_ops.protocol.installed import InstalledPackage
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import (
    AUTOMATIC_UPDATES,
    BY_PACKAGE_MANAGER,
    KERNEL_PINNED,
    LEFT_FOR_NODE,
    NEXT_BOOT,
    NOT_CHECKED,
    PIN_REMOVES,
    REPLACEMENT_LEFT,
    SOURCE_FAULTS,
    PatchReport,
)
from nanny_ops.protocol.text.clock import stamp

#: Keys of a report that are stored.
RESTART_FIELDS = ("reboot_required", "reboot_why", "services", "kernel_running", "kernel_newest")
#: What they are after a rollback; the kernels stay as they were known before the patch.
STARTED_ANEW: dict[str, Any] = {"services": [], "reboot_required": False, "reboot_why": []}
#: Outcomes of a patch that may have changed packages without listing them.
UNLISTED = (Outcome.TIMED_OUT, Outcome.UNKNOWN, Outcome.CANCELLED, Outcome.TARGET_LOST, Outcome.BAD_OUTPUT)
#: The maximum length of each list and text among them.
MAX_ITEMS, MAX_TEXT = 100, 300
#: The codes of the warnings that still hold after a patch, and of those that are stored otherwise or not at all.
_LASTING_CAUTIONS = (LEFT_FOR_NODE, REPLACEMENT_LEFT, AUTOMATIC_UPDATES, NOT_CHECKED)
_OTHER_CAUTIONS = (*SOURCE_FAULTS, NEXT_BOOT, KERNEL_PINNED, PIN_REMOVES, "old_kernels")


def remember(
    tx: Tx,
    order: StoredOrder,
    report: PatchReport | None,
    now: datetime,
    *,
    is_complete: bool,
    held: Mapping[str, str] | None = None,
) -> None:
    """Store the result of a patch; ``is_complete`` says that all packages of the target were checked."""
    before = _before(tx, order)
    left = package.describe_left(tx, order.agent_id, order.target, report, held)
    body = {**before.body, **_report_fields(report), "not_installed": left}
    if is_complete or before.is_read or order.spec.mode == "dry-run":  # a patch of a few packages is no reading
        body.pop(CHECK_DUE, None)
    if report is not None and (report.cautions_of(NEXT_BOOT) or NEXT_BOOT in body):
        body[NEXT_BOOT] = "" if report.rolled_back else report.caution_text(NEXT_BOOT)[:1000]
    if report is not None and is_complete:
        body = _with_cautions(body, order, report)
    body |= _pinned(report, is_complete=is_complete)
    is_named = bool(order.request_as(PatchSpec).script_id)
    body = left_alone.after_order(body, report, is_named=is_named, is_complete=is_complete)
    body = left_alone.with_restriction(body, report, order.vmid, order.reason, has_succeeded=order.outcome in GOOD)
    if report is not None and report.release_upgrade is not None:
        body = _after_upgrade(before.body, body, report, order.id, now)
    body = fleet_readiness.without_outdated(before.body, body)
    if report is not None and order.target == "host" and report.reboot_required is not None:
        body |= old_qemu.mark(tx, before, report.services, now)
        body[KERNEL_PINNED] = report.caution_text(KERNEL_PINNED)[:MAX_TEXT]
    after = _with_trouble(replace(before, tried_at=now, body=body), order, report, is_complete=is_complete)
    if is_complete:
        after = replace(after, looked_at=now, operation_id=order.id, agent_id=order.agent_id)
    if report is not None and (plan := order.request_as(PatchSpec).images) is not None:
        after = image_result.remember(tx, after, order.id, plan, report, now)
    if report is not None:
        after = application_status.remember(after, report, now)
        after = links.remember(tx, after, report.connections, now)
    patch_status_store.put(tx, after)
    _emit_restart(tx, order, before, after, now)


def _with_trouble(
    before: PatchStatus, order: StoredOrder, report: PatchReport | None, *, is_complete: bool
) -> PatchStatus:
    """Return a status with the trouble of an order. Only a whole check ends an earlier doubt."""
    succeeded = order.outcome in GOOD or order.outcome == Outcome.CANCELLED
    problem = "" if succeeded else _problem(order)[:1000]
    after = replace(before, trouble=problem, trouble_outcome=None if succeeded else order.outcome)
    if report is not None and (faults := report.caution_text(*SOURCE_FAULTS)):
        code = after.trouble_outcome if after.is_inconclusive else report.source_fault()
        after = replace(after, trouble=f"{faults[:1000]} {problem}".strip(), trouble_outcome=code)
    is_own_rollback = before.trouble_outcome == SET_BACK and report is not None and report.rolled_back
    return before if before.is_inconclusive and not (is_complete or after.is_inconclusive or is_own_rollback) else after


def _pinned(report: PatchReport | None, *, is_complete: bool) -> dict[str, list[str]]:
    """Return the held and pinned updates that do not stay pending, as those do that may be security fixes."""
    if report is None or not (is_complete or report.left):  # it may not have looked
        return {}
    names = [item.name for item in report.left if item.why in BY_PACKAGE_MANAGER and item.security is False]
    return {PINNED: names[:MAX_ITEMS]}


def _with_cautions(body: dict[str, Any], order: StoredOrder, report: PatchReport) -> dict[str, Any]:
    kept = [caution for caution in report.cautions if caution.code not in _OTHER_CAUTIONS]
    if order.spec.mode == "apply":  # what the others warned of has happened
        kept = [caution for caution in kept if caution.code in _LASTING_CAUTIONS]
    if kept:
        return {**body, CAUTIONS: [asdict(caution) for caution in kept[:MAX_ITEMS]]}
    return {name: value for name, value in body.items() if name != CAUTIONS}


def _after_upgrade(
    before: dict[str, Any], body: dict[str, Any], report: PatchReport, order_id: str, now: datetime
) -> dict[str, Any]:
    """Keep the check with which an upgrade began, and have the updates of the release that now runs checked."""
    if report.rolled_back:  # the report is of the release that was discarded
        body = {**body, "system": before.get("system")}
    found = report.release_upgrade.readiness if report.release_upgrade else None
    if found is not None and (report.rolled_back or report.system is None or report.system.version == found.release):
        body = fleet_readiness.with_check(body, found, order_id, now)
    else:
        body = {name: value for name, value in body.items() if name != fleet_readiness.KEY or found is None}
    return {**body, CHECK_DUE: True}


def remember_installed(tx: Tx, order: StoredOrder, metadata: ResultMetadata, now: datetime) -> PatchReport | None:
    """Store the packages that an order has found on its target, and return its report without their lists.

    After a rollback the target has its earlier packages again. They are unknown after a change that reports none.
    """
    before, report = _before(tx, order), metadata.report
    found = before.body.get(fleet_installed.KEY)
    if report is not None and report.rolled_back:
        found = found and fleet_installed.in_force(found) | {"stale": {}, "restarted_at": stamp(now)}
    elif report is not None and report.installed is not None:
        found = fleet_installed.after_order(tx, before, report, order.id, now)
    elif order.spec.mode == "apply" and (metadata.package_list or metadata.outcome in UNLISTED):
        found = None
    if found != before.body.get(fleet_installed.KEY):
        patch_status_store.put(tx, replace(before, body={**before.body, fleet_installed.KEY: found}))
    if report is None or report.installed is None:
        return report
    return replace(report, installed=replace(report.installed, rows=[], kernels=[]))


def inventory_of(tx: Tx, order: StoredOrder, report: PatchReport | None) -> Sequence[InstalledPackage]:
    """Return the packages that an order has found installed at its end, after :func:`remember_installed`.

    There are none if it has not reported them, or if they are unchanged and the target has no pending update.
    """
    if report is None or report.installed is None or report.rolled_back:
        return ()
    found = fleet_installed.of(_before(tx, order))
    if found is None or not (found.order_id == order.id or package_store.pending_of(tx, order.agent_id, order.target)):
        return ()
    stored = package_set_store.get(tx, found.set_id)
    return stored.packages if stored else ()


def after_reboot(tx: Tx, order: StoredOrder, now: datetime) -> None:
    """Record that a target runs its new code; a check follows, since only that tells which kernel has started."""
    kept = patch_status_store.find(tx, *place(tx, order))
    if kept is None:
        return
    body = {**kept.body, "services": [], old_qemu.KEY: None}
    if found := kept.body.get(fleet_installed.KEY):
        kernel = {} if found.get("in_container") else {"kernel": "", "kernel_build": ""}
        fresh = {"stale": {}, "restarted_at": stamp(now), "booted_at": stamp(now)}
        body |= {fleet_installed.KEY: found | kernel | fresh, CHECK_DUE: True}
    if kept.body.get("reboot_required") and order.outcome == Outcome.OK:
        body |= STARTED_ANEW | {CHECK_DUE: True}
    after = replace(kept, body=body)
    patch_status_store.put(tx, after)
    _emit_restart(tx, order, kept, after, now)


def after_restart(tx: Tx, order: StoredOrder, unit: str, now: datetime) -> None:
    """Record that a service runs its new code."""
    kept, names = patch_status_store.find(tx, *place(tx, order)), {unit, f"{unit}.service"}
    if kept is None or names.isdisjoint(kept.body.get("services", ())):
        return
    body = {**kept.body, "services": [name for name in kept.body["services"] if name not in names]}
    if body.get("reboot_required"):  # the service may have been the only reason
        body[CHECK_DUE] = True
    if (found := kept.body.get(fleet_installed.KEY)) and found["stale"]:
        body[fleet_installed.KEY] = found | {
            "stale": {name: of for name, of in found["stale"].items() if name not in names},
            "restarted_at": stamp(now),
        }
    patch_status_store.put(tx, replace(kept, body=body))


def _problem(order: StoredOrder) -> str:
    """Return how a patch or a check has failed, and why; the reason of a rollback also lists each of its steps."""
    if order.outcome == Outcome.ROLLED_BACK:
        breakage = patch_verdict.of(order).breakage
        return f"Its last patch was rolled back: {breakage.what if breakage else order.reason}"
    noun = "patch" if order.spec.mode == "apply" else "check"
    outcome = str(order.outcome).replace("_", " ")
    return f"Its last {noun} did not succeed ({outcome}). {order.reason}".strip()


def _before(tx: Tx, order: StoredOrder) -> PatchStatus:
    scope, target = place(tx, order)
    return patch_status_store.find(tx, scope, target) or PatchStatus(scope=scope, target=target, team_id=order.team_id)


def _report_fields(report: PatchReport | None) -> dict[str, Any]:
    if report is None:
        return {}
    fields: dict[str, Any] = {name: getattr(report, name) for name in RESTART_FIELDS}
    fields = {name: value[:MAX_ITEMS] if isinstance(value, list) else value for name, value in fields.items()}
    if report.reboot_required is None:  # a run that could not determine it keeps the stored value
        fields = {name: value for name, value in fields.items() if not name.startswith("reboot_")}
    if report.rolled_back:
        fields = dict(STARTED_ANEW)
    elif report.reboot_required is None and not report.services:  # it has not looked
        del fields["services"]
    fields["left"] = sum(item.why not in package_store.UNCOUNTED for item in report.left)
    if report.watch is not None and (report.watch.asked or report.watch.only_running):
        fields["asked"], fields["only_running"] = report.watch.asked[:MAX_ITEMS], report.watch.only_running[:MAX_ITEMS]
    if report.dns_addresses is not None:
        fields[name_server.LISTENS] = report.dns_addresses
    if report.unreadable is not None:
        fields["unreadable"] = report.unreadable[:MAX_TEXT]
    return fields if report.system is None else {**fields, "system": asdict(report.system)}


def _emit_restart(tx: Tx, order: StoredOrder, before: PatchStatus, after: PatchStatus, now: datetime) -> None:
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


def guest_in_command(tx: Tx, order: StoredOrder | None) -> str:
    """Return the word for the guest of an order in a command; empty for a host, or without an order."""
    return naming.in_command(tx, order.team_id, *place(tx, order)) if order and order.vmid else ""


def place(tx: Tx, order: StoredOrder) -> TargetId:
    """Return the key of an order's target, wherever that is now."""
    agent = agent_store.find(tx, order.agent_id)
    if order.guest_id is not None:
        guest = guest_of(tx, order, agent)
        return TargetId(guest.scope, f"{guest.kind}:{guest.vmid}") if guest else TargetId(order.guest_id, order.target)
    scope = (agent.cluster_pk if agent else None) or order.agent_id
    return TargetId(scope, target_key(order.agent_id, order.target))
