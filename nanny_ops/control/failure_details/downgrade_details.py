"""The status of a target after a downgrade, and the next actions."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import downgrade_offer
from nanny_ops.control.failure_details.downgrade_offer import Offer
from nanny_ops.control.failures import recent_updates
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.interface import (
    Downgraded,
    KnownRegression,
    restart_step,
    services_awaiting_restart,
    still_running_clause,
)
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.patch_report import StaleService
from nanny_ops.protocol.regression import COUNTED, FAILS, Regression
from nanny_ops.protocol.text.clock import EPOCH, parse_reported
from nanny_ops.protocol.text.plural import counted


def for_regression(tx: Tx, place: TargetId, named: str, known: KnownRegression) -> Offer:
    """Return the offer for an open regression; after a downgrade, no further one until the symptom has shown again."""
    status = patch_status_store.find(tx, *place)
    symptom, done = known.symptom, _since(status, known.since)
    if services := services_awaiting_restart(status, done):
        return _not_in_effect(done, services, place, named)
    further = downgrade_offer.for_regression(tx, place, named, known)
    if not done:
        if symptom.state == FAILS and known.cause and any(one.still_runs for one in known.cause.updates):
            state = f"the faulty update was replaced, but {symptom.service} was not restarted since"
            return Offer(status=state, actions=_restart_and_check([StaleService(name=symptom.service)], place, named))
        return further
    is_checked = known.last_seen_at >= done[-1].at and not any(one.waits_for for one in done)
    if not (is_checked and downgrade_offer.has_failed_since(symptom, done[-1].at)):
        if symptom.signal not in COUNTED:
            return Offer(status=_not_verified(done), actions=[downgrade_offer.verify_step(named)])
        return _needs_use(symptom, done, named)
    return _in_vain(tx, status, f"the downgrade of {_sources(done)} did not fix the failure", done, named, further)


def for_damage(tx: Tx, place: TargetId, named: str, own: FailureHistory) -> Offer:
    """Return the offer for a target that a patch has left broken."""
    status, further = patch_status_store.find(tx, *place), downgrade_offer.for_damage(tx, place, named, own)
    if not (done := _since(status, own.damaged_at)):
        return further
    if services := services_awaiting_restart(status, done):
        return _not_in_effect(done, services, place, named)
    if any(one.waits_for for one in done):  # no check has followed the restart
        return Offer(status=_not_verified(done), actions=[downgrade_offer.verify_step(named)])
    state = f"no health check passed since the downgrade of {_sources(done)}"
    found = _in_vain(tx, status, state, done, named, further)
    # With no downgrade left to try, the repair and the rollback must stay in sight.
    return found if further.command else replace(found, status="", notes=[state, *found.notes])


def _reinstall(named: str, updates: Sequence[RecentUpdate], *, is_excluded: bool) -> Advice:
    """Return the action that undoes a downgrade, with the security updates that are missing."""
    command = downgrade_offer.reinstall_action(named, updates, is_excluded=is_excluded)
    names = join_names(dict.fromkeys(one.source for one in updates))
    action = Advice.of(f"to reinstall the update of {names} and release its hold, run ", command)
    if fixes := [one.source for one in updates if any(package.security for package in one.packages)]:
        return Advice.of(action, f" (a security update of {join_names(fixes)} is missing until then)")
    if any(package.security is None for one in updates for package in one.packages):
        return Advice.of(action, " (a security update may be missing until then)")
    return action


def _in_vain(
    tx: Tx, status: PatchStatus | None, state: str, done: Sequence[Downgraded], named: str, further: Offer
) -> Offer:
    again = _reinstall(named, [one.update for one in done], is_excluded=downgrade_offer.has_exclusion(tx, status))
    return Offer(status=state, actions=[*further.actions, again], notes=further.notes, command=further.command)


def _not_in_effect(done: Sequence[Downgraded], services: Sequence[StaleService], place: TargetId, named: str) -> Offer:
    running = still_running_clause([one.name for one in services])
    state = f"the downgrade of {_sources(done)} is not yet in effect: {running}"
    return Offer(status=state, actions=_restart_and_check(services, place, named))


def _restart_and_check(services: Sequence[StaleService], place: TargetId, named: str) -> list[str | Advice]:
    return [
        restart_step(services, place.key, named),
        Advice.of("after the restart, ", downgrade_offer.verify_step(named)),
    ]


def _needs_use(symptom: Regression, done: Sequence[Downgraded], named: str) -> Offer:
    """Return the offer for a failure that only further requests or runs can show to have ended."""
    why, repeat = "the failed request or job was not repeated since", "repeat the failed request or job once"
    has_worked = (parse_reported(symptom.worked_at) or EPOCH) > done[-1].at
    if (missing := symptom.missing_successes) > 1 or (missing and has_worked):
        times = counted(missing, "more time" if has_worked else "time")
        why = f"the request also worked between its failures, and so must succeed {times} in a row"
        repeat = f"repeat the failed request {times}"
    return Offer(
        status=f"{_not_verified(done)}, because {why}",
        actions=[Advice.of(f"{repeat}, and then run ", Action.DRY_RUN(named))],
    )


def _not_verified(done: Sequence[Downgraded]) -> str:
    return f"the downgrade of {_sources(done)} is not verified as a fix yet"


def _since(status: PatchStatus | None, since: datetime) -> list[Downgraded]:
    found = recent_updates.record_of(status).downgraded
    return [one for one in found if one.at >= since and downgrade_offer.is_plain_name(one.update.source)]


def _sources(done: Sequence[Downgraded]) -> str:
    return join_names(one.update.source for one in done)
