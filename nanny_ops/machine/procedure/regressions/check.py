"""The regression check: compare a target with its good state, and its logs with the days before its patches."""

from dataclasses import dataclass, field, replace
from datetime import datetime

from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.plan import RegressionPlan
from nanny_ops.machine.procedure import reachability, target_query
from nanny_ops.machine.procedure.health import baseline_transfer
from nanny_ops.machine.procedure.health.baseline import BaselineStore
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.regressions import changes, events, foreign, retest, start_period, tracking
from nanny_ops.machine.procedure.regressions.period import Period, PeriodStore
from nanny_ops.machine.procedure.regressions.seen import Seen
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.regression import FAILS, MAX_ENTRIES, RegressionCheck
from nanny_ops.protocol.text.plural import counted

NO_RECORD = "This node has no record of the target's state before its patch."
REPLACED = "The patched system was replaced by another system."
FORBIDDEN = "This node's policy allows no patch of the target, and so no regression check."
LOGS_FORBIDDEN = "The logs were not read: another node patched the guest, and this node's policy limits investigations."


@dataclass
class _Tested:
    """As in ``RegressionCheck``."""

    keys: list[str] = field(default_factory=list)
    clock_ahead: int = 0


def alone(context: JobContext) -> RunResult:
    """Run the check in place of a script."""
    record(context)
    result = context.journal.facts.regression_check
    if result is None or context.cancelled:
        return RunResult(Outcome.CANCELLED, "The task was cancelled.")
    failing = [one for one in result.regressions if one.state == FAILS]
    summary = f"The regression check found {counted(len(failing), 'failure')}."
    sentences = [summary, *result.unread] if failing or not result.unread else result.unread
    return RunResult(Outcome.NOTHING_TO_DO, " ".join(sentences)[:2000])


def record(context: JobContext) -> None:
    """Run the check if the order asks for it, and record its result; a failure never changes the job's outcome."""
    plan = context.job.regression_check
    if plan is None or context.cancelled or context.journal.facts.regression_check is not None:
        return
    store, period, unread, tested = PeriodStore.of(context), None, list[str](), _Tested()
    try:
        period = store.read()
        period = _checked(context, plan, period, unread, tested)
        if period is None:
            store.remove()
        else:
            store.write(period)
    except (MachineError, StepFailed) as error:
        unread.append(str(error))
    except OSError as error:
        unread.append(f"The node could not keep the result: {error.strerror}.")
    result = RegressionCheck(unread=[plain(text)[:1024] for text in dict.fromkeys(unread)][:MAX_ENTRIES])
    if period is not None:
        result = replace(result, patch_ids=[patch.id for patch in period.patches], regressions=period.reported)
        result = replace(result, unwatched=[text[:1024] for text in period.unwatched])
    if plan.tested:
        result = replace(result, tested=tested.keys, clock_ahead=tested.clock_ahead)
    context.remember(regression_check=result)


def read_logs(
    target: Commands, period: Period, look: Sample, now: datetime, unread: list[str], *, may_read: bool
) -> tuple[Period, Seen]:
    """Count the events in the logs and read the later changes; what fails is added to ``unread``."""
    queries = [changes.query(period.installations[0].began)]
    if may_read:
        queries.append(events.query(period.good_days, period.good_state.before, period.regressions))
    listed, *logs = target_query.run_queries(target, queries)
    seen = Seen(symptoms=[], changes=changes.read(listed))
    if not seen.changes.versions:
        unread.append(changes.UNREAD)
    counted_days = period.good_days
    period = foreign.noted(period, seen.changes, look, now)
    if not logs:
        unread.append(LOGS_FORBIDDEN)
        return period, seen
    if period.good_days != counted_days:  # the restarts of a foreign update count as little as those of a patch
        again = events.query(period.good_days, period.good_state.before, period.regressions)
        logs = target_query.run_queries(target, [again])
    found = events.read(period.good_days, logs[0], period.installations)
    unread += found.unread
    seen = replace(seen, symptoms=found.symptoms, has_read_logs=found.is_read)
    return replace(period, good_days=found.good_days, unwatched=found.unwatched), seen


def _checked(
    context: JobContext, plan: RegressionPlan, period: Period | None, unread: list[str], tested: _Tested
) -> Period | None:
    """Return the period after this check. Raises MachineError and StepFailed if the check shows nothing."""
    if not plan.is_allowed:
        raise MachineError(FORBIDDEN)
    _require_sight(context)
    period = _adopted(context, plan, period) or period
    if period is None:
        raise MachineError(NO_RECORD)
    earlier, period = period, retest.reopened(period, plan.tested)
    if not period.is_due(context.now()):
        return period
    present = retest.read_states(context, period, plan.tested)
    tested.clock_ahead = retest.clock_ahead(context, present)
    if present.look.served.system != period.system:
        unread.append(REPLACED)
        return None
    if present.symptoms or present.stopped:
        _require_sight(context)
    unread += present.unread
    of_servers = [(began + tested.clock_ahead, ended + tested.clock_ahead) for began, ended in plan.server_work]
    period = replace(period, good_days=events.with_own_work(period.good_days, [*of_servers, *present.spans]))
    may_read = plan.may_read_logs or not period.good_state.is_carried
    period, seen = read_logs(context.target, period, present.look, context.now(), unread, may_read=may_read)
    seen = replace(seen, symptoms=[*present.symptoms, *seen.symptoms], look=present.look, may_read_logs=may_read)
    seen = replace(
        seen, stopped=present.stopped, unsettled=present.unsettled, tested=plan.tested, accepted=plan.accepted
    )
    period = tracking.updated(context.target, period, seen, context.now(), unread)
    period, tested.keys = retest.judged(context, earlier, period, seen, unread)
    return period


def _require_sight(context: JobContext) -> None:
    """Raise MachineError for a guest that is off, moving or busy, whose state says nothing about its patch."""
    seen = reachability.look(context.pve)
    if seen.is_stopped or context.journal.facts.was_stopped:
        raise MachineError("The guest is stopped, so it was not checked.")
    if why := seen.moved or seen.busy:
        raise MachineError(why)


def _adopted(context: JobContext, plan: RegressionPlan, period: Period | None) -> Period | None:
    """Return the period of a newer patch that another node has run, or an agent of an earlier release."""
    if period is not None and any(patch.id == plan.patch_id for patch in period.patches):
        return None
    own = BaselineStore.of(context).read(context.job.vmid, plan.patch_id)
    if own is not None and period is not None:  # that patch had nothing to observe
        return None
    baseline = own or baseline_transfer.unpack(plan.carried, plan.patch_id)
    if baseline is None or (period is not None and baseline.before.time <= period.patches[-1].began):
        return None
    packages = [PackageChange(name=name[:255], version=version[:255]) for name, version in baseline.packages.items()]
    return start_period.extended(context, None, baseline, packages)
