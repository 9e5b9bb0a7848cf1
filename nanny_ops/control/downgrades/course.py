"""The course of a downgrade: which order follows the one that has ended.

Named updates are downgraded together, and then checked. A search checks first, and then tries one update at a time.
It does not halve them as the night does: to narrow a half down, it would have to break a working guest again by day.
"""

from dataclasses import replace
from datetime import datetime, timedelta

import msgspec

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import ending, steps, symptoms
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import DowngradeSpec, Progress, Step
from nanny_ops.control.orders import lifecycle, order_kind, order_service, parent
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import downgrade as patch_downgrade
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.failure import downgrade_effect, failure_history, recent_updates
from nanny_ops.control.patching.failure.downgrade_effect import Downgraded
from nanny_ops.control.patching.store import patch_store
from nanny_ops.errors import Conflict, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol.operation import GOOD, OPEN, Outcome, Status
from nanny_ops.protocol.patch_report import restored
from nanny_ops.protocol.verdict import DOWN

#: For how long a search waits for a client or a job to use a downgraded version, and how often it looks.
PATIENCE, CHECK_INTERVAL = timedelta(minutes=20), timedelta(minutes=2)
#: How often a step that has not begun is looked at; only its end wakes the downgrade.
START_INTERVAL = timedelta(seconds=10)
#: The outcomes with which the node declines one update, as when another package depends on it.
_DECLINED = (Outcome.REFUSED, Outcome.SCRIPT_FAILED, Outcome.NOTHING_TO_DO)


def advance(tx: Tx, order: StoredOrder, now: datetime) -> datetime | None:
    """Take the next step; return when another one is due, unless an order ends before."""
    spec, progress = order.request_as(DowngradeSpec), order.result_as(Progress)
    last = order_store.find(tx, progress.orders[-1]) if progress.step else None
    if last is not None and last.status in OPEN:
        return _await_step(tx, order, progress, last, now)
    if order.status == Status.PENDING:
        order = lifecycle.move(tx, order, Status.RUNNING, now, started_at=now)
    if (agent := agent_store.get(tx, spec.agent_id, [order.team_id])) is None:
        _finish(tx, order, progress, Outcome.TARGET_LOST, "Its agent has left the team.", now)
        return None
    try:
        course = _Course(tx, order, progress, Machine.read(tx, agent, spec.vmid), now)
        course.follow(last)
    except (Conflict, NotFound, NoScriptForTarget, ValidationFailed) as error:
        outcome = Outcome.PARTIAL if progress.has_changed else Outcome.REFUSED
        _finish(tx, order, progress, outcome, f"The next step was refused: {error.message}", now)
        return None
    return course.due_at


def _await_step(tx: Tx, order: StoredOrder, progress: Progress, step: StoredOrder, now: datetime) -> datetime | None:
    """Show why a step is held back, and its activity again once it has begun."""
    cause = order_kind.waiting_for(step)
    reason = order_kind.WAITS + cause if cause and step.asked_at is not None else progress.activity
    if reason != order.reason and not progress.is_cancelled:
        lifecycle.change(tx, order, reason=reason, updated_at=now)
    return now + START_INTERVAL if cause else None


class _Course:
    def __init__(self, tx: Tx, order: StoredOrder, progress: Progress, machine: Machine, now: datetime) -> None:
        self._tx, self._order, self._progress, self._machine, self._now = tx, order, progress, machine, now
        self._spec = order.request_as(DowngradeSpec)
        self._drafts = steps.Drafts(tx, machine, self._spec, order.created_by, now)
        self.due_at: datetime | None = None

    def follow(self, last: StoredOrder | None) -> None:
        step, self._progress.step = self._progress.step, ""
        if last is None:
            self._begin()
        elif step == "check":
            self._after_check(last)
        elif step == "downgrade":
            self._after_downgrade(last)
        else:
            self._after_reinstall(last)

    def _begin(self) -> None:
        if self._progress.waiting and not self._spec.search:
            self._downgrade(self._progress.waiting)
        else:
            self._check()

    def _downgrade(self, sources: list[str]) -> None:
        updates = [one for one in self._machine.updates if one.source in sources]
        if not updates:
            raise Conflict(f"The update of {sources[0]} is no longer installed.")
        self._place("downgrade", self._drafts.downgrade(updates), f"Downgrading {ending.sources(updates)}.")

    def _after_downgrade(self, patch: StoredOrder) -> None:
        progress, verdict = self._progress, patch_verdict.of(patch)
        report = restored(patch_store.report_of(self._tx, patch.id) or {})
        progress.on_trial = [] if report.rolled_back else report.downgraded
        progress.has_changed |= bool(progress.on_trial) or verdict.changed is not False
        progress.needs_reboot = bool(report.reboot_required)
        progress.not_restarted = [one.name for one in downgrade_effect.not_restarted(report, progress.on_trial)]
        progress.is_worse = verdict.level in DOWN
        source = progress.waiting.pop(0) if self._spec.search else ""
        if progress.on_trial:
            progress.changed_at, progress.symptom = patch_downgrade.ended_at(patch, self._now), "unknown"
        # The downgrade of an innocent update is partial if it cannot restart the service that is broken anyway.
        is_done = patch.outcome in GOOD or (self._spec.search and patch.outcome == Outcome.PARTIAL)
        if progress.on_trial and is_done and not progress.is_worse:
            self._check()
        elif self._spec.search and progress.on_trial:
            progress.is_worse = True
            self._reinstall()
        elif self._spec.search and patch.outcome in _DECLINED and verdict.changed is False:
            progress.skipped.append(source)
            recent_updates.remember_try(self._tx, self._machine.place, source, self._now)
            self._try_next()
        else:
            self._fail(patch, "The downgrade")

    def _check(self) -> None:
        if self._progress.symptoms:
            self._place("check", self._drafts.check(self._progress.symptoms), "Checking for the symptom.")
        else:
            self._succeed(f"{self._note_restarts()} {ending.unseen(self._machine, self._progress)}".strip())

    def _judged(self) -> list[Downgraded]:
        """Return the downgrades that a check judges; for a repeated request, the earlier ones of its packages."""
        done = recent_updates.record_of(self._machine.status).downgraded
        names = [entry.partition("=")[0] for entry in self._spec.packages]
        return [one for one in done if one.update in self._progress.on_trial or any(map(one.update.has, names))]

    def _note_restarts(self) -> str:
        """Record the services that the downgrade waits for, and return the sentences on them; empty without any."""
        services = downgrade_effect.waiting(self._machine.status, self._judged())
        self._progress.waits_for = [one.name for one in services]
        return ending.not_in_effect(self._machine, services) if services else ""

    def _after_check(self, check: StoredOrder) -> None:
        progress = self._progress
        progress.changed_at = max([progress.changed_at, *(one.at for one in self._judged())])
        states = symptoms.read(self._tx, self._machine, check, progress.symptoms, progress.changed_at)
        progress.symptoms = [key for key, state in states.items() if state != "ended"]
        progress.symptom = "stays" if "stays" in states.values() else "unknown"
        if states.get(symptoms.DAMAGE) == "ended" and progress.on_trial:
            guilty, others = (recent_updates.versions_of(*part) for part in (progress.on_trial, self._machine.updates))
            failure_history.blame_downgraded(self._tx, self._machine.place, guilty, others)
        if "ended" in states.values():
            progress.guilty, progress.on_trial = progress.downgraded, []
        if not progress.symptoms:
            progress.symptom = "ended"
            self._succeed(ending.ended(self._machine, progress))
        elif restarts := self._note_restarts():
            progress.symptom = "unknown"
            if self._spec.search:
                self._end(Outcome.UNKNOWN, f"{restarts} Then repeat the search, which goes on from here.")
            else:
                check_again = f"Then check with 'nanny-ops patch {self._machine.named} --dry-run'."
                self._end(Outcome.PARTIAL, f"{restarts} {check_again}")
        elif progress.symptom == "stays":
            self._after_symptom_stays()
        else:
            self._after_no_answer(check)

    def _after_no_answer(self, check: StoredOrder) -> None:
        progress = self._progress
        unread = symptoms.unread_probe(self._tx, check, progress.symptoms)
        has_looked = check.outcome in (*GOOD, Outcome.PARTIAL) and not unread
        why, undo = ending.not_known(check, unread), ending.how_to_undo(self._machine, progress.on_trial)
        if not self._spec.search:
            self._succeed(f"{why} 'nanny-ops patch {self._machine.named} --dry-run' checks again. {undo}".strip())
        elif has_looked and self._now < progress.changed_at + PATIENCE:
            self._wait()
        elif unread:
            self._end(Outcome.UNKNOWN, f"{why} {ending.choose_yourself(self._machine)} {undo}".strip())
        else:
            self._end(Outcome.UNKNOWN, f"{why} {ending.HOW_TO_GO_ON} {undo}".strip())

    def _after_symptom_stays(self) -> None:
        if not self._spec.search:
            self._end(Outcome.UNHEALTHY, ending.stays(self._machine, self._progress))
        elif self._progress.on_trial:
            self._reinstall()
        else:
            self._try_next()

    def _reinstall(self) -> None:
        updates = self._progress.on_trial
        reason = f"That has not helped. Installing the update of {ending.sources(updates)} again."
        self._place("reinstall", self._drafts.reinstall(updates), reason)

    def _after_reinstall(self, patch: StoredOrder) -> None:
        progress = self._progress
        tried, progress.not_restarted = progress.on_trial, []
        progress.on_trial = [one for one in tried if one in self._machine.downgraded]
        progress.has_changed |= patch_verdict.of(patch).changed is not False
        is_newly_broken = symptoms.needs_repair(self._machine) and symptoms.DAMAGE not in progress.symptoms
        if progress.on_trial or is_newly_broken or patch_verdict.of(patch).level in DOWN:
            self._fail(patch, f"Installing the update of {ending.sources(tried)} again")
            return
        done = progress.skipped if progress.is_worse else progress.cleared
        for source in dict.fromkeys(one.source for one in tried):
            done.append(source)
            recent_updates.remember_try(self._tx, self._machine.place, source, self._now)
        progress.symptom = "stays"
        self._try_next()

    def _try_next(self) -> None:
        if self._progress.waiting:
            self._downgrade(self._progress.waiting[:1])
        else:
            self._end(Outcome.UNHEALTHY, ending.not_found(self._machine, self._progress))

    def _wait(self) -> None:
        self.due_at = self._now if self._progress.is_cancelled else self._now + CHECK_INTERVAL
        self._save("Waiting for a client or a job to use the downgraded version. Try the failing function now.")

    def _place(self, step: Step, draft: StoredOrder, reason: str) -> None:
        if self._progress.is_cancelled:
            self._end(Outcome.CANCELLED, "It was cancelled.")
            return
        child = replace(draft, parent_id=self._order.id)
        placed = order_service.place_step(self._tx, child, f"{len(self._progress.orders)}/{step}", self._now)
        self._progress.orders.append(placed.id)
        self._progress.step, self._progress.activity = step, reason
        self.due_at = self._now + START_INTERVAL
        self._save(reason)

    def _save(self, reason: str) -> None:
        result = msgspec.to_builtins(self._progress)
        lifecycle.change(self._tx, self._order, result=result, reason=reason, updated_at=self._now)

    def _succeed(self, text: str) -> None:
        self._end(Outcome.OK if self._progress.downgraded else Outcome.NOTHING_TO_DO, text)

    def _fail(self, patch: StoredOrder, subject: str) -> None:
        outcome = Outcome(patch.outcome or Outcome.UNKNOWN)
        if outcome in GOOD and patch_verdict.of(patch).level == "unknown":
            outcome = Outcome.UNKNOWN
        elif outcome in GOOD:
            outcome = Outcome.UNHEALTHY if symptoms.needs_repair(self._machine) else Outcome.PARTIAL
        elif outcome is Outcome.EXPIRED and patch.started_at:
            outcome = Outcome.UNKNOWN
        self._end(outcome, ending.failure(patch, subject))

    def _end(self, outcome: Outcome, text: str) -> None:
        text = f"{text} {ending.until_reboot(self._machine, self._progress)}".strip()
        _finish(self._tx, self._order, self._progress, outcome, text, self._now)


def _finish(tx: Tx, order: StoredOrder, progress: Progress, outcome: Outcome, text: str, now: datetime) -> None:
    status = Status.COMPLETED if outcome in GOOD else Status.FAILED
    if outcome is Outcome.CANCELLED:
        status = Status.CANCELLED
    reason = ending.summary(progress, outcome, text)
    lifecycle.move(tx, order, status, now, outcome=outcome.value, reason=reason, result=msgspec.to_builtins(progress))
    detail = {
        "outcome": outcome.value,
        "reason": reason,
        "symptom": progress.symptom,
        "waits_for": progress.waits_for,
        "packages": [one.source for one in progress.downgraded],
    }
    parent.emit(tx, order.team_id, order.id, "downgrade.ended", detail, now, name=order.spec.name)
