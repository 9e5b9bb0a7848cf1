"""A rollback to the time before a downgrade brings the faulty version back, and with it the failure."""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.patching.failure import failure_history, recent_updates
from nanny_ops.control.patching.failure.known_regression import KnownRegression
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.regression import FAILS, SuspectedUpdate


def after_rollback(tx: Tx, place: TargetId, updates: Sequence[RecentUpdate]) -> None:
    """End the target's holds of the versions that are back, and reopen their failures until a check ends them."""
    if not updates or (status := patch_status_store.find(tx, *place)) is None:
        return
    versions, own = set(recent_updates.versions_of(*updates)), failure_history.at(tx, place)
    regressions = [one if versions.isdisjoint(one.likely) else _reopened(one, versions) for one in own.regressions]
    table = own.versions.not_undone(versions)
    # The evidence stays, so that other targets still skip these versions.
    table = table.allowing(versions.intersection(table.held))
    failure_history.put(tx, status, replace(own, regressions=regressions, versions=table))
    recent_updates.forget_downgrades(tx, place, updates)


def _reopened(known: KnownRegression, versions: set[Version]) -> KnownRegression:
    def installed(updates: list[SuspectedUpdate]) -> list[SuspectedUpdate]:
        return [replace(one, is_installed=True) if (one.name, one.version) in versions else one for one in updates]

    symptom = replace(known.symptom, state=FAILS, suspects=installed(known.symptom.suspects))
    return replace(known, symptom=symptom, confirmed=installed(known.confirmed), is_out_of_sight=False)
