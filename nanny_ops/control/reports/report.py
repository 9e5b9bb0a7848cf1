"""A report in full, and its summary. In both, a target with a failure has one item."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, tzinfo

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.findings import finding_service
from nanny_ops.control.fleet import patch_status
from nanny_ops.control.maintenance import guest, own_snapshots
from nanny_ops.control.maintenance import plan as maintenance_plan
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.patching.chosen_holds import ChosenHolds
from nanny_ops.control.patching.failure import dangerous_pins, held_versions, pinned_fixes
from nanny_ops.control.reports import (
    applications,
    arrears,
    coverage,
    gains,
    held_back,
    images,
    observed,
    patched,
    release_upgrades,
    results,
    wording,
)
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports import summary as report_summary
from nanny_ops.control.reports.ends import entry as report_entry
from nanny_ops.control.reports.ends import own_item
from nanny_ops.control.reports.ends.entry import Entry, Status
from nanny_ops.control.reports.held_back import HeldItems
from nanny_ops.control.reports.results import Result
from nanny_ops.control.reports.store import Child
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.reports.target_item import NAMED, item_of, package_lines, verdict_of
from nanny_ops.control.rollouts.state import request_of
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.settings import Settings
from nanny_ops.protocol import verdict as verdicts
from nanny_ops.protocol.finding import Finding, headline
from nanny_ops.protocol.logic import not_running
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
from nanny_ops.protocol.text import local_times
from nanny_ops.protocol.text.clock import parse_stamp, stamp
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.verdict import Tone

ATTENTION = "Needs attention"
#: States of a run or its parent that need attention: the word for the title, its tone, and what to do.
_STOPS: dict[str, tuple[str, Tone, str]] = {
    "missed": ("missed", "bad", "Run the schedule now, or wait for its next window."),
    "lost": ("", "warn", "The agents have given their orders back; 'nanny-ops patch list' shows the results."),
    "blocked": ("blocked", "bad", "Nothing is patched until you resume or abort the earlier work."),
    "failed": ("failed", "bad", "Fix what the reason names."),
    "halted": ("halted", "bad", "It patches nothing more, in later windows either, until you resume or abort it."),
    "paused": ("paused", "warn", "It patches nothing more until you resume or abort it."),
    "awaiting_approval": ("awaits approval", "warn", "Read the plan and approve it."),
    "expired": ("not approved", "bad", "Approve the next plan before its window opens."),
    "aborted": ("aborted", "warn", ""),
}
#: The titles of runs without a record. A missed one may yet turn out to be lost, when its agents return.
_WITHOUT_RECORD = {"missed": "no patch is on record", "lost": "its report is lost"}
_UNFINISHED = (Result.STILL_RUNNING, Result.NOT_FINISHED, Result.NOT_STARTED)
#: Results that a title names after what went wrong; a phone shows only its beginning.
_GOOD = (Result.PATCHED, Result.CHECKED, Result.REBOOTED)


@dataclass(frozen=True, kw_only=True)
class _Parts:
    """What both forms of a report are made of."""

    entries: list[Entry]
    #: What has stopped the work as a whole.
    stops: list[ReportItem]
    held: HeldItems
    overdue: list[ReportItem]
    cves: list[ReportItem]
    upgrades: list[ReportItem]
    removed_snapshots: list[ReportItem]
    not_running: list[ReportItem]
    #: Security updates of the team's other targets.
    outside: list[ReportItem]
    #: Security updates that a pin keeps from any target of the team.
    pinned: list[ReportItem]
    #: The open ones, by kind.
    findings: list[list[Finding]]
    unknown: list[ReportItem]
    coverage: list[ReportItem]
    #: The targets that update themselves, and on which a patch has found a failed service.
    already_failed: list[str]
    outlook: list[ReportItem]


def page(tx: Tx, person: Person, limit: int, offset: int) -> tuple[list[ReportSummary], int]:
    """Return a page of reports, newest first, and the total."""
    rows, total = report_store.page(tx, person.teams, limit, offset)
    keys = [row[0] for row in rows]
    singles, plans = report_store.with_one_target(tx, keys), report_store.not_begun(tx, keys)
    dry_runs = report_store.dry_runs(tx, keys)
    return [
        ReportSummary(
            id=key,
            team_id=team,
            name=name,
            started_at=stamp(at),
            single=key in singles,
            begun=key not in plans,
            dry_run=key in dry_runs,
        )
        for key, team, name, at in rows
    ], total


def build(
    tx: Tx, subject: Subject, settings: Settings, now: datetime, children: Sequence[Child] | None = None
) -> WorkReport:
    """Return the report as it stands now; pass ``children`` if they are read already."""
    if children is None:
        children = report_store.children(tx, subject.team_id, subject.parent_id, subject.run)
    targets = sorted(results.of_subject(tx, subject, children), key=lambda item: (-len(item.security), item.name))
    if settings.survey_hours:
        targets = observed.marked(tx, subject.team_id, targets)
    zone = _zone(tx, subject)
    parts = _gather(tx, subject, targets, children, settings, now)
    summary = _summary(parts)
    attention = summary[0].items
    return WorkReport(
        id=subject.id,
        team_id=subject.team_id,
        name=wording.line(subject.name),
        started_at=stamp(subject.started_at),
        begun=not report_store.not_begun(tx, [subject.id]),
        title=wording.line(_title(subject, parts)),
        severity=_severity(subject, parts),
        lead=wording.line(_lead(subject, children, attention, zone, parts)),
        sections=[_section(section, zone) for section in _in_full(parts) if section.items],
        summary=[_section(section, zone) for section in summary if section.items],
        needs_attention=bool(attention),
        targets=targets,
        verdict_counts=verdicts.count(map(verdict_of, targets)),
    )


def _severity(subject: Subject, parts: _Parts) -> Severity:
    """Return the severity that programs read. A night with tries is a warning, even if it leaves nothing to do."""
    tones = {item.tone for item in _attention(parts)}
    if "bad" in tones:
        return "failure"
    remains = subject.parent is not None and subject.parent.status in OPEN
    had_tries = any(entry.end for entry in parts.entries)
    return "warning" if tones or remains or had_tries else "success"


def _gather(
    tx: Tx,
    subject: Subject,
    targets: Sequence[ReportTarget],
    children: Sequence[Child],
    settings: Settings,
    now: datetime,
) -> _Parts:
    reader = Person("", "", "", is_admin=False, roles={subject.team_id: "viewer"})
    status, held = _status(tx, reader, now), held_back.find(tx, subject)
    holds = ChosenHolds(tx, [subject.team_id], settings, now)
    entries = report_entry.of_targets(tx, subject, targets, status, held, holds, now)
    patches = _kept(targets, children)
    findings = finding_service.find(tx, [subject.team_id], now, "open")
    backed_up = _backed_up(targets, patches, status)
    findings = [finding for finding in findings if not _is_outdated(finding, backed_up)]
    asked = {child.id for child in children if child.runs_updaters and child.mode == "apply"}
    without_updaters = [item for item in targets if item.order_id not in asked]  # the others have said it
    rows = [row for item in targets if (row := status.get((item.target, item.name)))]
    cautions = coverage.cautions_of(tx, children)
    return _Parts(
        entries=entries,
        stops=held_back.with_outlook(
            tx, subject, _stops(tx, subject, is_told=any(entry.has_halted for entry in entries))
        ),
        held=held,
        overdue=list(arrears.overdue_cves(tx, reader, settings, now)),
        cves=list(gains.items(tx, subject.team_id, patches)),
        upgrades=list(release_upgrades.items(tx, subject)),
        removed_snapshots=_removed_snapshots(tx, subject),
        not_running=list(_not_running(targets, status)),
        outside=list(_outside(targets, status, holds)),
        pinned=_pinned(tx, subject.team_id),
        findings=[list(found) for found in finding_service.by_kind(findings).values()],
        unknown=[
            *(ReportItem(name=gap.describe()) for gap in finding_service.gaps(tx, [subject.team_id])),
            *observed.weak_symptoms(tx, subject.team_id),
            *observed.unread(tx, subject.team_id),
            *images.unchecked(tx, children, rows),
            *applications.left(status.get((item.target, item.name)) for item in without_updaters),
        ],
        coverage=list(coverage.items(tx, subject, cautions, rows)),
        already_failed=coverage.already_failed(cautions),
        outlook=list(_outlook(subject, _zone(tx, subject))),
    )


def _kept(targets: Sequence[ReportTarget], children: Sequence[Child]) -> list[Child]:
    """Return the patches whose updates are installed; the outcome of a try does not show a later rollback."""
    kept = {child.id for child in children if child.mode == "apply" and child.outcome in {Outcome.OK, Outcome.PARTIAL}}
    for record in filter(None, (verdict_of(item).search for item in targets)):
        kept -= {one.order_id for one in record.tries if one.is_rolled_back}
        kept |= {one.order_id for one in record.kept}
    return [child for child in children if child.id in kept]


def _summary(parts: _Parts) -> list[ReportSection]:
    """Return the sections of the summary; the first has what needs attention, and may be empty."""
    entries, stops = parts.entries, parts.stops
    halt = stops[0] if stops and any(entry.has_halted for entry in entries) else None
    attention = _with_stops(report_summary.attention(entries, halt), stops[1:] if halt else stops, entries)
    closed = [gains.brief(item) for item in parts.cves if item.tone == "ok"]
    also = [
        *report_summary.untouched(entries),
        *parts.not_running,
        *report_summary.left_alone(entries),
        *report_summary.chosen(entries),
        *(gains.brief(item) for item in parts.cves if item.tone != "ok"),
        *(replace(item, name=f"{item.name}: {item.lines[0]}", lines=[]) for item in parts.outside),
        *parts.pinned,
        *report_summary.findings(parts.findings),
        *(replace(item, lines=[]) for item in parts.unknown),
        *parts.coverage,
        *parts.outlook,
    ]
    sections = {
        ATTENTION: attention + parts.overdue,
        held_back.HEADING: report_summary.held_back(entries, parts.held.spared),
        patched.HEADING: report_summary.done(entries, closed),
        release_upgrades.HEADING: parts.upgrades,
        "Snapshots removed": parts.removed_snapshots,
        "Checked": report_summary.checked(entries),
        "Also": also,
    }
    return [ReportSection(heading=heading, items=items) for heading, items in sections.items()]


def _in_full(parts: _Parts) -> list[ReportSection]:
    """Return the sections of the full report, whose headings programs may read."""
    listed = [entry for entry in parts.entries if entry.is_listed]
    targets = [entry.target for entry in listed]
    pending = sorted((entry.pending for entry in listed if entry.pending), key=lambda item: item.tone != "warn")
    still_open = [item for item in parts.cves if item.status == gains.STILL_OPEN]
    changed = patched.section(targets)
    if cleared := [own_item.full(entry) for entry in parts.entries if entry.is_cleared]:
        changed = replace(changed, items=cleared + changed.items, brief=changed.brief and cleared + changed.brief)
    sections = {
        ATTENTION: _attention(parts),
        held_back.HEADING: [
            *(own_item.full(entry) for entry in parts.entries if entry.is_only_held),
            *(one.item() for one in parts.held.spared),
            *report_summary.chosen(parts.entries),
        ],
        gains.HEADING: [item for item in parts.cves if item not in still_open],
        changed.heading: changed.items,
        release_upgrades.HEADING: parts.upgrades,
        "Snapshots removed": parts.removed_snapshots,
        "Checked": [_checked(item) for item in targets if item.result == Result.CHECKED],
        "Nothing to install": [item_of(item) for item in targets if item.result == Result.UNCHANGED],
        "Not finished": [item_of(item, item.reason) for item in targets if item.result in _UNFINISHED],
        "Skipped": [item_of(item, item.reason) for item in targets if item.result == Result.SKIPPED],
        "Still pending": [*parts.not_running, *parts.outside, *parts.pinned, *pending, *still_open],
        "Findings": [_finding(found) for found in parts.findings],
        "Not known": parts.unknown,
        "Not covered": parts.coverage,
        "What comes next": parts.outlook,
    }
    return [
        changed if heading == changed.heading else ReportSection(heading=heading, items=items)
        for heading, items in sections.items()
    ]


def _attention(parts: _Parts) -> list[ReportItem]:
    """Return what needs attention in the full report."""
    entries = sorted((entry for entry in parts.entries if entry.needs_attention), key=lambda entry: entry.rank)
    found = _with_stops([own_item.full(entry) for entry in entries if entry.has_own_item], parts.stops, entries)
    plain = [entry for entry in entries if not entry.has_own_item]
    if waiting := [entry.target for entry in plain if entry.has_open_fixes]:
        hosts = sum(item.target == "host" for item in waiting)
        found.append(replace(_waiting([item.name for item in waiting], hosts), advice="See why, and install them."))
    return [*found, *arrears.unpatched([entry.target for entry in plain if entry.is_behind]), *parts.overdue]


def _with_stops(items: list[ReportItem], stops: list[ReportItem], entries: Sequence[Entry]) -> list[ReportItem]:
    """Put what has stopped the work after the targets that are broken or that a patch broke, and before the others."""
    broken = {entry.target.name for entry in entries if entry.needs_repair}
    first = [at for at, item in enumerate(items, 1) if item.name in broken or (item.headlines and item.tone == "bad")]
    at = max(first, default=0)
    return [*items[:at], *stops, *items[at:]]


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


def _title(subject: Subject, parts: _Parts) -> str:
    """Return what went wrong, then what went well, then what remains; what the admin has chosen is not counted."""
    targets = [entry.target for entry in parts.entries if not (entry.left_out or _is_broken_otherwise(entry))]
    worst = [_for_title(item) for item in targets]
    counts = Counter(
        item.result for item, one in zip(targets, worst, strict=True) if item.result in results.DONE or not one.reasons
    )
    others = [result for result in Result if result not in (*_GOOD, Result.UNCHANGED)]
    failed, unfinished = others[: others.index(Result.STILL_RUNNING)], others[others.index(Result.STILL_RUNNING) :]

    def numbers(some: Sequence[Result]) -> list[str]:
        return [f"{counts[result]:,} {result}" for result in some if counts[result]]

    def remarks(*tones: Tone) -> list[str]:
        return verdicts.remarks(verdict for verdict in worst if verdict.tone in tones)

    words = [*remarks("bad"), *numbers(failed), *numbers(_GOOD), *numbers(unfinished), *remarks("warn", "plain")]
    if broken := sum(map(_is_broken_otherwise, parts.entries)):
        words.insert(0, f"{counted(broken, 'needs', 'need')} repair")
    if found := sum(entry.has_open_fixes for entry in parts.entries if entry.target.result == Result.CHECKED):
        words.append(f"{found:,} with security updates")
    if not words and counts:
        words.append("nothing to install")
    versions = parts.held.versions.union(*(entry.end.held for entry in parts.entries if entry.end))
    if versions and not counts[Result.ROLLED_BACK]:
        named = counted(len(versions), "version") if len(versions) > 1 else held_versions.describe(versions)
        words.append(f"{named} held back")
    stop = f" {parts.stops[0].status}" if parts.stops and parts.stops[0].status else ""
    nothing = "nothing was patched" if parts.stops else "nothing to patch"
    if subject.run:
        nothing = _WITHOUT_RECORD.get(subject.run.state, nothing)
    return f"{subject.name}{stop}: {', '.join(words) or nothing}"


def _for_title(target: ReportTarget) -> verdicts.TargetVerdict:
    """Return a verdict with the one trouble under which a title counts a target; with none if that is its result."""
    verdict = verdict_of(target)
    reasons = [reason for reason in verdict.reasons if verdicts.remarks([replace(verdict, reasons=[reason])])]
    if target.result not in results.DONE:
        reasons = [reason for reason in reasons if reason.entry.level in verdicts.DOWN]
    return replace(verdict, reasons=reasons[:1])


def _is_broken_otherwise(entry: Entry) -> bool:
    """Return whether a target needs repair although no patch of this run has broken it."""
    return entry.needs_repair and verdict_of(entry.target).level != "degraded"


def _lead(
    subject: Subject,
    children: Sequence[Child],
    attention: Sequence[ReportItem],
    zone: tzinfo | None,
    parts: _Parts,
) -> str:
    period = local_times.local(subject.started_at, zone)
    end = max((child.finished_at for child in children if child.finished_at), default=None)
    is_between_orders = subject.state in {"running", "baking"} and (subject.run is None or subject.run.is_open)
    is_running = is_between_orders or any(child.status in OPEN for child in children)
    if is_running:
        period += ", still running"
    elif end is not None and (until := local_times.local(end, zone)) != period:
        period += f" to {until.partition(', ')[2] if until.startswith(period.partition(', ')[0]) else until}"
    if not attention:  # only the overview speaks for the whole fleet
        nothing = "Nothing else" if parts.already_failed else "Nothing"
        verdict = f"{nothing} needs attention in this run{' so far' if is_running else ''}."
    elif since := first_of([entry.target.name for entry in parts.entries if entry.is_patched_since], NAMED):
        verdict = f"{counted(len(attention), 'item')} needed attention. A later patch has passed on {since}."
    else:
        verdict = f"{counted(len(attention), 'item needs', 'items need')} attention."
    if broken := [entry.target.name for entry in parts.entries if entry.needs_repair]:
        verdict += f" To repair: {first_of(broken, NAMED)}."
    if parts.already_failed:
        failed = f"On {first_of(parts.already_failed, NAMED)} a service had failed before the patch."
        verdict = f"{verdict} {failed}" if attention else f"{failed} {verdict}"
    note = subject.run.reason if subject.run and subject.run.state in {"open", "closed"} and not children else ""
    remains = "Work remains." if subject.parent is not None and subject.parent.status in OPEN else ""
    return f"{period}. {verdict} {remains} {note}"


def _stops(tx: Tx, subject: Subject, *, is_told: bool) -> Iterator[ReportItem]:
    """Yield what has stopped the work as a whole; ``is_told`` if the items of targets have the cause of a halt."""
    parent, run = subject.parent, subject.run
    path = f"/console/{parent.kind}s/{parent.id}" if parent else f"/console/schedules/{run and run.schedule_id}"
    state, reason = (run.state, run.reason) if run and run.state in _STOPS else (subject.state, "")
    cause = parent.reason if parent and not is_told else ""
    if parent is not None and state == "blocked":
        reason = f"The {parent.kind} of an earlier window is {subject.state}. {cause}"
    reason = reason or cause
    if state in _STOPS:
        word, tone, advice = _STOPS[state]
        yield ReportItem(name=subject.name, status=word, tone=tone, lines=[reason], advice=advice, path=path)
    elif parent and parent.kind == "rollout" and rollout_store.get(tx, parent.id).reason_code == "no_window":
        yield ReportItem(name=subject.name, status="blocked", tone="bad", lines=[reason], path=path)
    if parent is not None and parent.kind == "maintenance":
        nodes = maintenance_store.progress_of(parent).nodes
        if downtime := maintenance_plan.downtime(nodes):
            yield ReportItem(name="Guests were down", tone="warn", lines=downtime, path=path)
        last = [gate for node in nodes if node.rebooted for gate in node.gates if gate.name == "ceph"][-1:]
        if lost := [gate.reason for gate in last if gate.state == "ok" and gate.reason]:
            yield ReportItem(name="Ceph lacks an OSD", tone="warn", lines=lost, path=path)
        if away := [node.name for node in nodes if node.drained]:
            lines = guest.left(tx, nodes) or [f"Still in maintenance: {', '.join(away)}."]
            yield ReportItem(name="The cluster is not restored", tone="bad", lines=lines, path=path)


def _not_running(targets: Sequence[ReportTarget], status: Status) -> Iterator[ReportItem]:
    for item in targets:
        if (row := status.get((item.target, item.name))) and row.not_running:
            yield ReportItem(name=item.name, status=not_running.STATE, tone="warn", lines=row.not_running)


def _removed_snapshots(tx: Tx, subject: Subject) -> list[ReportItem]:
    if subject.parent is None or subject.parent.kind != "maintenance":
        return []
    return [ReportItem(name=sentence) for sentence in own_snapshots.removed(tx, subject.parent.id)]


def _outside(targets: Sequence[ReportTarget], status: Status, holds: ChosenHolds) -> Iterator[ReportItem]:
    """Yield an item for the security updates of the team's other targets, if there are any."""
    own = {report_entry.page_of(row) for item in targets if (row := status.get((item.target, item.name)))}
    others = {report_entry.page_of(row): row for row in status.values() if row.security}
    rows = [row for path, row in others.items() if path not in own]
    if rows := [row for row in rows if report_entry.open_fixes(row, holds.of(row.guest_id or row.agent_id))]:
        yield _waiting([row.name for row in rows], sum(row.target == "host" for row in rows), "outside this report")


def _pinned(tx: Tx, team_id: str) -> list[ReportItem]:
    """Return an item for each target with dangerous pins, and for each set of pinned security updates."""
    groups: dict[str, list[pinned_fixes.PinnedFixes]] = {}
    for one in pinned_fixes.of_team(tx, team_id):
        groups.setdefault(held_versions.describe(one.versions), []).append(one)
    items = [
        ReportItem(name=one.title, tone="warn", lines=[one.advice], path=held_back.HOLDS)
        for one in dangerous_pins.of_teams(tx, [team_id])
    ]
    for updates, group in groups.items():
        name = pinned_fixes.fact(first_of([one.target.name for one in group], NAMED), updates)
        items.append(ReportItem(name=name, tone="warn", lines=[group[0].remedy], path=held_back.HOLDS))
    return items


def _waiting(names: Sequence[str], hosts: int, where: str = "") -> ReportItem:
    name = f"Security updates are pending on {guests_and_hosts(len(names), hosts)} {where}".strip()
    return ReportItem(name=name, tone="warn", lines=[first_of(names, NAMED)], path="/console/updates")


def _backed_up(targets: Sequence[ReportTarget], patches: Sequence[Child], status: Status) -> dict[str, datetime]:
    """Return the guests that a patch has backed up, by their ids, with the end of that patch."""
    ends = {patch.id: patch.finished_at for patch in patches}
    return {
        row.guest_id: end
        for item in targets
        if "backup" in item.facts and (row := status.get((item.target, item.name))) and row.guest_id
        if (end := ends.get(item.order_id))
    }


def _is_outdated(finding: Finding, backed_up: dict[str, datetime]) -> bool:
    """Return whether a patch has made good a failed backup; the finding ends only with the next round of checks."""
    at = backed_up.get(finding.object_id)
    return finding.kind == "backup_failed" and at is not None and parse_stamp(finding.first_seen_at) < at


def _checked(item: ReportTarget) -> ReportItem:
    lines = package_lines(item.security, item.others, item.removed)
    word = "security updates pending" if item.security else "updates pending" if lines else "nothing to install"
    return replace(item_of(item, *lines), status=word, tone="warn" if item.security else "plain" if lines else "ok")


def _finding(found: Sequence[Finding]) -> ReportItem:
    kind = found[0].kind
    lines = [first_of([item.name for item in found], NAMED)] if found[1:] else [found[0].detail]
    name, path = headline(kind, found[0].name, len(found)), f"/console/findings?kind={kind}"
    path = "/console/release-upgrades" if kind == "end_of_life" else path
    return ReportItem(name=name, tone="warn", lines=lines, advice=found[0].advice, path=path)


def _outlook(subject: Subject, zone: tzinfo | None) -> Iterator[ReportItem]:
    parent, schedule = subject.parent, subject.schedule
    if parent is not None and parent.status in OPEN and subject.state not in _STOPS:
        path = f"/console/{parent.kind}s/{parent.id}"
        noun = "patch" if parent.kind == "rollout" and request_of(parent).by_hand else parent.kind
        yield ReportItem(name=f"The {noun} is not finished", lines=[parent.reason], path=path)
    elif parent is not None and parent.kind == "rollout" and request_of(parent).policy.mode == "dry-run":
        yield ReportItem(name="This was a check; nothing was installed")
    if schedule is not None:
        at = schedule.next_at
        name = f"Next run: {local_times.local(at, zone)}" if at else "No further run is planned"
        yield ReportItem(name=name, path=f"/console/schedules/{schedule.id}")


def _section(section: ReportSection, zone: tzinfo | None) -> ReportSection:
    full, short = ([_clean(item, zone) for item in some] for some in (section.items, section.brief))
    return replace(section, items=full, brief=short)


def _clean(item: ReportItem, zone: tzinfo | None) -> ReportItem:
    limit = wording.LONG_LINE if item.headlines or item.tone == "bad" else wording.LINE
    lines = [wording.line(local_times.with_local_times(text, zone), limit) for text in item.lines if text.strip()]
    name, place, suspect = map(wording.line, (item.name, item.place, item.suspect))
    return replace(item, name=name, place=place, suspect=suspect, lines=lines)
