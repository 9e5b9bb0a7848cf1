"""A rollback to the time before a downgrade brings the faulty version back, and with it the failure."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history, held_versions, recent_updates, searches
from nanny_ops.control.failures.known_regression import KnownRegression
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.regression import FAILS, SuspectedUpdate


def reopen_after_rollback(tx: Tx, place: TargetId, updates: Sequence[RecentUpdate]) -> None:
    """Reopen the failures of the versions that are back, until a check ends them. A faulty version stays held."""
    if updates and (status := patch_status_store.find(tx, *place)) is not None:
        _bring_back(tx, status, set(recent_updates.versions_of(*updates)), updates)
        recent_updates.remember_brought_back(tx, place, updates)


def reopen_after_check(tx: Tx, place: TargetId, started_at: datetime) -> None:
    """Do the same for the undone versions that a check has found installed, as after a rollback in Proxmox VE."""
    status = patch_status_store.find(tx, *place)
    own = failure_history.at(tx, place)
    is_late = started_at < own.undone_at  # it has seen the target before the versions were undone
    if status is None or not own.undone or is_late or place in searches.running(tx, status.team_id):
        return
    found = recent_updates.inventory(tx, status)
    present = {(one.name, one.version) for one in found.packages} if found else set()
    if back := {version for version in own.undone if (bare_name(version[0]), version[1]) in present}:
        downgraded = [one.update for one in recent_updates.record_of(status).downgraded]
        _bring_back(tx, status, back, [one for one in downgraded if back.issuperset(recent_updates.versions_of(one))])


def _bring_back(tx: Tx, status: PatchStatus, versions: set[Version], updates: Sequence[RecentUpdate]) -> None:
    place = TargetId(status.scope, status.target)
    own = failure_history.at(tx, place)
    regressions = [one if versions.isdisjoint(one.likely) else _reopened(one, versions) for one in own.regressions]
    # Without evidence in its row, a version is held only while it is undone.
    faulty = versions.intersection(own.held, held_versions.confirmed_by_downgrade(own))
    table = own.versions.blaming(faulty, "confirmed").not_undone(versions)
    failure_history.put(tx, status, replace(own, regressions=regressions, versions=table))
    recent_updates.forget_downgrades(tx, place, updates)


def _reopened(known: KnownRegression, versions: set[Version]) -> KnownRegression:
    def installed(updates: list[SuspectedUpdate]) -> list[SuspectedUpdate]:
        return [replace(one, is_installed=True) if (one.name, one.version) in versions else one for one in updates]

    symptom = replace(known.symptom, state=FAILS, suspects=installed(known.symptom.suspects))
    return replace(known, symptom=symptom, confirmed=installed(known.confirmed), is_out_of_sight=False)
