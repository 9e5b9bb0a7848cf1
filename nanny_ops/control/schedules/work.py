"""The work of a schedule: its rollout, its node maintenance, or the orders that its agents hold."""

from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.maintenance import kind as maintenance_kind
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.maintenance import trial
from nanny_ops.control.maintenance import verdict as maintenance_verdict
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.pause import switch
from nanny_ops.control.rollouts import failure_recording, lock, rings_after_failure
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import ring as rollout_ring
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.state import Run as RolloutRun
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules import offline_order
from nanny_ops.control.schedules import span as schedule_span
from nanny_ops.control.schedules import terms as schedule_terms
from nanny_ops.control.schedules.store import offline_schedule_store, schedule_run_store, schedule_store
from nanny_ops.control.schedules.store.schedule_run_store import Run
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.windows.occurrence import Span
from nanny_ops.errors import NannyError, ValidationFailed
from nanny_ops.protocol import verdict as verdicts
from nanny_ops.protocol.maintenance import MaintenanceRequest
from nanny_ops.protocol.operation import OPEN, Outcome, Status
from nanny_ops.protocol.schedule import RunState, ScheduleRequest
from nanny_ops.protocol.text import printed_command
from nanny_ops.protocol.text.clock import micros
from nanny_ops.protocol.verdict import DOWN

#: Hours before a window at which approval is requested, at most.
APPROVAL_LEAD_HOURS = 24
STOPPED = frozenset({"halted", "paused", "aborting"})


class Started(NamedTuple):
    """The result of opening a window."""

    state: RunState
    order_id: str = ""
    reason: str = ""


def check(tx: Tx, team_id: str, request: ScheduleRequest) -> None:
    """Raise ValidationFailed for invalid terms, and for those that the kind of work does not support."""
    rollout_plan.check(tx, team_id, request)
    if request.policy.ignore_exclusion:
        sentence = "policy.ignore_exclusion: no schedule patches an excluded guest; include the guest instead."
        raise ValidationFailed(sentence, field="policy")
    if request.policy.emergency:
        sentence = "policy.emergency: a schedule always keeps the windows of guests; change the window instead."
        raise ValidationFailed(sentence, field="policy")
    staged: dict[str, object] = {"rings": request.rings, "approvers": request.approvers}
    staged |= {"after_failure": request.after_failure != "wait", "recheck_minutes": request.recheck_minutes}
    if request.offline:
        terms = staged | {"reboot": request.reboot != "never", "maintenance": request.maintenance}
        if names := [name for name, value in terms.items() if value]:
            sentence = f"offline: an agent cannot decide on {names[0]} without the control plane; leave one out."
            raise ValidationFailed(sentence, field="offline")
    if request.maintenance is not None:
        terms = staged | {"guests": set(request.select.kinds) - {"host"}}
        if names := [name for name, value in terms.items() if value]:
            sentence = f"maintenance: it patches nodes one after the other; leave out {names[0]}."
            raise ValidationFailed(sentence, field="maintenance")
        trial.require_reboot(request.maintenance, request.reboot)


def start(tx: Tx, schedule: Schedule, run: Run, now: datetime) -> Started:
    """Continue the unfinished work of a schedule, or start new work."""
    if schedule.definition.policy.mode == "apply" and (paused := switch.reason_against(tx, schedule.team_id, now)):
        return Started("skipped", "", paused)
    _end_failed(tx, schedule, now)
    if blocked := blockage(tx, schedule):
        return blocked
    earlier = unfinished(tx, schedule)
    if earlier is not None and _gives_way(tx, schedule, earlier, now):
        earlier = None
    held = offline_order.place(tx, schedule, run, now)
    if earlier is not None:
        return Started("open", earlier.id, "" if earlier.status == Status.PENDING else "Earlier work continues.")
    note = f"Targets in the schedules of their agents: {len(held)}." if held else ""
    if held or schedule.definition.select.updates:
        chosen = schedule_terms.choose(tx, schedule, now, can_wait=True)
        rest = {target.place for target in chosen.targets} - held
        has_unknown = any(item.why.startswith("unknown") and not item.kept_by for item in chosen.skipped)
        if not rest and (held or not has_unknown):
            return Started("open", "", note or "No target has such updates.")
    return _start_new(tx, schedule, run, held, note, now)


def _start_new(tx: Tx, schedule: Schedule, run: Run, held: Collection[TargetId], note: str, now: datetime) -> Started:
    try:
        if schedule.definition.maintenance:
            return Started("open", _start_maintenance(tx, schedule, run, now).id)
        span = None if run.occurrence is None else Span(now, run.end_at)
        return Started("open", _start_rollout(tx, schedule, now, span, held, _number(run)).id, note)
    except NannyError as error:  # raised before anything is written
        if error.details.get("left_out", {}).get("why") == "window":
            return Started("open", "", f"{note} {error.message}".strip())
        if _are_all_left_alone(tx, schedule, now):
            return Started("open", "", "All guests of the schedule are excluded or unsupported.")
        return Started("open" if held else "failed", "", f"{note} {error.message}{_way_out(tx, schedule, now)}".strip())


def blockage(tx: Tx, schedule: Schedule) -> Started | None:
    """Return the result of opening a window while earlier work is halted or paused; None if none is."""
    earlier = unfinished(tx, schedule)
    if earlier is not None and (state := _state(tx, earlier)) in STOPPED and not is_replaced(tx, schedule, earlier):
        return Started("blocked", earlier.id, f"{earlier.id} is {state}; resume or abort it.")
    return None


def request_early_approval(tx: Tx, schedule: Schedule, now: datetime) -> datetime | None:
    """Request approval for the next run ahead of time; return when to do so, if later."""
    if not schedule.definition.approvers or schedule.next_at is None or schedule.prepared_for == schedule.next_at:
        return None
    ahead = timedelta(hours=min(APPROVAL_LEAD_HOURS, schedule.definition.approval_hours / 2))
    if now < (ask_at := schedule.next_at - ahead):
        return ask_at
    schedule_store.change(tx, schedule, prepared_for=schedule.next_at)
    _end_failed(tx, schedule, now)
    if unfinished(tx, schedule) is None:
        with suppress(NannyError):  # tried again and reported when the window opens
            _start_rollout(tx, schedule, now, schedule_span.current_and_next(tx, schedule.id, now)[1])
    return None


def follow(tx: Tx, schedule: Schedule, run: Run | None, now: datetime) -> None:
    """Notify unfinished work that ``run`` is open, or that no run is."""
    order = unfinished(tx, schedule)
    if order is not None and order.kind == "maintenance":
        maintenance_kind.set_deadline(tx, order.id, run.end_at if run else now, now)
    elif order is not None:
        rollout_kind.wake(tx, schedule.id, now)


def withdraw_unstarted(tx: Tx, schedule: Schedule, now: datetime) -> None:
    """Abort a rollout that was planned ahead and has not started, since its schedule has changed."""
    order = unfinished(tx, schedule)
    if (
        order
        and (order.kind, order.status) == ("rollout", Status.PENDING)
        and not schedule_run_store.get_open(tx, schedule.id)
    ):
        rollout_kind.abort(RolloutRun.load(tx, order, now), "The schedule was changed.")


def abort(tx: Tx, schedule: Schedule, now: datetime) -> None:
    """Abort the unfinished work of a schedule that is deleted."""
    rollout_kind.abort_scheduled(tx, schedule.id, now)
    maintenance_kind.abort_scheduled(tx, schedule.id, now)


def is_running(tx: Tx, schedule: Schedule, run: Run) -> bool:
    """Return whether the work of an open run is in progress."""
    order = unfinished(tx, schedule)
    if order is not None and _state(tx, order) not in STOPPED:
        return order.status == Status.PENDING or _state(tx, order) != "waiting"
    return bool(offline_schedule_store.open_orders(tx, run))


def result(tx: Tx, run: Run) -> tuple[str, list[str], list[str]]:
    """Return the result of a run's work with counts of the orders that agents held, its remarks, and its troubles.

    Programs compare the result with ``ok``, so it names only the targets that are down or unprotected.
    """
    order = order_store.find(tx, run.order_id) if run.order_id else None
    counts = offline_schedule_store.count_orders(tx, run)
    words = [] if order is None else [order.outcome or _state(tx, order)]
    words += [f"{number} {outcome}" for outcome, number in counts.items()]
    if order is None:
        return ", ".join(words), [], []
    if order.kind == "rollout":
        found = rollout_verdict.of_troubled(tx, order.id)
    else:
        found = [maintenance_verdict.of(tx, order, node) for node in maintenance_store.progress_of(order).nodes]
    grave = verdicts.remarks(
        replace(one, reasons=[why for why in one.reasons if why.entry.level in DOWN or why.code == "no_protection"])
        for one in found
    )
    others = [text for text in verdicts.remarks(found, outcomes=order.outcome == "ok") if text not in grave]
    troubles = verdicts.remarks(found, outcomes=True) if order.outcome == "partial" and not counts else []
    return ", ".join(words + grave), others, troubles


def order_ids(run: Run) -> dict[str, str]:
    """Return ``rollout_id`` and ``maintenance_id`` of a run."""
    return {f"{kind}_id": run.order_id if run.order_id.startswith(kind) else "" for kind in ("rollout", "maintenance")}


def is_replaced(tx: Tx, schedule: Schedule, earlier: StoredOrder) -> bool:
    """Return whether failures have halted a rollout that the next run replaces; one that a user has halted stays."""
    if earlier.kind != "rollout" or not schedule.definition.continues:
        return False
    progress = rollout_store.get(tx, earlier.id)
    ring, counts = progress.rings[progress.ring], rollout_store.counts(tx, earlier.id)[progress.ring]
    is_untested = any(target.outcome == Outcome.UNTESTED for target in rollout_store.in_state(tx, progress, "failed"))
    reason = rollout_ring.failure_reason(ring, counts, is_last=ring is progress.rings[-1])
    return progress.state == "halted" and (bool(reason) or is_untested)


def _way_out(tx: Tx, schedule: Schedule, now: datetime) -> str:
    """Return a further sentence for a schedule whose selection matches nothing any more."""
    chosen = schedule_terms.choose(tx, schedule, now, can_wait=True)
    if chosen.targets or any(item.why != "gone" for item in chosen.skipped):
        return ""
    name = printed_command.quote(schedule.name)
    return f" Run 'nanny-ops schedule change {name}' with other targets, or remove the schedule."


def _are_all_left_alone(tx: Tx, schedule: Schedule, now: datetime) -> bool:
    """Return whether exclusions have left a schedule nothing to patch, which is no failure."""
    chosen = schedule_terms.choose(tx, schedule, now, can_wait=True)
    others = [item for item in chosen.skipped if item.why not in {"excluded", "template"}]
    return not chosen.targets and not others and any(item.kept_by for item in chosen.skipped)


def _end_failed(tx: Tx, schedule: Schedule, now: datetime) -> None:
    if (earlier := unfinished(tx, schedule)) is None or not is_replaced(tx, schedule, earlier):
        return
    run = RolloutRun.load(tx, earlier, now)
    for target in rollout_store.in_state(tx, run.progress, "failed"):  # an earlier release has recorded nothing
        if not failure_history.at(tx, target.place).order_id:
            failure_recording.record(tx, run.request, target, rollout_verdict.of(target))
    rollout_kind.abort(run, f"{run.order.reason} The next run of the schedule took over.")


def _gives_way(tx: Tx, schedule: Schedule, earlier: StoredOrder, now: datetime) -> bool:
    """End a rollout that waits for locked guests or has run out of time, so that the others do not lose this window.

    One with approvals continues, since a new one would have to be approved while its window is open.
    """
    if earlier.kind != "rollout" or schedule.definition.approvers:
        return False
    run = RolloutRun.load(tx, earlier, now)
    if run.is_last_ring and lock.are_all_that_is_left(run):
        reason = "The next run of the schedule patches the guests that were locked."
    elif schedule.definition.widens and _leaves_rest_to_next(run):
        reason = "The next run of the schedule begins with the targets that did not fit into the window."
    else:
        return False
    return rollout_kind.abort(run, reason).status not in OPEN


def _leaves_rest_to_next(run: RolloutRun) -> bool:
    """Return whether a new run can take the targets for which a rollout had no time.

    It goes on itself if it is meant to take several windows, has a target in the midst of its steps, or has missed
    one for the second time: a new run might never get to that target's ring.
    """
    progress = run.progress
    if progress.state != "waiting" or run.order.status != Status.RUNNING or run.request.policy.mode != "apply":
        return False
    if progress.ring < rings_after_failure.last_ordinary(progress.rings):
        return False
    if any(ring.bake_seconds for ring in progress.rings):
        return False
    return not any(
        row.state == "running" or (row.state == "pending" and (row.step != "patch" or planned.was_missed))
        for row, planned in rollout_plan.load(run.tx, progress, run.request).entries
    )


def unfinished(tx: Tx, schedule: Schedule) -> StoredOrder | None:
    """Return the rollout or maintenance of a schedule that has not ended."""
    if (progress := rollout_store.open_of_schedule(tx, schedule.id)) is not None:
        return order_store.find(tx, progress.operation_id)
    order = order_store.find(tx, key) if (key := schedule_run_store.last_order(tx, schedule.id)) else None
    return order if order is not None and order.status in OPEN else None


def _state(tx: Tx, order: StoredOrder) -> str:
    return rollout_store.get(tx, order.id).state if order.kind == "rollout" else maintenance_kind.state(tx, order.id)


def _start_rollout(
    tx: Tx,
    schedule: Schedule,
    now: datetime,
    span: Span | None,
    leave_out: Collection[TargetId] = (),
    occurrence: int | None = None,
) -> StoredOrder:
    person, request = schedule_terms.operator(schedule), schedule_terms.to_rollout(schedule)
    return rollout_kind.start(tx, person, request, now, schedule.id, leave_out, occurrence=occurrence, span=span)


def _start_maintenance(tx: Tx, schedule: Schedule, run: Run, now: datetime) -> StoredOrder:
    terms = schedule.definition
    hosts = sorted(schedule_terms.choose(tx, schedule, now).targets, key=lambda host: host.name)
    if not hosts:
        raise ValidationFailed("No node fits the selection; change it.")
    request = MaintenanceRequest(
        **vars(terms.maintenance),
        nodes=[host.agent.id for host in hosts if host.agent],
        policy=terms.policy,
        reboot=terms.reboot,
        reboot_timeout_seconds=terms.reboot_timeout_seconds,
        service_tags=terms.service_tags,
        team_id=schedule.team_id,
    )
    person = schedule_terms.operator(schedule)
    return maintenance_kind.start(
        tx, person, request, now, schedule_id=schedule.id, not_after=run.end_at, occurrence=_number(run)
    )


def _number(run: Run) -> int | None:
    """Return the number from which the id of a run's order is derived, so that a restore gives the same id."""
    return None if run.occurrence is None else micros(run.occurrence)
