"""All that a report says of one target. The full report sorts these parts by topic, and its summary by target."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching import explanation, status_update
from nanny_ops.control.patching.chosen_holds import ChosenHolds, Held
from nanny_ops.control.patching.failure import failure_history, held_suspects, held_versions, next_steps
from nanny_ops.control.patching.store import patch_store
from nanny_ops.control.reports import arrears, images, results
from nanny_ops.control.reports.held_back import HeldItems
from nanny_ops.control.reports.results import DONE, Result
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.reports.target_item import NAMED, item_of, package_lines, place_of, verdict_of
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.control.schedules import hold_list
from nanny_ops.protocol.patch_report import restored
from nanny_ops.protocol.report import ReportItem, ReportTarget
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.text.plural import at_least, counted, first_of
from nanny_ops.protocol.verdict import DOWN, PASSED, SEARCHED, VerdictReason
from nanny_ops.protocol.views.upkeep import UpkeepRow

#: The status of an item for a warning, where the words of its code do not fit one target.
_DUTIES = {
    "no_protection": "patched unprotected",
    "reboot_required": "needs a reboot",
    "security_updates_left": "security updates left",
}
#: The warnings whose detail says all.
_TOLD_BY_DETAIL = frozenset({"no_protection", "left_out", "repository_missing", "left_for_node"})
#: The reasons of a verdict that account for pending security updates.
FIXES_LEFT = ("security_updates_left", "left_for_node")
#: The patch status by target and name.
Status = Mapping[tuple[str, str], UpkeepRow]


@dataclass(frozen=True, kw_only=True)
class Entry:
    """A target, whose verdict here leaves out what the admin has held back."""

    target: ReportTarget
    #: What has failed, or else each warning.
    troubles: list[ReportItem]
    #: What the next run holds back on it after a failure, or why that leaves it out.
    held_back: ReportItem | None
    chosen: Held
    #: Its pending or unknown updates, unless the admin has held them all.
    pending: ReportItem | None
    #: Whether security updates are pending that neither its verdict nor the admin's holds account for.
    has_open_fixes: bool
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

    @property
    def needs_attention(self) -> bool:
        """Return whether there is something for an admin to do or to read."""
        is_stuck = self.held_back is not None and bool(self.held_back.advice)
        return bool(self.troubles) or is_stuck or self.has_open_fixes or self.is_behind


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
    behind, intended = arrears.behind(tx, subject, targets), results.intended(tx, subject)
    unpatched = schedule_cover.unpatched_by_choice(tx, subject.team_id, now)
    entries = []
    for judged in targets:
        key = judged.target, judged.name
        row = status.get(key)
        chosen = holds.of(row.guest_id or row.agent_id) if row else Held()
        verdict = chosen.without(verdict_of(judged))
        target = replace(judged, verdict=verdict)
        if verdict.is_at_least("failed"):
            troubles = [_problem(tx, target, proposed)]
        else:
            troubles = list(_warnings(tx, target, chosen, holds.days))
        is_done = verdict.level in PASSED and target.result in DONE and not verdict.reason(*FIXES_LEFT)
        is_excluded = row is not None and row.guest_id in unpatched
        has_open_fixes = is_done and not is_excluded and row is not None and open_fixes(row, chosen) > 0
        entries.append(
            Entry(
                target=target,
                troubles=troubles,
                held_back=held.of_targets.get(key),
                chosen=chosen,
                pending=_pending(target, row, chosen) if row else None,
                has_open_fixes=has_open_fixes and not _is_for_next_run(tx, target, row),
                is_behind=key in behind,
                left_out=_left_out(target, intended.get(key, ""), row),
                is_excluded=is_excluded,
                says_next_step=_says_next_step(tx, target),
                is_left_alone=row is not None and row.kept_by == "admin",
                is_patched_since=_is_patched_since(tx, target),
                suspects="" if held.items() else _suspects(tx, subject.team_id, row),
            )
        )
    return entries


def _is_for_next_run(tx: Tx, target: ReportTarget, row: UpkeepRow | None) -> bool:
    """Return whether a check has found a target's fixes only after its patch, and a schedule will install them."""
    patch = None if target.result == Result.CHECKED else order_store.find(tx, target.order_id)
    if patch is None or patch.finished_at is None or row is None or row.looked_at is None:
        return False
    if parse_stamp(row.looked_at) <= patch.finished_at:
        return False
    cover = tx.found(("cover", patch.team_id), lambda: schedule_cover.of_team(tx, patch.team_id))
    return status_update.place(tx, patch) in cover.scheduled


def _is_patched_since(tx: Tx, target: ReportTarget) -> bool:
    patch = order_store.find(tx, target.order_id) if target.result == Result.ROLLED_BACK else None
    if patch is None or patch.kind != "patch":
        return False
    history = failure_history.of(patch_status_store.find(tx, *status_update.place(tx, patch)))
    return history.placed_at > patch.created_at and not history.has_failed


def _suspects(tx: Tx, team_id: str, row: UpkeepRow | None) -> str:
    if row is None or not row.pending:
        return ""
    versions = [
        (suspect.package, suspect.version)
        for suspect in held_suspects.of_teams(tx, [team_id])
        if any((target.target, target.name) == (row.target, row.name) for target in suspect.targets.values())
    ]
    return held_versions.describe(versions) if versions else ""


def _says_next_step(tx: Tx, target: ReportTarget) -> bool:
    verdict = verdict_of(target)
    if verdict.reason(*SEARCHED):
        return True
    if verdict.breakage is None:
        return False
    patch = order_store.find(tx, target.order_id)
    return patch is None or patch.kind != "patch" or not next_steps.is_superseded(tx, patch)


def _left_out(target: ReportTarget, by_plan: str, row: UpkeepRow | None) -> str:
    """Return why a target was skipped as intended; a guest may turn out to be an appliance only during the run."""
    if target.result != Result.SKIPPED:
        return ""
    return by_plan or (row.kept_by if row else "")


def open_fixes(row: UpkeepRow, chosen: Held) -> int:
    """Return the number of a target's pending security fixes that the admin has not held back."""
    return max(0, (row.security or 0) - len(chosen.security))


def page_of(row: UpkeepRow) -> str:
    """Return the page of a target in the console."""
    return f"/console/guests/{row.guest_id}" if row.guest_id else f"/console/agents/{row.agent_id}"


def _problem(tx: Tx, item: ReportTarget, proposed: Collection[str]) -> ReportItem:
    """Return the item of a target that is degraded, unknown or failed; ``proposed`` are orders with a hold."""
    verdict, is_undone = verdict_of(item), item.result == Result.ROLLED_BACK
    patch = order_store.find(tx, item.order_id) if verdict.breakage else None
    snapshot = restored(patch_store.report_of(tx, item.order_id) or {}).snapshot_name()
    first, advice = verdict.headlines(), verdict.remedy(item.target, item.order_id, snapshot)
    further, explained = verdict.further(), explanation.lines(tx, item.order_id)
    # The order has the other updates, and the next step their number.
    undone = [f"Undone: {line}" for line in package_lines(item.security, (), ())] if is_undone else []
    if patch is not None and patch.kind == "patch":
        first = next_steps.headlines(tx, patch, verdict)
        if is_undone and verdict.level not in DOWN:
            first = first[1:]  # its status says that it was rolled back
            if next_steps.goes_on(tx, patch):  # there is nothing to do
                lacks = f", and still lacks {counted(len(item.security), 'security fix')}" if undone else ""
                advice, undone = f"It runs as before{lacks}.", []
                if next_steps.is_superseded(tx, patch):
                    advice = "The rollback restored it."
    if item.order_id in proposed:
        advice += " 'nanny-ops hold proposals' shows how to hold the suspect back."
    status = verdict.reasons[0].entry.words if verdict.reasons and verdict.level in DOWN else "failed"
    return replace(
        item_of(item, *first, *explained, *further, *undone),
        status=item.result if status == "failed" else status,
        advice=advice,
        headlines=len(first) + len(explained) if verdict.breakage else 0,
        suspect=verdict.breakage.suspect if verdict.breakage else "",
    )


def _warnings(tx: Tx, item: ReportTarget, chosen: Held, days: int) -> Iterator[ReportItem]:
    verdict = verdict_of(item)
    if verdict.level not in PASSED:
        return
    for reason in (reason for reason in verdict.reasons if reason.entry.level == "warning"):
        lines = [reason.detail if reason.code in _TOLD_BY_DETAIL else reason.describe()]
        advice = replace(verdict, reasons=[reason]).remedy(item.target, item.order_id)
        if reason.code == "reboot_required" and not (reason.names or reason.detail):
            lines = []  # its status says as much
        elif reason.code == "security_updates_left" and chosen.overdue:
            lines.append(f"Held back for more than {counted(days, 'day')}: {first_of(chosen.overdue, NAMED)}.")
            advice = "Check whether the hold is still needed."
        elif reason.code in SEARCHED:
            yield _searched(tx, item, reason)
            continue
        yield replace(item_of(item, *lines), status=_DUTIES.get(reason.code, reason.entry.words), advice=advice)


def _searched(tx: Tx, item: ReportTarget, reason: VerdictReason) -> ReportItem:
    """Return the item of a target that has had tries after a failure."""
    patch, search = order_store.find(tx, item.order_id), verdict_of(item).search
    broken = [line for line in search.symptom if line not in reason.detail] if search else []
    explained = found.lines() if patch and (found := explanation.of(tx, patch)) else []
    lines = [reason.entry.sentence, *broken, reason.detail, *explained]
    return replace(item_of(item, *lines), status=reason.entry.words, advice=reason.entry.remedy, headlines=len(lines))


def _pending(item: ReportTarget, row: UpkeepRow, chosen: Held) -> ReportItem | None:
    pending, security = row.pending, open_fixes(row, chosen)
    if pending is None and item.result == Result.ROLLED_BACK:  # without a check, only its patch has seen the updates
        pending, security = len(item.security) + len(item.others), len(item.security)
    pending = pending and max(0, pending - len(chosen.security) - len(chosen.others))
    if row.state == "up_to_date" or (item.result == Result.SKIPPED and not pending):
        return None
    if item.result == Result.CHECKED and row.package_state == row.state:  # its own item has the packages
        return None
    if row.package_state == "up_to_date" or (row.package_state == "pending" and not pending):  # or all are held
        has_images = row.images is not None and bool(row.images.pending or row.images.unknown)
        return images.left(item, row, page_of(row)) if has_images else None
    verdict = verdict_of(item)
    if verdict.level == "unknown" and verdict.changed is None:  # the numbers are from before a patch that was cut off
        pending = security = 0
    fixes = f", with {at_least(counted(security, 'security fix'), row.unrated)}" if security else ""
    numbers = f"{counted(pending, 'update')}{fixes}." if pending else "Its updates are not known."
    return ReportItem(
        name=item.name,
        place=place_of(item),
        status="security updates" if security else "updates" if pending else "unknown",
        tone="warn" if security else "plain",
        lines=[numbers, row.why if item.result in DONE else ""],  # else it repeats the reason of the failure
        path=page_of(row),
    )
