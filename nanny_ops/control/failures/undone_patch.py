"""Notice that an admin has taken a target back behind a patch that had passed, and hold that patch's versions.

The sign is that a version which a patch has installed is pending again. Every agent reports that, after a rollback in
Proxmox VE, the restore of a backup, or a downgrade by hand. No check has seen the harm, so no try could find the guilty
version, and all of them are held.

Only the last patch and those of the last two weeks count. A backup that is months old also undoes updates with which
the target has long worked; to hold those would keep most of its security fixes away.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

import msgspec

from nanny_ops.control.agents import query as query_service
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.failures import failure_history, held_versions, outside_rollbacks, recent_updates
from nanny_ops.control.failures.outside_rollbacks import OutsideRollback
from nanny_ops.control.failures.store.failure_history_store import FAILURE_HISTORY_KEY
from nanny_ops.control.fleet import fresh_reading
from nanny_ops.control.fleet.installed import RECENT_PATCHES
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store
from nanny_ops.control.fleet.store.patch_status_store import UNDONE_PATCHES, PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import image, updater
from nanny_ops.control.patch_records.interface import is_release_upgrade
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.update_status import package, status_update
from nanny_ops.control.update_status.package_pattern import first_match
from nanny_ops.control.update_status.store import package_store
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.control.updaters import status as application_status
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.text.clock import EPOCH

RECENT = timedelta(days=14)
#: Patches that are kept of a target, and packages that an event names.
MAX_PATCHES = 20
NAMED = 30


@dataclass(frozen=True)
class RecentPatch:
    """A patch that has installed something; its order has the versions."""

    order_id: str
    ended_at: datetime
    #: Versions that say nothing by being pending: that was noticed before, or was so at once, as in a second project.
    ignored: list[Version] = field(default_factory=list)


def may_be_undone(status: PatchStatus | None) -> bool:
    """Return whether a target has had a patch, so that only a check can tell whether it still has those versions."""
    return status is not None and bool(status.body.get(RECENT_PATCHES))


def ask_for_rollbacks(tx: Tx, order: StoredOrder, now: datetime) -> None:
    """Have Proxmox VE read before a patch is placed, since its guest may have been rolled back after the last poll."""
    if order.vmid is None or (status := _status(tx, order)) is None or not _recent(status, now):
        return
    if not fresh_reading.read_since(tx, status.scope, order.vmid, now - fresh_reading.PAUSE):
        query_service.record_doubt(order.team_id, status.scope)


def presumably_undone_versions(tx: Tx, place: TargetId, now: datetime) -> list[Version]:
    """Return the versions that a guest may have lost by a rollback or restore that Proxmox VE lists, until its check.

    To leave them costs nothing if the guest still has them.
    """
    status = patch_status_store.find(tx, *place)
    if status is None or not may_be_undone(status) or not (vmid := target_key.parse(status.target).vmid):
        return []
    guest = proxmox_store.known_guest(tx, status.scope, int(vmid))
    if guest is None or guest.set_back_at is None or guest.set_back_at <= (status.looked_at or EPOCH):
        return []
    patches = [patch for patch in _recent(status, now) if patch.ended_at <= guest.set_back_at]
    versions = _versions([one for patch in patches for one in _unnoticed(tx, status, patch)])
    newer = package_store.pending_named(tx, status.team_id, {name for name, _ in versions}).get(place, [])
    replaced = {row.name for row in newer}
    return sorted(one for one in versions if is_for_package_manager(one[0]) and one[0] not in replaced)


def installed_since(tx: Tx, status: PatchStatus | None, since: datetime, now: datetime) -> list[str]:
    """Return the packages that the recent patches of a target have installed since a time."""
    later = (patch for patch in _recent(status, now) if patch.ended_at >= since)
    return sorted({one.name for patch in later for one in _changes(tx, patch.order_id)})


def undone_versions(tx: Tx, status: PatchStatus | None) -> set[Version]:
    """Return the versions of the patches that an admin has undone; a later patch may have installed them again."""
    ids = status.body.get(UNDONE_PATCHES, ()) if status else ()
    return _versions([one for order_id in ids for one in _changes(tx, order_id)])


def notice_undone_patches(tx: Tx, order: StoredOrder, now: datetime) -> None:
    """Compare what a check or a patch has stored about its target with the recent patches, and add it to those."""
    has_installed = order.spec.mode == "apply" and order.outcome in (Outcome.OK, Outcome.PARTIAL)
    if patch_downgrade.is_downgrade(order):
        return
    if is_release_upgrade(order):
        if has_installed:  # the new release has versions of its own
            _store(tx, order, [])
        return
    status = _status(tx, order)
    patches = _recent(status, now)
    if not (patches or has_installed):
        return
    spec = order.request_as(PatchSpec)
    pending = _pending(tx, order)
    installed = _versions(_changes(tx, order.id)) if has_installed else set()
    unasked = {version for version in installed if not first_match(version[0], spec.include_held)}
    # An updater that tells no version installs "the next" each time, which is no sign that the last one is gone.
    unasked = {version for version in unasked if version[1] != updater.UNKNOWN_VERSION}
    undone: list[PackageChange] = []
    rollback = None
    for number, patch in enumerate(patches):
        # A result that comes late has seen the target before that patch, and its own health check may yet fail it.
        is_later = patch.ended_at <= (order.started_at or now) and spec.verifies != patch.order_id
        if is_later and (pending or unasked):
            gone = [one for one in _unnoticed(tx, status, patch) if (one.name, one.version) in pending | unasked]
            patches[number] = replace(patch, ignored=[*patch.ignored, *sorted(_versions(gone))])
            undone += gone
            if gone:
                _mark_undone(tx, order, [patch])
                rollback = rollback or outside_rollbacks.record(tx, status_update.place(tx, order), patch.order_id)
    if installed and not spec.script_id:  # the list of an own script need not have real versions
        patches.append(RecentPatch(order.id, order.finished_at or now, sorted(installed & pending)))
    _store(tx, order, patches)
    _hold(tx, order, [one for one in undone if (one.name, one.version) not in installed], now, rollback)
    _announce(tx, order, [one for one in undone if (one.name, one.version) in installed], now, rollback, is_held=False)


def hold_rolled_back_versions(tx: Tx, rollback: StoredOrder, snapshot_at: datetime, now: datetime) -> None:
    """Hold at once what an admin's order has undone. The rollback by a rollout has its suspects, and holds no more."""
    status = _status(tx, rollback)
    patches = _recent(status, now)
    _store(tx, rollback, [patch for patch in patches if patch.ended_at < snapshot_at])
    if rollback.parent_id is not None:
        return
    later = [patch for patch in patches if patch.ended_at >= snapshot_at]
    _mark_undone(tx, rollback, later)
    undone = [one for patch in later for one in _unnoticed(tx, status, patch)]
    package.remember_undone(tx, rollback, [one for one in undone if is_for_package_manager(one.name)], now)
    _hold(tx, rollback, undone, now)
    if (status := _status(tx, rollback)) is not None and status.applications:
        patch_status_store.put(tx, application_status.after_rollback(status, undone))


def hold_downgraded_versions(tx: Tx, order: StoredOrder, report: PatchReport | None, now: datetime) -> None:
    """Hold at once what a patch has downgraded on order. Its parent tells that, so it is no news to a later check."""
    is_ordered = patch_downgrade.is_downgrade(order) or patch_downgrade.is_undo(order)
    if report is None or report.rolled_back or not (report.downgraded and is_ordered):
        return
    changes = [
        PackageChange(name=one.name, version=one.version, old_version=one.old_version, security=one.security)
        for update in report.downgraded
        for one in update.updated
    ]
    versions = _versions(changes)
    patches = _recent(_status(tx, order), now)
    _store(tx, order, [replace(patch, ignored=sorted({*patch.ignored, *versions})) for patch in patches])
    package.remember_undone(tx, order, [one for one in changes if is_for_package_manager(one.name)], now)
    failure_history.record_undone(tx, order, versions, now)


def after_restore(tx: Tx, step: StoredOrder, versions: Collection[Version]) -> None:
    """Notice again if an admin undoes these versions, which a search or a rollback has brought back."""
    if not versions:
        return
    installed = set(versions) - _pending(tx, step)
    patches = _stored(_status(tx, step))
    _store(tx, step, [replace(one, ignored=sorted(set(one.ignored) - installed)) for one in patches])


def _unnoticed(tx: Tx, status: PatchStatus | None, patch: RecentPatch) -> list[PackageChange]:
    """Return the changes of a patch whose loss would be news.

    A patch that a check has found harmful has none: its rollback was advised, and its own suspects are held.
    Nor has a patch whose faulty update a downgrade has found.
    """
    if patch.order_id in failure_history.of(status).harmful_patches:
        return []
    changes, ignored = _changes(tx, patch.order_id), set(patch.ignored)
    if status is not None and status.body.get(FAILURE_HISTORY_KEY):
        own = failure_history.at(tx, TargetId(status.scope, status.target))
        faulty = {*own.versions.held_suspects, *held_versions.confirmed_by_downgrade(own)}.intersection(own.held)
        # The changes lack what the patch itself has downgraded.
        downgraded = patch_store.read_report(tx, patch.order_id).downgraded if faulty else []
        if not {*_versions(changes), *recent_updates.versions_of(*downgraded)}.isdisjoint(faulty):
            return []
    return [one for one in changes if (one.name, one.version) not in ignored]


def _mark_undone(tx: Tx, order: StoredOrder, patches: Sequence[RecentPatch]) -> None:
    if patches and (status := _status(tx, order)) is not None:
        ids = list(dict.fromkeys([*status.body.get(UNDONE_PATCHES, ()), *(patch.order_id for patch in patches)]))
        patch_status_store.put(tx, replace(status, body={**status.body, UNDONE_PATCHES: ids[-MAX_PATCHES:]}))


def _hold(
    tx: Tx, order: StoredOrder, changes: Sequence[PackageChange], now: datetime, outside: OutsideRollback | None = None
) -> None:
    if changes:
        failure_history.record_undone(tx, order, _versions(changes), now)
        _announce(tx, order, changes, now, outside, is_held=True)


def _announce(
    tx: Tx,
    order: StoredOrder,
    changes: Sequence[PackageChange],
    now: datetime,
    outside: OutsideRollback | None,
    *,
    is_held: bool,
) -> None:
    if not changes:
        return
    scope, _ = status_update.place(tx, order)
    rated = {row.name for row in package_store.pending_of(tx, order.agent_id, order.target) if row.security}
    fixes = sorted({one.name for one in changes if one.security or one.name in rated})
    versions = sorted(_versions(changes))
    detail = {
        "held": is_held,
        "count": len(versions),
        "packages": [" ".join(version) for version in versions[:NAMED]],
        "fixes": len(fixes),
        "security": fixes[:NAMED],
        "guest": status_update.guest_in_command(tx, order),
        **({"rollback_id": order.id} if order.kind == "rollback" else {}),
        **({"outside_rollback": msgspec.to_builtins(outside)} if outside else {}),
    }
    names = proxmox_store.cluster_names(tx, {scope})
    where = fleet_events.Place(order.team_id, scope, scope if names else None, names.get(scope, ""))
    name = failure_history.name_of(tx, order)
    event = fleet_events.Change("updates.undone", order.target.replace(":", "/"), name=name, detail=detail)
    fleet_events.emit(tx, where, [event], now)


def _pending(tx: Tx, order: StoredOrder) -> set[Version]:
    status = _status(tx, order)
    packages = {(row.name, row.candidate) for row in package_store.pending_of(tx, order.agent_id, order.target)}
    return packages | image.offered(tx, status) | updater.offered(status)


def _changes(tx: Tx, order_id: str) -> list[PackageChange]:
    return [one for one in failure_history.changes_of(tx, order_id) if one.version and one.action not in package.GONE]


def _versions(changes: Collection[PackageChange]) -> set[Version]:
    return {(one.name, one.version) for one in changes}


def _status(tx: Tx, order: StoredOrder) -> PatchStatus | None:
    return patch_status_store.find(tx, *status_update.place(tx, order))


def _stored(status: PatchStatus | None) -> list[RecentPatch]:
    return msgspec.convert((status and status.body.get(RECENT_PATCHES)) or [], list[RecentPatch])


def _recent(status: PatchStatus | None, now: datetime) -> list[RecentPatch]:
    patches = _stored(status)
    return [patch for patch in patches if patch.ended_at > now - RECENT] or patches[-1:]


def _store(tx: Tx, order: StoredOrder, patches: Sequence[RecentPatch]) -> None:
    status = _status(tx, order)
    stored = msgspec.json.decode(msgspec.json.encode(patches[-MAX_PATCHES:]))
    if status is not None and stored != status.body.get(RECENT_PATCHES, []):
        patch_status_store.put(tx, replace(status, body={**status.body, RECENT_PATCHES: stored}))
