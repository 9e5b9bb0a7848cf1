"""All that a report says of one target."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import patch_details
from nanny_ops.control.failure_details.interface import is_superseded
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.interface import condition_of_order
from nanny_ops.control.holds import skips
from nanny_ops.control.holds.interface import ChosenHolds, HeldNames, Suspects, held_suspects_of_teams
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.patching import explanation
from nanny_ops.control.reports import overdue, patched, results
from nanny_ops.control.reports.ends import after_downgrade, after_tries
from nanny_ops.control.reports.ends.after_tries import End
from nanny_ops.control.reports.held_back import HeldItems, beside_new_failure
from nanny_ops.control.reports.results import DONE, Result
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.reports.target_item import NAMED, item_of, verdict_of
from nanny_ops.control.rollouts import halt as rollout_halt
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.control.schedules import hold_list, next_run
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol import held_text, result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.logic.judge import MAX_NAMES
from nanny_ops.protocol.logic.waiting_updates import waiting_for
from nanny_ops.protocol.patch_report import RemainingPackage
from nanny_ops.protocol.report import ReportItem, ReportTarget
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.text.plural import at_least, counted, first_of
from nanny_ops.protocol.verdict import LEVELS, PASSED, TargetVerdict
from nanny_ops.protocol.views.updates import UpkeepRow

#: The reasons of a verdict that account for pending security updates.
FIXES_LEFT = ("security_updates_left", "left_for_node", "vendor_updates_left")
#: The reasons that name packages which a patch has left.
_LEFT = ("security_updates_left", "updates_withheld")
#: Why a patch leaves the suspect of another target: it is held, or the canary has gone without it.
_SPARED = frozenset({"exception", "excluded", "untested", "newer_than_tested"})
#: What a target's item of pending updates comes to, by its status.
PENDING = {
    "security updates": "security updates pending",
    "updates": "updates pending",
    "image updates": "image updates pending",
    "unknown": "update status unknown",
}
#: The patch status by target and name.
Status = Mapping[tuple[str, str], UpkeepRow]


@dataclass(frozen=True, kw_only=True)
class Entry:
    """A target, whose verdict here leaves out the way to its end, and the updates that are held for a known reason."""

    target: ReportTarget
    end: End | None
    #: What has failed, or else each warning.
    troubles: list[ReportItem]
    #: What the next run holds back on it after a failure, or why that leaves it out.
    held_back: ReportItem | None
    chosen: HeldNames
    #: Its pending or unknown updates, unless the admin has held them all.
    pending: ReportItem | None
    #: Whether security updates are pending that neither its verdict nor the admin's holds account for.
    has_open_fixes: bool
    #: Whether it lacks a security update that is held after a failure, here or on another target.
    has_held_fixes: bool
    #: Whether several runs in a row have not patched it.
    is_behind: bool
    #: Why it was left out as intended, such as ``excluded`` or a ``KeptBy``; empty if it was not.
    left_out: str
    #: Whether the admin does not want it patched today, whatever this run did.
    is_excluded: bool
    #: Whether the item of its failure says what the next run does; that ends with a later patch, as one by hand.
    says_next_step: bool
    #: Whether an admin has it left alone by all schedules today.
    is_left_alone: bool
    #: Whether it was rolled back, and a later patch has passed.
    is_patched_since: bool
    #: The suspects that are held on it, in words, unless the report has a section on those.
    suspects: str
    #: Whether its failure has halted the run.
    has_halted: bool
    #: Whether it is known to be broken, by this run or an earlier one.
    needs_repair: bool
    #: Whether this run rolled it back at least once, also if a later patch updated it.
    was_rolled_back: bool

    @property
    def has_failed_rollback(self) -> bool:
        """Return whether its only rollback has failed, and may have discarded changes."""
        return verdict_of(self.target).is_loss_uncertain

    @property
    def needs_attention(self) -> bool:
        """Return whether there is something for an admin to do or to read."""
        has_advice = bool(self.held_back and self.held_back.advice) or bool(self.end and self.end.needs_attention)
        return bool(self.troubles) or has_advice or self.has_open_fixes or self.is_behind or self.has_halted

    @property
    def has_own_item(self) -> bool:
        """Return whether there is more to say of it than its name in a list."""
        return bool(self.end or self.troubles or self.held_back)

    @property
    def is_listed(self) -> bool:
        """Return whether the full report lists it under its result; after a failure, its own item has all."""
        return not (self.end or self.held_back or verdict_of(self.target).is_at_least("failed"))

    @property
    def is_only_held(self) -> bool:
        """Return whether it goes without a version after a failure, and needs no attention."""
        return bool(self.held_back or (self.end and self.end.held)) and not self.needs_attention

    @property
    def is_cleared(self) -> bool:
        """Return whether it has had tries, of which no hold and nothing to do is left."""
        return self.end is not None and not (self.is_only_held or self.needs_attention)

    @property
    def rank(self) -> tuple[bool, int]:
        """Return its key for sorting, the worst first."""
        return not self.needs_repair, LEVELS.index(verdict_of(self.target).level)

    @property
    def pending_words(self) -> str:
        """Return a few words on its pending updates, if it has any."""
        return PENDING[self.pending.status] if self.pending else ""

    @property
    def left_words(self) -> str:
        """Return a few words on the updates that are pending after its patch, if it has any."""
        if self.pending is None or self.pending.status == "unknown":
            return self.pending_words
        return f"{self.pending.status} that this run did not install"


def of_targets(
    tx: Tx,
    subject: Subject,
    targets: Sequence[ReportTarget],
    status: Status,
    held: HeldItems,
    holds: ChosenHolds,
    now: datetime,
) -> list[Entry]:
    """Return the entry of each target."""
    proposed = {hold.order_id for hold in hold_list.proposals(tx, [subject.team_id], now) if not held.items()}
    behind, intended = overdue.behind(tx, subject, targets), results.intended(tx, subject)
    unpatched = schedule_cover.unpatched_by_choice(tx, subject.team_id, now)
    causes = _causes_of_halt(tx, subject, targets)
    entries = []
    for judged in targets:
        key = judged.target, judged.name
        row = status.get(key)
        chosen = holds.of(row.guest_id or row.agent_id) if row else HeldNames()
        end = after_tries.of(tx, judged) or after_downgrade.of(tx, judged)
        spared = _left_for_others(tx, judged)
        verdict = _unexplained(verdict_of(judged), end, {*chosen.security, *(package.name for package in spared)})
        target = replace(judged, verdict=verdict, result=end.result if end else judged.result)
        if verdict.is_at_least("failed"):
            troubles = [_problem(tx, target, proposed)]
        else:
            troubles = list(_warnings(target, chosen, holds.days, held.own.get(key, ())))
        if loss := held.losses.get(key):
            has_two_failures = key in held.damaged and _was_rolled_back(judged)
            troubles.append(beside_new_failure(loss) if has_two_failures else loss)
        known_fixes = {*(package.name for package in spared if package.security), *(end.fixes if end else ())}
        is_done = verdict.level in PASSED and target.result in DONE and not verdict.reason(*FIXES_LEFT)
        is_excluded = row is not None and row.guest_id in unpatched
        has_fixes = False
        if row is not None and is_done and not is_excluded:
            has_fixes = _has_open_fixes(tx, target, row, chosen, known_fixes, now)
        entries.append(
            Entry(
                target=target,
                end=end,
                troubles=troubles,
                held_back=held.beyond(key, end.missing) if end else held.of_targets.get(key),
                chosen=chosen,
                pending=_pending(target, row, chosen) if row else None,
                has_open_fixes=has_fixes,
                has_held_fixes=bool((known_fixes | _fixes_left(judged, held.own.get(key, ()))) - {*chosen.security}),
                is_behind=key in behind,
                left_out=_left_out(target, intended.get(key, ""), row),
                is_excluded=is_excluded,
                says_next_step=end is None and _says_next_step(tx, target),
                is_left_alone=row is not None and row.kept_by == "admin",
                is_patched_since=_is_patched_since(tx, target),
                suspects="" if held.items() else _suspects(tx, subject.team_id, row),
                has_halted=target.name in causes and bool(end or troubles),
                needs_repair=(key in held.damaged and verdict.level != "unknown")
                or bool(end and end.has_lasting_failure),
                was_rolled_back=_was_rolled_back(judged) and not verdict_of(judged).is_loss_uncertain,
            )
        )
    return entries


def _causes_of_halt(tx: Tx, subject: Subject, targets: Sequence[ReportTarget]) -> set[str]:
    """Return the names of the targets whose failure has halted the run."""
    if (parent := subject.parent) is None:
        return set()
    if parent.kind == "rollout":
        return {target.name for target in rollout_halt.causes(tx, parent.id)}
    if parent.kind != "maintenance" or subject.state != "halted":
        return set()
    # A maintenance also halts for a migration or a cluster check, which the item of the node does not describe.
    failed_id = maintenance_store.progress_of(parent).failed_id
    failed = [item for item in targets if item.order_id and verdict_of(item).is_at_least("failed")]
    return {item.name for item in failed if item.order_id == failed_id}


def _fixes_left(target: ReportTarget, among: Iterable[str]) -> set[str]:
    """Return those of some packages whose security update a patch has left."""
    reason = verdict_of(target).reason("security_updates_left")
    return set(reason.names).intersection(among) if reason else set()


def _was_rolled_back(target: ReportTarget) -> bool:
    """Return whether a rollback discarded changes of a target, or may have before it failed."""
    return target.result == Result.ROLLED_BACK or bool(verdict_of(target).discarded())


def _left_for_others(tx: Tx, target: ReportTarget) -> list[RemainingPackage]:
    """Return the suspects of other targets that a patch has left, and the updates that only wait for those."""
    patch = order_store.find(tx, target.order_id) if verdict_of(target).reason(*_LEFT) else None
    if patch is None or patch.kind != "patch":
        return []
    suspects = Suspects.of_team(tx, patch.team_id)
    foreign = suspects.versions.keys() - suspects.of(status_update.place(tx, patch)).suspects
    left = patch_store.read_report(tx, patch.id).left
    names = {one.name for one in left if (one.name, one.version) in foreign and one.why in _SPARED}
    names |= waiting_for(names, left)
    return [package for package in left if package.name in names]


def _unexplained(verdict: TargetVerdict, end: End | None, held: set[str]) -> TargetVerdict:
    """Return a verdict without the reasons that the end of its tries tells, or that are only about held packages."""
    verdict = after_tries.without_way(verdict)
    held = held | end.missing if end else held
    reasons = []
    for reason in verdict.reasons:
        is_held = reason.code in _LEFT and len(reason.names) < MAX_NAMES and held.issuperset(reason.names)
        if not is_held and not (end and reason.code in end.codes):
            reasons.append(reason)
    if reasons == verdict.reasons:
        return verdict
    return replace(verdict, level=reasons[0].entry.level if reasons else "success", reasons=reasons)


def _has_open_fixes(
    tx: Tx, target: ReportTarget, row: UpkeepRow, chosen: HeldNames, explained: set[str], now: datetime
) -> bool:
    """Return whether security fixes are pending beyond those ``explained``, and wait for the admin."""
    pending = open_fixes(row, chosen)
    if not pending:
        return False
    patch = None if target.result == Result.CHECKED else order_store.find(tx, target.order_id)
    if patch is not None:
        if _is_for_next_run(tx, patch, row, now):
            return False
        explained = explained | _undone_fixes(tx, patch, target)
    return pending > len(explained.difference(chosen.security))


def _is_for_next_run(tx: Tx, patch: StoredOrder, row: UpkeepRow, now: datetime) -> bool:
    """Return whether a check has found a target's fixes only after its patch, and a schedule will install them."""
    if patch.finished_at is None or row.looked_at is None or parse_stamp(row.looked_at) <= patch.finished_at:
        return False
    runs = next_run.by_target(tx, patch.team_id, now).get(row.guest_id or row.agent_id or "", ())
    return any(not run.awaits_repair for run in runs)


def _undone_fixes(tx: Tx, patch: StoredOrder, target: ReportTarget) -> set[str]:
    """Return the security fixes of a patch that an admin has taken back since, so that they are pending on purpose."""
    if patch.kind != "patch":
        return set()
    undone = failure_history.of_target(tx, patch).undone
    if not undone:
        return set()
    held = skips.of(tx, patch.team_id, status_update.place(tx, patch)).pending  # no newer fix is among these
    return {name for name, version in set(undone).intersection(held) if f"{name} {version}" in target.security}


def _is_patched_since(tx: Tx, target: ReportTarget) -> bool:
    patch = order_store.find(tx, target.order_id) if target.result == Result.ROLLED_BACK else None
    if patch is None or patch.kind != "patch":
        return False
    history = failure_history.of_target(tx, patch)
    return history.placed_at > patch.created_at and not history.has_failed


def _suspects(tx: Tx, team_id: str, row: UpkeepRow | None) -> str:
    if row is None or not row.pending:
        return ""
    versions = [
        (suspect.package, suspect.version)
        for suspect in held_suspects_of_teams(tx, [team_id])
        if any((target.target, target.name) == (row.target, row.name) for target in suspect.targets.values())
    ]
    return held_text.describe(versions) if versions else ""


def _says_next_step(tx: Tx, target: ReportTarget) -> bool:
    verdict = verdict_of(target)
    if verdict.breakage is None:
        return False
    patch = order_store.find(tx, target.order_id)
    return patch is None or patch.kind != "patch" or not is_superseded(tx, patch)


def _left_out(target: ReportTarget, by_plan: str, row: UpkeepRow | None) -> str:
    """Return why a target was skipped as intended; a guest may turn out to be an appliance only during the run."""
    if target.result != Result.SKIPPED:
        return ""
    return by_plan or (row.kept_by if row else "")


def open_fixes(row: UpkeepRow, chosen: HeldNames) -> int:
    """Return the number of a target's pending security fixes that the admin has not held back."""
    return max(0, (row.security or 0) - len(chosen.security))


def page_of(row: UpkeepRow) -> str:
    """Return the page of a target in the console."""
    return f"/console/guests/{row.guest_id}" if row.guest_id else f"/console/agents/{row.agent_id}"


def _problem(tx: Tx, item: ReportTarget, proposed: Collection[str]) -> ReportItem:
    """Return the item of a target that is degraded, unknown or failed; ``proposed`` are tasks with a proposed hold."""
    verdict, patch = verdict_of(item), order_store.find(tx, item.order_id)
    record = patch_details.of_any(tx, patch, verdict, item.target).as_record()
    if item.result == Result.PARTLY_DONE and verdict.changed:
        record = record.adding(installed=patched.packages([item]).listed())
    is_outdated = False
    if patch is not None and verdict.is_restored and verdict.breakage:
        is_outdated = is_superseded(tx, patch)
        if not (is_outdated or condition_of_order(tx, patch).may_be_broken):
            record = record.replacing(status=patch_details.after_rollback(tx, patch))
    if item.result == Result.ROLLED_BACK and not is_outdated:
        record = record.adding(pending=patch_details.undone_fixes(item.security))
    if item.order_id in proposed:
        record = record.adding(action=Advice.of("to hold the suspected update, see ", Action.LIST_PROPOSED_HOLDS()))
    if patch is not None and patch.kind == "patch":
        record = record.adding(note=explanation.lines(tx, patch))
    return item_of(item, record)


def _warnings(item: ReportTarget, chosen: HeldNames, days: int, held: Collection[str]) -> Iterator[ReportItem]:
    """Yield an item for each warning; another item says why the packages ``held`` were skipped."""
    verdict = verdict_of(item)
    if verdict.level not in PASSED:
        return
    for reason in (reason for reason in verdict.reasons if reason.entry.level == "warning"):
        actions = replace(verdict, reasons=[reason]).actions(item.target, item.order_id)
        record = reason.record().adding(action=actions)
        if reason.code == "security_updates_left" and chosen.overdue:
            overdue = f"{first_of(chosen.overdue, NAMED)}, for more than {counted(days, 'day')}"
            record = record.replacing(held=overdue, action="check whether the hold is still needed")
        elif reason.code == "security_updates_left" and set(reason.names) <= set(held):
            record = record.only()
        yield item_of(item, record)


def _pending(item: ReportTarget, row: UpkeepRow, chosen: HeldNames) -> ReportItem | None:
    pending, security = row.pending, open_fixes(row, chosen)
    if pending is None and item.result == Result.ROLLED_BACK:  # without a check, only its patch has seen the updates
        pending, security = len(item.security) + len(item.others), len(item.security)
    pending = pending and max(0, pending - len(chosen.security) - len(chosen.others))
    if row.state == "up_to_date" or (item.result == Result.SKIPPED and not pending):
        return None
    if item.result == Result.CHECKED and row.package_state == row.state:  # its own item has the packages
        return None
    if row.package_state == "up_to_date" or (row.package_state == "pending" and not pending):  # or all are held
        return _pending_images(item, row)
    verdict = verdict_of(item)
    if verdict.level == "unknown" and verdict.changed is None:  # the numbers are from before a patch that was cut off
        pending = security = 0
    fixes = f", including {at_least(counted(security, 'security update'), row.unrated)}" if security else ""
    record = result_record.of(
        "security updates" if security else "updates" if pending else "unknown",
        pending=f"{counted(pending, 'update')}{fixes}" if pending else "unknown whether updates are available",
        note=phrases.value(row.why) if item.result in DONE else None,  # else it repeats the reason of the failure
    )
    return replace(item_of(item, record), tone="warn" if security else "plain", path=page_of(row))


def _pending_images(item: ReportTarget, row: UpkeepRow) -> ReportItem | None:
    """Return the item of a guest whose packages are up to date, if its images are not."""
    if row.images is None or not (row.images.pending or row.images.unknown):
        return None
    record = result_record.of("image updates" if row.images.pending else "unknown", pending=phrases.value(row.why))
    return replace(item_of(item, record), tone="plain", path=page_of(row))
