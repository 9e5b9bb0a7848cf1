"""The plan of a rollout: its targets by ring with their expected changes, and the hash that approvals bind to."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, fields, replace
from datetime import datetime
from functools import partial
from typing import Any

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import own_machine, selection, selection_warning
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.orders import capacity as order_capacity
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records import options
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.patching import safeguards
from nanny_ops.control.rollouts import (
    as_shown,
    canary,
    guest_window,
    missed,
    rings_after_failure,
    version_forecast,
    window,
)
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.rollouts import ring as rollout_ring
from nanny_ops.control.rollouts.forecast import Entry, Planner
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Progress, RingProgress
from nanny_ops.control.rollouts.timing import Workload
from nanny_ops.control.scripts import scripts
from nanny_ops.control.support.digest import digest_of
from nanny_ops.control.update_status import cve
from nanny_ops.control.windows import window_service
from nanny_ops.control.windows.occurrence import Span
from nanny_ops.errors import Conflict, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.rollout import (
    FINAL_STATES,
    MAX_TARGETS,
    PlannedRing,
    PlannedTarget,
    Ring,
    RolloutPlan,
    RolloutRequest,
    RolloutTerms,
)
from nanny_ops.protocol.selection import Skipped
from nanny_ops.protocol.text.clock import EPOCH, stamp

#: Windows that are searched for the estimated end, and digits that identify a hash.
WINDOWS, SHORT_HASH = 60, 12


@dataclass(frozen=True)
class Plan:
    """Rings, their targets in order, and the targets that were left out."""

    request: RolloutRequest
    rings: list[RingProgress]
    entries: list[Entry]
    skipped: list[Skipped]

    def workload(self, tx: Tx) -> Workload:
        """Return its targets under the present limits."""
        return Workload(
            self.rings, self.entries, order_capacity.stored_bounds(tx), serial=self.request.policy.mode == "apply"
        )

    def digest(self) -> str:
        """Return the hash of everything that an approver agrees to."""
        # A subclass may have other defaults than the record that is stored.
        terms = msgspec.convert(msgspec.to_builtins(self.request), RolloutTerms)
        targets = [
            (
                row.ring,
                row.place,
                row.name,
                plan.services,
                plan.packages,
                plan.reboot,
                plan.gap_in_hash(),
                *plan.image_updates,
                *plan.application_updates,
            )
            for row, plan in self.entries
        ]
        return digest_of([terms, self.request.window, self.request.until, msgspec.to_builtins(targets)])


def is_hash(given: str, digest: str) -> bool:
    """Return whether a text is a hash or a long enough prefix of it."""
    return len(given) >= SHORT_HASH and digest.startswith(given.lower())


def check(tx: Tx, team_id: str, terms: RolloutTerms) -> None:
    """Check terms regardless of their targets. Raises ValidationFailed, and NotFound for a script."""
    try:
        storable = b"\\u0000" not in msgspec.json.encode([getattr(terms, field.name) for field in fields(RolloutTerms)])
    except UnicodeError:
        storable = False
    if not storable:
        raise ValidationFailed("A text has a NUL character or is not valid Unicode; remove it.")
    if not terms.all and selection.is_empty(terms.select):
        raise ValidationFailed("select: give at least one criterion, or all: true.", field="select")
    if not terms.policy.emergency.isprintable():
        raise ValidationFailed("policy.emergency: use printable characters only.", field="policy")
    if terms.policy.expires_at:
        raise ValidationFailed("policy.expires_at: leave it out; the window limits the tasks.", field="policy")
    if terms.policy.mode == "dry-run" and terms.reboot != "never":
        raise ValidationFailed("reboot: a dry run reboots nothing; use never, or the mode apply.", field="reboot")
    for name, default in (("if_gone", "skip"), ("if_untested", "install")):
        if terms.versions != "tested" and getattr(terms, name) != default:
            raise ValidationFailed(f"{name}: has no effect unless versions is tested.", field=name)
    patch_kind.check_arguments(terms.policy)
    options.check(tx, terms.policy, "lxc:0", team_id)
    cve.check(tx, terms.policy)
    if terms.policy.script_id:
        scripts.named(tx, terms.policy.script_id, [team_id])
    rollout_ring.check(terms.rings)


def make(
    tx: Tx,
    team_id: str,
    request: RolloutRequest,
    now: datetime,
    only: Callable[[TargetId], bool] | None = None,
    *,
    start: datetime | None = None,
    span: Span | None = None,
) -> Plan:
    """Plan a rollout, optionally for some of its targets only; nothing is written. Raises as :func:`check`.

    ``span`` is the run of its schedule, in which it waits for the windows of guests.
    """
    with tx.together():  # nothing is written, but each row is read only once
        return _make(tx, team_id, request, now, only, start, span)


def _make(
    tx: Tx,
    team_id: str,
    request: RolloutRequest,
    now: datetime,
    only: Callable[[TargetId], bool] | None,
    start: datetime | None,
    span: Span | None,
) -> Plan:
    check(tx, team_id, request)
    chosen = _choose(tx, team_id, request, start or now)
    wanted = [target for target in chosen.targets if only is None or only(target.place)]
    if request.as_shown:
        as_shown.check(tx, team_id, request)
        shown = as_shown.places(tx, request.as_shown)
        wanted = [target for target in wanted if target.place in shown]
    wanted = cve.exposed(tx, request.policy, wanted, now)
    if len(wanted) > MAX_TARGETS:
        message = f"{len(wanted)} targets match, and a rollout may have {MAX_TARGETS}; narrow the selection"
        raise ValidationFailed(f"select: {message}.", field="select")
    targets, refused = _accepted(tx, team_id, request, wanted, now)
    spans = [Span(start, start)] if start else _first_span(tx, team_id, request, now)
    span = span or next(iter(spans), Span(now, now))
    targets, closed = guest_window.divide(Availability(tx, team_id, (), now), request, targets, span)
    skipped = [*refused, *closed, *chosen.skipped]
    if not targets:
        # The others that are skipped may not have the CVE at all.
        named = closed if closed and request.policy.cves else skipped
        raise _no_target(tx, team_id, request, named, now)
    # A canary that is up to date drops out of a selection by updates, and that is not an error.
    strict = only is None and not (request.select.updates or request.policy.cves)
    starts = [one.start for one in spans]
    return Plan(request, *_in_rings(tx, team_id, request, targets, now, starts, strict=strict), skipped)


def _choose(tx: Tx, team_id: str, request: RolloutRequest, start: datetime) -> selection.SelectionResult:
    return selection.choose(
        tx,
        team_id,
        request.select,
        request.exclude,
        start_stopped=request.policy.start_stopped,
        patching=selection.Patching(request.policy, start, checks_first=request.continues),
        can_wait=True,
    )


def _no_target(
    tx: Tx, team_id: str, request: RolloutRequest, skipped: Sequence[Skipped], now: datetime
) -> ValidationFailed:
    """Return the error for an empty plan; its details have the warnings, and the first target that is left out."""
    details: dict[str, Any] = {"field": "select", "targets": 0}
    if warnings := selection_warning.find(tx, team_id, request.select, request.exclude):
        details["warnings"] = list(warnings)
    actions = [Action.LIST_GUESTS()]
    cause = f"See {actions[0].quoted}."
    # The selection is right for these, and their reason has the way out.
    hindered = [one for one in skipped if one.why in {"unknown", "no_agent", "refused"}]
    if skipped:
        # Clients count an exclusion or a closed window as success, so neither may hide a guest that is stopped.
        first = min(hindered or skipped, key=lambda one: (one.why == "template", one.why in {"excluded", "window"}))
        details["left_out"] = {"name": first.name, "why": first.why, "reason": first.reason}
        actions = first.actions
        cause = first.reason if first.why == "window" else f"{first.name} is skipped: {first.reason}"
    reason = " ".join([*warnings, cause])
    is_closed = details.get("left_out", {}).get("why") == "window"
    if request.policy.cves and not is_closed:
        advice = cve.nobody(tx, team_id, request.policy, Advice.restored(reason if skipped else "", actions), now)
        message, actions = f"select: {advice}", advice.actions
    elif hindered or is_closed:
        message = " ".join(["No target can be patched.", cause, *warnings])
    else:
        message = f"select: no target can be patched; change the selection. {reason}"
    return ValidationFailed(Advice.restored(message, actions), **details)


def left_out_reason(error: ValidationFailed) -> Advice:
    """Return why the first target was left out of a plan that has none left; for other errors, their message."""
    return Advice.of_error(error, error.details.get("left_out", {}).get("reason"))


def _in_rings(
    tx: Tx,
    team_id: str,
    request: RolloutRequest,
    targets: Sequence[Candidate],
    now: datetime,
    starts: Sequence[datetime],
    *,
    strict: bool,
) -> tuple[list[RingProgress], list[Entry]]:
    """Plan the targets and then divide them, since the choice of a canary depends on their plans."""
    planner = Planner(tx, team_id, request, now)
    planner.expect(targets, starts)
    by_place = {target.place: planner.plan(target, 0, 0) for target in sorted(targets, key=lambda item: item.place)}

    def canaries(among: list[Candidate]) -> dict[TargetId, str]:
        chosen = canary.choose(tx, among, {place: planned for place, (_, planned) in by_place.items()}, now)
        for place, why in chosen.items():
            by_place[place] = by_place[place][0], replace(by_place[place][1], canary=why)
        return chosen

    own = own_machine.places(tx, team_id, targets) if request.policy.mode == "apply" else ()
    divide = partial(rollout_ring.divide, strict=strict, own=own, canaries=canaries)
    wanted = safeguards.rings_for(request, len(targets))
    if request.continues:
        doubted = {place for place, (_, planned) in by_place.items() if planned.doubt}
        # The check that may show a repair has to precede the turn of the target's partners.
        ordered = sorted(targets, key=lambda target: not by_place[target.place][1].needs_repair)
        rings = rings_after_failure.divide(wanted, ordered, doubted, own, divide)
    else:
        rings = divide(wanted, targets)
    behind = missed.find(tx, team_id, request, now)
    entries: list[Entry] = []
    for number, (ring, members) in enumerate(rings):
        in_turn = members if ring.name == rings_after_failure.NAME else missed.first(members, behind)
        for row, planned in (by_place[target.place] for target in in_turn):
            row.ring, row.position = number, len(entries)
            entries.append((row, replace(planned, was_missed=True) if row.place in behind else planned))
    return [ring for ring, _ in rings], entries


def save(tx: Tx, progress: Progress, plan: Plan) -> None:
    """Store a plan for a rollout."""
    progress.rings, progress.plan_hash = plan.rings, plan.digest()
    entries = [(row, msgspec.to_builtins(planned)) for row, planned in plan.entries]
    rollout_store.put_plan(tx, progress.operation_id, entries, msgspec.to_builtins(plan.skipped))


def load(tx: Tx, progress: Progress, request: RolloutRequest) -> Plan:
    """Return the stored plan of a rollout."""
    planned, skipped = rollout_store.get_plan(tx, progress.operation_id)
    entries = [(row, msgspec.convert(plan, PlannedTarget)) for row, plan in planned]
    return Plan(request, progress.rings, entries, msgspec.convert(skipped, list[Skipped]))


def replan(tx: Tx, progress: Progress, request: RolloutRequest, now: datetime, *, reselect: bool) -> Plan:
    """Plan again: everything with ``reselect``, else the targets that have not been patched."""
    if reselect:
        with suppress(ValidationFailed, NotFound):  # no target or no canary is left; the old ones will say why
            spans = window.upcoming(tx, progress, now, 1) if progress.schedule_id else ()
            span = next((Span(max(one.start, now), one.end) for one in spans), None)
            return make(tx, progress.team_id, request, now, span=span)
    plan, planner = load(tx, progress, request), Planner(tx, progress.team_id, request, now)
    rows = [row for row, _ in plan.entries if (row.state, row.step) == ("pending", "patch")]
    todo = [(row, machine) for row in rows if (machine := planner.fleet.find(row.place))]
    planner.expect(
        [machine for _, machine in todo],
        [max(span.start, now) for span in window.upcoming(tx, progress, now, 1)],
    )
    for row, machine in sorted(todo, key=lambda pair: pair[0].scope):
        _, planned = planner.plan(machine, row.ring, row.position)
        plan.entries[row.position] = (row, replace(planned, was_missed=plan.entries[row.position][1].was_missed))
    return plan


def add_latecomers(tx: Tx, progress: Progress, request: RolloutRequest, now: datetime) -> bool:
    """Add the guests that were left out only for their status and run now; return whether there were any.

    They join the last ordinary ring, or the current one if that has passed. ``progress`` is changed, and the caller
    saves it. A plan that somebody has agreed to gets no further targets, and neither does a retry.
    """
    if request.approvers or request.plan_hash or request.as_shown or progress.rings[-1].recheck is not None:
        return False
    ring = max(rings_after_failure.last_ordinary(progress.rings), progress.ring)
    late = _latecomers(tx, progress, request, now) if not progress.rings[ring].skipped else []
    if not late:
        return False
    plan = load(tx, progress, request)
    own = own_machine.places(tx, progress.team_id, late) if request.policy.mode == "apply" else ()
    if own and plan.rings[-1].name != rollout_ring.OWN_RING:
        plan.rings.append(rollout_ring.to_progress(Ring(name=rollout_ring.OWN_RING, concurrency=1), len(own)))
    planner = Planner(tx, progress.team_id, request, now)
    planner.expect(late, [now])
    for target in sorted(late, key=lambda one: one.place):
        number = len(plan.rings) - 1 if target.place in own else ring
        plan.entries.append(planner.plan(target, number, len(plan.entries)))
    added = {(target.target, target.name) for target in late}
    still_out = [item for item in plan.skipped if (item.target, item.name) not in added]
    save(tx, progress, replace(plan, skipped=still_out))
    return True


def _latecomers(tx: Tx, progress: Progress, request: RolloutRequest, now: datetime) -> list[Candidate]:
    """Return the guests that a plan has left out for their status, and for which an order could be placed now."""
    rows, skipped = rollout_store.names_in_plan(tx, progress.operation_id)
    # A guest that is left out has no scope, and its node may have changed.
    left_out = {(item["target"], item["name"]) for item in skipped if item["why"] in selection.FOR_STATUS}
    if not left_out:
        return []
    order = order_store.find(tx, progress.operation_id)
    if order is None or order.request.get("retry_of"):
        return []
    planned = {row.place for row in rows}
    late = [
        target
        for target in _choose(tx, progress.team_id, request, now).targets
        if (target.target, target.name) in left_out and target.place not in planned
    ]
    late = cve.exposed(tx, request.policy, late, now)[: MAX_TARGETS - len(rows)]
    return _accepted(tx, progress.team_id, request, late, now)[0]


def to_response(tx: Tx, progress: Progress, plan: Plan, now: datetime) -> RolloutPlan:
    """Return a plan as the API shows it."""
    work, start = plan.workload(tx), max(now, progress.bake_until or EPOCH)
    end = work.end(window.upcoming(tx, progress, now, WINDOWS), start)
    entries = plan.entries
    if progress.state not in FINAL_STATES:
        entries = version_forecast.with_warnings(tx, progress.team_id, plan.request, entries)
    rings = [
        PlannedRing(
            name=ring.name,
            concurrency=ring.concurrency,
            widen=ring.widen,
            bake_seconds=ring.bake_seconds,
            error_budget=ring.error_budget,
            accept=ring.accept,
            targets=[planned for row, planned in entries if row.ring == number],
        )
        for number, ring in enumerate(plan.rings)
    ]
    return RolloutPlan(
        hash=progress.plan_hash or plan.digest(),
        request=plan.request,
        rings=rings,
        skipped=plan.skipped,
        estimate_seconds=int((start - now).total_seconds()) + work.seconds(),
        estimated_end=stamp(end) if end and progress.state not in FINAL_STATES else None,
        unmatched=[]
        if progress.state in FINAL_STATES
        else selection_warning.find(tx, progress.team_id, plan.request.select, plan.request.exclude),
    )


def _first_span(tx: Tx, team_id: str, request: RolloutRequest, now: datetime) -> list[Span]:
    """Return when a rollout will begin, and the end of its window; nothing if that does not open again."""
    if not request.window:
        return [Span(now, now)]
    spans = window_service.current_and_next(tx, window_service.WINDOWS.get(tx, [team_id], request.window).id, now)
    return [Span(max(span.start, now), span.end) for span in spans if span][:1]


def _accepted(
    tx: Tx, team_id: str, request: RolloutRequest, targets: Sequence[Candidate], now: datetime
) -> tuple[list[Candidate], list[Skipped]]:
    """Return the targets for which an order could be placed now, and the others with the reason."""
    accepted, refused = [], []
    # The selection has decided on exclusions, and one may end before the start.
    request = replace(request, policy=replace(request.policy, ignore_exclusion=True))
    selection.read_ahead(tx, team_id, targets)
    for target in targets:
        try:
            rollout_order.draft(tx, request, target, "patch", "", now)
            accepted.append(target)
        except NoScriptForTarget as error:
            refused.append(selection.without_script(target, error))
        except (Conflict, ValidationFailed) as error:
            refused.append(selection.skipped(target, "refused", Advice.of_error(error)))
    return accepted, refused
