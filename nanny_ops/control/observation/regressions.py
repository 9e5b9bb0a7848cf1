"""The regressions in the failure history of a target. Only a regression check opens or ends one, and never a patch."""

import re
from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import downgrade_offer
from nanny_ops.control.failures import failure_history, recent_updates, searches
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.interface import (
    KnownRegression,
    corrected_symptom,
    sharing_announcements,
    versions_of_updates,
)
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds.interface import Suspects
from nanny_ops.control.observation import confirmation
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records.spec import PatchSpec, PatchSummary
from nanny_ops.control.update_status import status_update
from nanny_ops.control.update_status.store import package_store
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.logic.waiting_updates import waiting_for
from nanny_ops.protocol.patch_report import RemainingPackage
from nanny_ops.protocol.regression import FAILS, MAX_ENTRIES, OBSERVATION_PERIOD, Regression, RegressionCheck
from nanny_ops.protocol.text.clock import parse_reported

#: Sentences on unread parts that are kept.
MAX_UNREAD = 4
#: An outage that has ended and returns is reported again if its last message is older than this.
REPEAT_AFTER = timedelta(days=1)
NO_RECORD = "Its node has no record of its state before the patch."


def open_regressions_at(tx: Tx, place: TargetId) -> list[KnownRegression]:
    """Return the open symptoms of a target that are not accepted, the most serious first."""
    return [one for one in failure_history.at(tx, place).regressions if one.is_current]


def record(tx: Tx, order: StoredOrder, check: RegressionCheck, now: datetime) -> None:
    """Store the result of a regression check. One that has compared nothing ends nothing.

    A check during a search sees a trial state, so only the search reads its result.
    """
    if _is_searched(tx, order):
        return
    own = failure_history.of_target(tx, order)
    known = {one.symptom.key: one for one in own.regressions}
    found, patched_at = [], _patched_at(tx, order) if check.regressions else None
    for symptom in {one.key: one for one in check.regressions}.values():
        earlier = known.pop(symptom.key, None)
        if earlier is not None or symptom.is_open:
            new = _after_downgrade(tx, order, _followed(tx, order, own, earlier, symptom, now))
            new = replace(new, is_of_damage=_is_of_damage(own, new))
            found.append(replace(new, ordinary=_ordinary(tx, order, new), patched_at=patched_at or new.patched_at))
    if check.patch_ids or not check.unread:
        found += [replace(one, is_out_of_sight=True) for one in known.values() if one.is_regression or one.announced_at]
    else:
        found += known.values()
    found.sort(key=lambda one: (not (one.symptom.is_open or one.held), *one.order))
    unread = check.unread[:MAX_UNREAD]
    if not (check.patch_ids or check.regressions or unread):
        unread = [NO_RECORD]
    _put(tx, order, own, replace(own, regressions=sharing_announcements(found)[:MAX_ENTRIES], unread=unread))


def record_unread(tx: Tx, place: TargetId, reason: str) -> None:
    """Store why a target has not had a regression check that was due."""
    if (status := patch_status_store.find(tx, *place)) is not None:
        failure_history.put(tx, status, replace(failure_history.at(tx, place), unread=[reason]))


def end_observation(tx: Tx, place: TargetId) -> None:
    """Drop the symptoms without a cause after the period; a target that stays stopped has no result that would."""
    status = patch_status_store.find(tx, *place)
    if status is not None and (own := failure_history.at(tx, place)).has_observations:
        firm = [one for one in own.regressions if one.is_regression]
        failure_history.put(tx, status, replace(own, regressions=firm, unread=[]))


def record_delays(tx: Tx, patch: StoredOrder, remaining: Sequence[RemainingPackage]) -> None:
    """Store that a target has had its one run without the updates that are held without proof.

    That goes by name, so neither a further symptom nor a newer version delays a package again before it is installed.
    """
    suspects, place = Suspects.of_team(tx, patch.team_id), status_update.place(tx, patch)
    if suspects.unproven:
        own = failure_history.at(tx, place)
        left = {*suspects.packages(place), *suspects.applications(place), *suspects.images(place)}.difference(own.held)
        names = {name for name, _ in suspects.held_once & left}
        names |= _needed_by_fixes(suspects.unproven & left, remaining)
        names |= waiting_for(names, remaining) & {one.name for one in remaining if one.security is not False}
        names &= failure_history.pending_names(tx, patch)
        _put(tx, patch, own, replace(own, delayed=sorted({*own.delayed, *names})))


def forget_outdated(tx: Tx, order: StoredOrder, now: datetime, *, is_observed: bool) -> None:
    """Drop what has no effect any more on the target of an order."""
    own = failure_history.of_target(tx, order)
    if not own.has_observations:
        return
    pending = {(row.name, row.candidate) for row in package_store.pending_of(tx, order.agent_id, order.target)}
    pending.update(version for version in own.undone if is_image(version[0]))

    def stays(one: KnownRegression) -> bool:
        if not one.is_regression and not (is_observed and (one.symptom.is_open or one.announced_at)):
            return False
        if one.symptom.is_open and not one.is_out_of_sight:
            return True
        # A version whose downgrade has ended the symptom stays held until a newer one comes.
        return one.last_seen_at > now - OBSERVATION_PERIOD or not pending.isdisjoint(one.held)

    new = replace(own, regressions=list(filter(stays, own.regressions)), unread=own.unread if is_observed else [])
    if own.delayed:
        new = replace(new, delayed=sorted(failure_history.pending_names(tx, order).intersection(own.delayed)))
    _put(tx, order, own, new)


def _is_searched(tx: Tx, check: StoredOrder) -> bool:
    """Return whether a search was running on the target of a check at any time since the check was placed."""
    search_id = recent_updates.record_of(patch_status_store.find(tx, *status_update.place(tx, check))).search_id
    search = order_store.find(tx, search_id) if search_id else None
    return search is not None and (search.finished_at is None or search.finished_at > check.created_at)


def _patched_at(tx: Tx, check: StoredOrder) -> datetime | None:
    asked = check.request_as(PatchSpec).regression_check
    patch = order_store.find(tx, asked.patch_id) if asked else None
    return None if patch is None or patch_downgrade.is_downgrade(patch) else patch.finished_at


def _followed(
    tx: Tx, check: StoredOrder, own: FailureHistory, earlier: KnownRegression | None, symptom: Regression, now: datetime
) -> KnownRegression:
    patch = order_store.find(tx, symptom.patch_id) if symptom.patch_id else None
    new = KnownRegression(
        symptom=symptom,
        found_at=now,
        last_seen_at=now,
        update_count=patch.result_as(PatchSummary).package_count if patch else None,
        is_from_schedule=check.created_by == order_store.UNLISTED,
    )
    if earlier is None:
        return new
    if not symptom.is_open:
        ended = replace(earlier, symptom=symptom)
        place = status_update.place(tx, check)
        # A running search draws its own conclusion, after it has checked that its test is reliable.
        if not earlier.symptom.is_open or place in searches.running(tx, check.team_id):
            return ended
        done = recent_updates.record_of(patch_status_store.find(tx, *place)).downgraded
        return replace(ended, confirmed=confirmation.at_end(own, ended, done) or earlier.confirmed)
    if earlier.confirmed and not earlier.symptom.is_open:
        if not downgrade_offer.has_failed_since(symptom, earlier.last_seen_at):
            return earlier  # the node has not yet seen the end that the search's test has shown
        # The confirmation still holds if the same version was installed again.
        versions = versions_of_updates(earlier.confirmed)
        again = [one for one in symptom.suspects if one.is_installed and (one.name, one.version) in versions]
        return replace(new, confirmed=again)
    if _is_new_failure(earlier, new):
        return new
    return replace(earlier, symptom=symptom, last_seen_at=now, update_count=new.update_count, is_out_of_sight=False)


def _is_new_failure(earlier: KnownRegression, new: KnownRegression) -> bool:
    """Return whether an open symptom is more than the message on its earlier state has reported."""
    old, symptom = earlier.symptom, new.symptom
    if new.is_regression and set(new.likely).isdisjoint(earlier.likely):
        return True
    if symptom.state != FAILS:
        return False
    if new.is_urgent and not earlier.is_urgent:
        return True
    removed = versions_of_updates(one for one in old.suspects if not one.is_installed)
    installed = versions_of_updates(one for one in symptom.suspects if one.is_installed)
    if old.state != FAILS and set(removed).intersection(installed, new.likely):
        return True  # its cause was installed again
    has_other_error = bool(symptom.quote) and _words(symptom.quote) != _words(old.quote)
    if old.is_open:
        return has_other_error and symptom.since > old.since
    is_old_news = (earlier.announced_at or earlier.found_at) < new.found_at - REPEAT_AFTER
    return has_other_error or symptom.patch_id != old.patch_id or (new.is_urgent and is_old_news)


def _words(line: str) -> str:
    """Return a log line without its times, ids and counts."""
    return re.sub(r"\S*\d\S*", "", line)


def _is_of_damage(own: FailureHistory, known: KnownRegression) -> bool:
    """Return whether a symptom only repeats the damage of a patch; it does until it shows again after the repair."""
    symptom = known.symptom
    if own.damage is not None:
        if known.announced_at:
            return False
        has_same_suspect = not {*own.versions.blamed, *own.versions.guessed}.isdisjoint(known.likely)
        return has_same_suspect or symptom.subject in own.damage.lost or not known.is_regression
    last_at = parse_reported(symptom.last_at) or known.last_seen_at
    if known.is_of_damage:
        return symptom.state != FAILS or last_at < own.restored_at
    return own.broken_at <= known.since and last_at < own.restored_at <= known.found_at


def _is_of_downgrade(tx: Tx, check: StoredOrder) -> bool:
    parent = order_store.find(tx, check.parent_id) if check.parent_id else None
    return parent is not None and parent.kind == "downgrade"


def _after_downgrade(tx: Tx, check: StoredOrder, known: KnownRegression) -> KnownRegression:
    """Make a symptom news again at its first failure after a downgrade, since the admin takes it to be over."""
    done = recent_updates.record_of(patch_status_store.find(tx, *status_update.place(tx, check))).downgraded
    known = replace(known, symptom=corrected_symptom(known.symptom, done))
    if not done or done[-1].waits_for or done[-1].at <= (known.downgraded_at or known.found_at):
        return known
    if not downgrade_offer.has_failed_since(known.symptom, done[-1].at):
        return known
    is_in_result = _is_of_downgrade(tx, check)
    return replace(known, downgraded_at=done[-1].at, announced_at=known.announced_at if is_in_result else None)


def _needed_by_fixes(held: Collection[Version], remaining: Sequence[RemainingPackage]) -> set[str]:
    """Return the held packages for which a security fix, or an unrated update, was kept back."""
    names = {name for name, _ in held}
    fixes = waiting_for(names, remaining) & {one.name for one in remaining if one.security is not False}
    needed: set[str] = set()
    for number in {number for _, number in held}:
        source = {name for name, other in held if other == number}
        if fixes - waiting_for(names - source, remaining):
            needed |= source
    return needed


def _ordinary(tx: Tx, check: StoredOrder, known: KnownRegression) -> list[Version]:
    """Return the versions of a cause that are rated as no security fixes; an unrated version may be a fix."""
    if not known.held or known.confirmed:
        return []
    ids = {one.patch_id or known.symptom.patch_id for one in known.symptom.suspects}
    found = set(known.ordinary)
    for patch in order_store.get_many(tx, ids).values():
        if patch.team_id == check.team_id:
            changes = failure_history.changes_of(tx, patch.id)
            found.update((one.name, one.version) for one in changes if one.security is False)
    # For a target that is further behind, the same version may also bring an earlier fix.
    for rows in package_store.pending_named(tx, check.team_id, {name for name, _ in known.likely}).values():
        found.difference_update((row.name, row.candidate) for row in rows if row.security)
    return [version for version in known.likely if version in found]


def _put(tx: Tx, order: StoredOrder, old: FailureHistory, new: FailureHistory) -> None:
    if new != old and (status := patch_status_store.find(tx, *status_update.place(tx, order))) is not None:
        failure_history.put(tx, status, replace(new, name=failure_history.name_of(tx, order)))
