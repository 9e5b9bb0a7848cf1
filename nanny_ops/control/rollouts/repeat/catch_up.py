"""How often and when an incomplete patch is repeated. Each repetition is a try, with its snapshot and its checks."""

from dataclasses import replace

from nanny_ops.control.failures import condition
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import retry, verification, window
from nanny_ops.control.rollouts.repeat import progress
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic import incomplete
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch_report import PatchReport

#: Repetitions after a failed download; their pauses add up to half an hour, for the sync of a mirror.
FOR_DOWNLOAD = 5
#: The same if a person waits for the run, or for an image, since registries count the pulls.
BRIEFLY = 2


def is_wanted(run: Run, target: Target, own: FailureHistory) -> bool:
    """Return whether a target gets another try for the updates that its last one has left out."""
    tries = progress.record_of(target).tries
    if not tries or not tries[-1].is_incomplete or condition.needs_repair_check(own):
        return False
    report = patch_store.read_report(run.tx, tries[-1].order_id)
    if tries[-1].updates and not incomplete.lacks_updates(report):
        return False  # a try without work would pass, and hide what has failed
    return sum(one.is_incomplete for one in tries) <= _repetitions(run, target, report)


def wait_reason(run: Run, target: Target) -> str:
    """Return why a target pauses before its next try; empty if that is due."""
    record = progress.record_of(target)
    if target.step != "patch" or not progress.is_open(target) or record.is_search:
        return ""
    ended_at = verification.ended_at(run, record.tries[-1].order_id)
    if ended_at <= run.now < ended_at + retry.pause_after(run, len(record.tries) - 1):
        return "The patch was incomplete, and is retried."
    return ""


def recheck_before(run: Run, target: Target, machine: Candidate) -> StoredOrder | None:
    """Return the recheck that has to precede a repetition, if it is still due.

    The repetition compares the guest with its state of now, and would so excuse whatever has failed during the pause.
    """
    record, rounds = progress.record_of(target), target.orders.rounds
    if record.is_search or not record.kept:
        return None
    check = order_store.find(run.tx, target.orders.check)
    if check is not None and check.started_at is not None and check.request_as(PatchSpec).is_recheck:
        return None
    patched = replace(target, orders=replace(rounds[0], rounds=rounds))
    if patch_store.read_report(run.tx, rounds[0].patch).found == "stopped":  # it has not run since
        return None
    if not verification.can_compare(run, patched, machine):
        return None
    return verification.draft_recheck(run, patched, machine)


def _repetitions(run: Run, target: Target, report: PatchReport) -> int:
    if report.failed_packages():  # that version is held back now
        return 0
    if incomplete.lacks_only_repair(report):
        return 0
    if report.protection is not None and report.protection.kind == "backup" and report.protection.ours:
        return 1  # each try may cost another backup
    lacks_package = report.end == StepEnd.NO_NETWORK or any(package.why == "not_fetched" for package in report.left)
    # A repository that had failed before the run is probably gone for good.
    lacks_index = bool(report.not_refreshed) and not rollout_store.plan_of(run.tx, target).get("doubt")
    if lacks_package or lacks_index:
        return BRIEFLY if window.is_run_by_hand(run.tx, run.progress) else FOR_DOWNLOAD
    return BRIEFLY if incomplete.lacks_image(report) else 1
