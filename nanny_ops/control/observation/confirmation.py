"""The confirmation of a faulty update: its downgrade has ended a failure.

A confirmed version is held on all targets of the team until a newer version is available, even if it is a security fix.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history, recent_updates
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.interface import Downgraded, KnownRegression
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.logic import silence
from nanny_ops.protocol.regression import ENDED, MAX_ENTRIES, Regression, SuspectedUpdate
from nanny_ops.protocol.text.clock import parse_reported

#: The signal of a failure that only the admin's own test has shown; no node reports it.
TEST = "test"


def confirm_faulty_updates(
    tx: Tx, place: TargetId, updates: Sequence[RecentUpdate], symptom_keys: Collection[str], now: datetime
) -> None:
    """Store that the downgrade of some updates has ended the symptoms with these keys, or the admin's own test."""
    status, packages = patch_status_store.find(tx, *place), _packages(updates)
    if status is None or not packages:
        return
    own = failure_history.at(tx, place)
    ended = [one for one in own.regressions if one.symptom.key in symptom_keys] or [_of_test(updates, now)]
    keys = {one.symptom.key for one in ended}
    confirmed = [
        replace(
            one,
            symptom=replace(one.symptom, state=ENDED),
            confirmed=packages,
            last_seen_at=now,
            released=[],
            is_of_damage=False,
        )
        for one in ended
    ]
    others = [one for one in own.regressions if one.symptom.key not in keys]
    failure_history.put(tx, status, replace(own, regressions=[*others, *confirmed]))


def at_end(own: FailureHistory, known: KnownRegression, done: Sequence[Downgraded]) -> list[SuspectedUpdate]:
    """Return the packages that the end of a symptom confirms: those of the only update downgraded since it began.

    Crashes and error lines have no success that shows their end, so their absence confirms nothing.
    """
    since = [one for one in done if one.at >= known.since]
    if len(since) != 1 or since[0].waits_for or known.symptom.signal in silence.SIGNALS:
        return []
    (only,) = since
    failed_at = parse_reported(known.symptom.last_at) or known.last_seen_at
    is_ordered = not set(own.downgraded).isdisjoint(recent_updates.versions_of(only.update))
    return _packages([only.update]) if is_ordered and failed_at <= only.at and known.downgraded_at != only.at else []


def _packages(updates: Sequence[RecentUpdate]) -> list[SuspectedUpdate]:
    return [
        SuspectedUpdate(
            name=one.name,
            version=one.version,
            old_version=one.old_version,
            source=update.source,
            patch_id=update.patch_id,
            is_installed=False,
        )
        for update in updates
        for one in update.packages[:MAX_ENTRIES]
        if one.is_upgrade
    ]


def _of_test(updates: Sequence[RecentUpdate], now: datetime) -> KnownRegression:
    first = updates[0]
    symptom = Regression(key=f"{TEST} {first.source}", signal=TEST, subject="The admin's test", patch_id=first.patch_id)
    return KnownRegression(symptom=symptom, found_at=now, last_seen_at=now, announced_at=now)
