"""What the end of a patch or a dry run means for the observation of its target. This places no order."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.agents import capability
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import searches
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.observation import news, regressions, unwatched
from nanny_ops.control.observation import period as observation_period
from nanny_ops.control.observation.period import FIRST_DAY, RETRY_AFTER, Period
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.text.shortening import shortened

#: Characters of the reason why a check has failed.
MAX_REASON = 300


def observe_result(tx: Tx, order: StoredOrder, report: PatchReport | None, now: datetime) -> None:
    """Begin the period of a patch whose updates stay, or store what a regression check has found."""
    spec, place = order.request_as(PatchSpec), status_update.place(tx, order)
    if spec.regression_check is not None:
        _after_check(tx, order, report, now)
    if spec.mode == "apply" and report is not None and _is_to_be_watched(tx, order, report):
        _begin(tx, order, now)
    # A rollout turns a patch into a dry run if all its updates are held.
    if (spec.mode == "apply" or spec.held_back) and not step_end.was_prevented(patch_verdict.end_of(tx, order)):
        regressions.record_delays(tx, order, report.left if report else ())
    is_observed = observation_period.current(patch_status_store.find(tx, *place), now) is not None
    regressions.forget_outdated(tx, order, now, is_observed=is_observed)


def observe_failed_check(tx: Tx, order: StoredOrder) -> None:
    """Store that a regression check has ended without a comparison, and repeat it soon if it was only prevented."""
    if order.guest_id is not None or order.outcome == Outcome.CANCELLED:
        return
    place = status_update.place(tx, order)
    if order.outcome != Outcome.TARGET_STOPPED:
        reason = shortened(f"The regression check could not compare anything. {order.reason}".strip(), MAX_REASON)
        regressions.record_unread(tx, place, reason)
    found = observation_period.of(patch_status_store.find(tx, *place))
    if found is not None and step_end.was_prevented(patch_verdict.end_of(tx, order)):
        retry_at = (order.finished_at or order.created_at) + RETRY_AFTER
        observation_period.put(tx, place, replace(found, due_at=min(found.due_at, retry_at)))


def _after_check(tx: Tx, order: StoredOrder, report: PatchReport | None, now: datetime) -> None:
    if report is None or report.regression_check is None:
        observe_failed_check(tx, order)
        return
    regressions.record(tx, order, report.regression_check, now)
    place = status_update.place(tx, order)
    unwatched.record(tx, place, report.regression_check)
    found = observation_period.of(patch_status_store.find(tx, *place))
    # The result of a check during a search is not stored, so that check does not replace the one that is due.
    if found is not None and place not in searches.running(tx, order.team_id):
        observation_period.put(tx, place, found.after_check(now))
    # The health check after a bake time may yet fail its target, which has a message of its own.
    if report.regression_check.regressions and not order.request_as(PatchSpec).verifies:
        news.announce_failures(tx, order.team_id, now)


def _is_to_be_watched(tx: Tx, patch: StoredOrder, report: PatchReport) -> bool:
    # A node also observes a patch with nothing to do, if others update its target.
    if report.regression_check is not None and patch.id in report.regression_check.patch_ids:
        return True
    verdict = patch_verdict.of(patch)
    if report.watch is None or report.rolled_back or not verdict.changed:
        return False
    agent = agent_store.find(tx, patch.agent_id)
    return agent is not None and capability.is_current(agent)


def _begin(tx: Tx, patch: StoredOrder, now: datetime) -> None:
    place, ended_at = status_update.place(tx, patch), patch.finished_at or now
    earlier = observation_period.of(patch_status_store.find(tx, *place))
    if earlier is not None and earlier.patched_at > ended_at:  # a late result
        return
    observation_period.put(tx, place, Period(patch_id=patch.id, patched_at=ended_at, due_at=ended_at + FIRST_DAY[0]))
