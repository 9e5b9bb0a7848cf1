"""The text of a report: what needs attention, what was gained, each target, what is pending, and the next run."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, tzinfo

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.findings import finding_service
from nanny_ops.control.fleet import patch_status
from nanny_ops.control.maintenance import plan as maintenance_plan
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching.failure import hold_proposal, next_steps
from nanny_ops.control.reports import arrears, gains, held_back, images, patched, release_upgrades, results, wording
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports.results import DONE, Result
from nanny_ops.control.reports.store import Child
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.reports.target_item import NAMED, item_of, package_lines, place_of, verdict_of
from nanny_ops.control.rollouts.state import request_of
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.settings import Settings
from nanny_ops.protocol import verdict as verdicts
from nanny_ops.protocol.finding import Finding, FindingKind, headline
from nanny_ops.protocol.notification import Severity
from nanny_ops.protocol.operation import OPEN, Outcome
from nanny_ops.protocol.report import (
    ReportItem,
    ReportSection,
    ReportSummary,
    ReportTarget,
    WorkReport,
    guests_and_hosts,
)
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.text.plural import at_least, counted, first_of
from nanny_ops.protocol.verdict import DOWN, LEVELS, PASSED, Tone
from nanny_ops.protocol.views.upkeep import UpkeepRow

ATTENTION = "Needs attention"
#: In place of a remedy for a rollback, if the next run goes on by itself.
RESTORED = "It runs as before. The order has the saved evidence."
#: The status of an item for a warning, where the words of its code do not fit one target.
_DUTIES = {"no_protection": "patched unprotected", "reboot_required": "needs a reboot"}
#: States of a run or its parent that need attention: the word for the title, its tone, and what to do.
_STOPS: dict[str, tuple[str, Tone, str]] = {
    "missed": ("missed", "bad", "Nothing was patched. Run the schedule now, or wait for its next window."),
    "blocked": ("blocked", "bad", "Nothing is patched until you resume or abort the earlier work."),
    "failed": ("failed", "bad", "Fix what the reason names."),
    "halted": ("halted", "bad", "It patches nothing more, in later windows either, until you resume or abort it."),
    "paused": ("paused", "warn", "It patches nothing more until you resume or abort it."),
    "awaiting_approval": ("awaits approval", "warn", "Read the plan and approve it."),
    "expired": ("not approved", "bad", "Approve the next plan before its window opens."),
    "aborted": ("aborted", "warn", ""),
}
_UNFINISHED = (Result.STILL_RUNNING, Result.NOT_FINISHED, Result.NOT_STARTED)
Status = Mapping[tuple[str, str], UpkeepRow]


def page(tx: Tx, person: Person, limit: int, offset: int) -> tuple[list[ReportSummary], int]:
    """Return a page of reports, newest first, and the total."""
    rows, total = report_store.page(tx, person.teams, limit, offset)
    singles = report_store.with_one_target(tx, [row[0] for row in rows])
    return [
        ReportSummary(id=key, team_id=team, name=name, started_at=stamp(at), single=key in singles)
        for key, team, name, at in rows
    ], total


def build(
    tx: Tx, subject: Subject, settings: Settings, now: datetime, children: Sequence[Child] | None = None
) -> WorkReport:
    """Return the report as it stands now; pass ``children`` if they are read already."""
    if children is None:
        children = report_store.children(tx, subject.team_id, subject.parent_id, subject.run)
    targets = sorted(results.of_subject(tx, subject, children), key=lambda item: (-len(item.security), item.name))
    stops, held = held_back.with_outlook(tx, subject, _stops(tx, subject)), held_back.items(tx, subject)
    proposed = {hold.order_id for hold in hold_proposal.find(tx, [subject.team_id], now) if not held}
    reader = Person("", "", "", is_admin=False, roles={subject.team_id: "viewer"})
    status, zone = _status(tx, reader, now), _zone(tx, subject)
    # What a patch broke comes first, also before the halt that it has caused.
    attention = sorted([*stops, *_problems(tx, targets, proposed)], key=lambda item: not item.headlines)
    attention += [
        *_duties(targets, status),
        *(item for item in held if item.advice),
        *arrears.unpatched(tx, subject, targets),
    ]
    attention += arrears.overdue_cves(tx, reader, settings, now)
    findings = finding_service.find(tx, [subject.team_id], now, "open")
    changed = patched.section(targets)
    patches = [child for child in children if child.mode == "apply" and child.outcome in {Outcome.OK, Outcome.PARTIAL}]
    sections = {
        ATTENTION: attention,
        held_back.HEADING: [item for item in held if not item.advice],
        gains.HEADING: list(gains.items(tx, subject.team_id, patches)),
        changed.heading: changed.items,
        release_upgrades.HEADING: list(release_upgrades.items(tx, subject)),
        "Checked": [_checked(item) for item in targets if item.result == Result.CHECKED],
        "Nothing to install": [item_of(item) for item in targets if item.result == Result.UNCHANGED],
        "Not finished": [item_of(item, item.reason) for item in targets if item.result in _UNFINISHED],
        "Skipped": [item_of(item, item.reason) for item in targets if item.result == Result.SKIPPED],
        "Still pending": _pending(targets, status),
        "Findings": [_finding(kind, found) for kind, found in finding_service.by_kind(findings).items()],
        "Not known": [
            *(ReportItem(name=gap.describe()) for gap in finding_service.gaps(tx, [subject.team_id])),
            *images.unchecked(status.get((item.target, item.name)) for item in targets),
        ],
        "What comes next": list(_outlook(subject, zone)),
    }
    remains = subject.parent is not None and subject.parent.status in OPEN
    tones = {item.tone for item in attention}
    severity: Severity = "failure" if "bad" in tones else "warning" if tones or remains else "success"
    return WorkReport(
        id=subject.id,
        team_id=subject.team_id,
        name=wording.line(subject.name),
        started_at=stamp(subject.started_at),
        title=wording.line(_title(subject, stops, targets)),
        severity=severity,
        lead=wording.line(_lead(subject, children, attention, len(findings), zone)),
        sections=[
            _section(heading, items, changed.brief if heading == changed.heading else [], zone)
            for heading, items in sections.items()
            if items
        ],
        targets=targets,
        verdict_counts=verdicts.count(map(verdict_of, targets)),
    )


def _status(tx: Tx, reader: Person, now: datetime) -> Status:
    rows, _ = patch_status.page(tx, reader, patch_status.TargetFilter(), patch_status.MAX_ROWS, 0, now)
    # A node maintenance knows a host by the name of its node, which has no domain.
    short = {("host", row.name.partition(".")[0]): row for row in rows if row.target == "host"}
    return short | {(row.target, row.name): row for row in rows}


def _zone(tx: Tx, subject: Subject) -> tzinfo | None:
    window_id = subject.schedule.window_id if subject.schedule else ""
    if not window_id and subject.parent and subject.parent.kind == "rollout":
        window_id = rollout_store.get(tx, subject.parent.id).window_id
    return wording.zone_of(tx, subject.team_id, window_id)


def _title(subject: Subject, stops: Sequence[ReportItem], targets: Sequence[ReportTarget]) -> str:
    counts = Counter(item.result for item in targets)
    parts = [f"{counts[result]:,} {result}" for result in Result if counts[result]]
    # Where the result is "left out" or the like, it has said what the first reason says.
    parts += [text for text in verdicts.remarks(map(verdict_of, targets)) if text.partition(" ")[2] not in set(Result)]
    if found := sum(bool(item.security) for item in targets if item.result == Result.CHECKED):
        parts.append(f"{found:,} with security updates")
    stop = f" {stops[0].status}" if stops and stops[0].status else ""
    return f"{subject.name}{stop}: {', '.join(parts) or ('nothing was patched' if stops else 'nothing to patch')}"


def _lead(
    subject: Subject, children: Sequence[Child], attention: Sequence[ReportItem], findings: int, zone: tzinfo | None
) -> str:
    period = wording.local(subject.started_at, zone)
    end = max((child.finished_at for child in children if child.finished_at), default=None)
    if any(child.status in OPEN for child in children):
        period += ", still running"
    elif end is not None and (until := wording.local(end, zone)) != period:
        period += f" to {until.partition(', ')[2] if until.startswith(period.partition(', ')[0]) else until}"
    verdict = (
        f"{counted(len(attention), 'item needs', 'items need')} attention." if attention else "Nothing needs attention."
    )
    if findings:
        verdict = verdict if attention else "Nothing in this run needs attention."
        verdict += f" {counted(findings, 'finding is', 'findings are')} open in the fleet."
    note = subject.run.reason if subject.run and subject.run.state in {"open", "closed"} and not children else ""
    remains = "Work remains." if subject.parent is not None and subject.parent.status in OPEN else ""
    return f"{period}. {verdict} {remains} {note}"


def _stops(tx: Tx, subject: Subject) -> Iterator[ReportItem]:
    """Yield what has stopped the work as a whole."""
    parent, run = subject.parent, subject.run
    path = f"/console/{parent.kind}s/{parent.id}" if parent else f"/console/schedules/{run and run.schedule_id}"
    state, reason = (run.state, run.reason) if run and run.state in _STOPS else (subject.state, "")
    if parent is not None and state == "blocked":
        reason = f"The {parent.kind} of an earlier window is {subject.state}. {parent.reason}"
    reason = reason or (parent.reason if parent else "")
    if state in _STOPS:
        word, tone, advice = _STOPS[state]
        yield ReportItem(name=subject.name, status=word, tone=tone, lines=[reason], advice=advice, path=path)
    elif parent and parent.kind == "rollout" and rollout_store.get(tx, parent.id).reason_code == "no_window":
        yield ReportItem(name=subject.name, status="blocked", tone="bad", advice=reason, path=path)
    if parent is not None and parent.kind == "maintenance":
        nodes = maintenance_store.progress_of(parent).nodes
        if downtime := maintenance_plan.downtime(nodes):
            yield ReportItem(name="Guests were down", tone="warn", lines=downtime, path=path)
        if away := [node.name for node in nodes if node.drained]:
            lines = [f"Still in maintenance: {', '.join(away)}."]
            yield ReportItem(name="Guests are not back", tone="bad", lines=lines, path=path)


def _problems(tx: Tx, targets: Sequence[ReportTarget], proposed: Collection[str]) -> Iterator[ReportItem]:
    """Yield the targets that are degraded, unknown or failed, in that order; ``proposed`` are orders with a hold."""
    troubled = [item for item in targets if verdict_of(item).is_at_least("failed")]
    for item in sorted(troubled, key=lambda item: LEVELS.index(verdict_of(item).level)):
        verdict, is_undone = verdict_of(item), item.result == Result.ROLLED_BACK
        patch = order_store.find(tx, item.order_id) if verdict.breakage else None
        first, advice = verdict.headlines(), verdict.remedy(item.target, item.order_id)
        further = verdict.further()
        further += [f"Undone: {line}" for line in package_lines(item.security, item.others, ())] if is_undone else []
        if patch is not None and patch.kind == "patch":
            first = next_steps.headlines(tx, patch, verdict)
            if is_undone and verdict.level not in DOWN:
                first = first[1:]  # its status says that it was rolled back
                advice = RESTORED if next_steps.goes_on(tx, patch) else advice
        if item.order_id in proposed:
            advice += " 'nanny-ops hold proposals' shows how to hold the suspect back."
        status = verdict.reasons[0].entry.words if verdict.reasons and verdict.level in DOWN else "failed"
        yield replace(
            item_of(item, *first, *further),
            status=item.result if status == "failed" else status,
            advice=advice,
            headlines=len(first) if verdict.breakage else 0,
            suspect=verdict.breakage.suspect if verdict.breakage else "",
        )


def _duties(targets: Sequence[ReportTarget], status: Status) -> Iterator[ReportItem]:
    """Yield each warning of the targets that have nothing worse, and then where other security updates are pending."""
    waiting = []
    for item in (item for item in targets if verdict_of(item).level in PASSED):
        verdict, row = verdict_of(item), status.get((item.target, item.name))
        for reason in (reason for reason in verdict.reasons if reason.entry.level == "warning"):
            line = reason.detail if reason.code in {"no_protection", "left_out"} else reason.describe()
            advice = replace(verdict, reasons=[reason]).remedy(item.target, item.order_id)
            yield replace(item_of(item, line), status=_DUTIES.get(reason.code, reason.entry.words), advice=advice)
        if row and row.security and item.result in DONE and not verdict.reason("security_updates_left"):
            waiting.append(row)
    if waiting:
        yield replace(_waiting(waiting), advice="Install them, or remove the holds that keep them back.")


def _waiting(rows: Sequence[UpkeepRow], where: str = "") -> ReportItem:
    targets = guests_and_hosts(len(rows), sum(row.target == "host" for row in rows))
    lines = [first_of([row.name for row in rows], NAMED)]
    name = f"Security updates are pending on {targets} {where}"
    return ReportItem(name=name, tone="warn", lines=lines, path="/console/updates")


def _checked(item: ReportTarget) -> ReportItem:
    lines = package_lines(item.security, item.others, item.removed)
    word = "security updates pending" if item.security else "updates pending" if lines else "no updates"
    return replace(item_of(item, *lines), status=word, tone="warn" if item.security else "plain" if lines else "ok")


def _pending(targets: Sequence[ReportTarget], status: Status) -> list[ReportItem]:
    """Return the pending or unknown updates of the targets, and the security updates of the rest of the team."""
    rows = [(item, status.get((item.target, item.name))) for item in targets]
    found = [
        left
        for item, row in rows
        if row and (item.result != Result.CHECKED or row.package_state != row.state) and (left := _left(item, row))
    ]
    found.sort(key=lambda item: item.tone != "warn")
    own = {_page(row) for _, row in rows if row}
    others = {_page(row): row for row in status.values() if row.security and _page(row) not in own}
    return [_waiting(list(others.values()), "outside this report"), *found] if others else found


def _left(item: ReportTarget, row: UpkeepRow) -> ReportItem | None:
    pending, security = row.pending, row.security
    if pending is None and item.result == Result.ROLLED_BACK:  # without a check, only its patch has seen the updates
        pending, security = len(item.security) + len(item.others), len(item.security)
    if row.state == "up_to_date" or (item.result == Result.SKIPPED and not pending):
        return None
    fixes = f", with {at_least(counted(security, 'security fix'), row.unrated)}" if security else ""
    numbers = f"{counted(pending, 'update')}{fixes}." if pending else "Its updates are not known."
    if row.package_state == "up_to_date":
        return images.left(item, row, _page(row))
    return ReportItem(
        name=item.name,
        place=place_of(item),
        status="security updates" if security else "updates" if pending else "unknown",
        tone="warn" if security else "plain",
        lines=[numbers, row.why if item.result in DONE else ""],  # else it repeats the reason of the failure
        path=_page(row),
    )


def _finding(kind: FindingKind, found: Sequence[Finding]) -> ReportItem:
    lines = [first_of([item.name for item in found], NAMED)] if found[1:] else [found[0].detail]
    name, path = headline(kind, found[0].name, len(found)), f"/console/findings?kind={kind}"
    path = "/console/release-upgrades" if kind == "end_of_life" else path
    return ReportItem(name=name, tone="warn", lines=lines, advice=found[0].advice, path=path)


def _outlook(subject: Subject, zone: tzinfo | None) -> Iterator[ReportItem]:
    parent, schedule = subject.parent, subject.schedule
    if parent is not None and parent.status in OPEN and subject.state not in _STOPS:
        path = f"/console/{parent.kind}s/{parent.id}"
        yield ReportItem(name=f"The {parent.kind} is not finished", lines=[parent.reason], path=path)
    elif parent is not None and parent.kind == "rollout" and request_of(parent).policy.mode == "dry-run":
        yield ReportItem(name="This was a check; nothing was installed")
    if schedule is not None:
        at = schedule.next_at
        name = f"Next run: {wording.local(at, zone)}" if at else "No further run is planned"
        yield ReportItem(name=name, path=f"/console/schedules/{schedule.id}")


def _page(row: UpkeepRow) -> str:
    return f"/console/guests/{row.guest_id}" if row.guest_id else f"/console/agents/{row.agent_id}"


def _section(heading: str, items: list[ReportItem], brief: list[ReportItem], zone: tzinfo | None) -> ReportSection:
    full, short = ([_clean(item, zone) for item in some] for some in (items, brief))
    return ReportSection(heading=heading, items=full, brief=short)


def _clean(item: ReportItem, zone: tzinfo | None) -> ReportItem:
    lines = [wording.line(wording.with_local_times(text, zone)) for text in item.lines if text.strip()]
    name, place, suspect = map(wording.line, (item.name, item.place, item.suspect))
    return replace(item, name=name, place=place, suspect=suspect, lines=lines)
