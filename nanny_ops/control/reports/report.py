"""A report in full, and its summary. In both, a target with a failure has one item."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, tzinfo

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import searches
from nanny_ops.control.findings import finding_service
from nanny_ops.control.fleet import patch_status
from nanny_ops.control.holds.interface import (
    ChosenHolds,
    PinnedFixes,
    dangerous_pins_of_teams,
    pinned_fixes_fact,
    pinned_fixes_of_team,
)
from nanny_ops.control.maintenance import guest_start, own_snapshots
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.reports import (
    applications,
    closed_cves,
    coverage,
    held_back,
    images,
    observed,
    overdue,
    patched,
    release_upgrades,
    results,
    stops,
    wording,
)
from nanny_ops.control.reports import headline as report_headline
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports import summary as report_summary
from nanny_ops.control.reports.ends import entry as report_entry
from nanny_ops.control.reports.ends import own_item
from nanny_ops.control.reports.ends.entry import Entry, Status
from nanny_ops.control.reports.held_back import HeldItems
from nanny_ops.control.reports.results import Result
from nanny_ops.control.reports.store import Child
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.reports.target_item import NAMED, item_of, verdict_of
from nanny_ops.control.rollouts.state import request_of
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.settings import Settings
from nanny_ops.protocol import held_text, record_text, result_record
from nanny_ops.protocol import verdict as verdicts
from nanny_ops.protocol.action import Advice
from nanny_ops.protocol.finding import Finding, headline
from nanny_ops.protocol.logic import not_running, trial_text
from nanny_ops.protocol.maintenance import MaintenanceNode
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
from nanny_ops.protocol.text import local_times, phrases
from nanny_ops.protocol.text.clock import parse_stamp, stamp
from nanny_ops.protocol.text.plural import counted, first_of

ATTENTION = "Needs attention"
ROLLED_BACK = "Rolled back"
#: The headlines of runs without a record. A missed run may turn out to be lost when its agents return.
_WITHOUT_RECORD = {"missed": "no patch was recorded", "lost": "the report was lost"}
_UNFINISHED = (Result.STILL_RUNNING, Result.NOT_FINISHED, Result.NOT_STARTED)


@dataclass(frozen=True, kw_only=True)
class _Parts:
    """What both forms of a report are made of."""

    entries: list[Entry]
    #: What has stopped the work as a whole.
    stops: list[ReportItem]
    #: Whether the run can be resumed as it is.
    needs_no_fix: bool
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
    tx: Tx,
    subject: Subject,
    settings: Settings,
    now: datetime,
    children: Sequence[Child] | None = None,
    *,
    zone: tzinfo | None = None,
) -> WorkReport:
    """Return the report as it stands now; pass ``children`` if they are read already.

    Its times are in the reader's ``zone`` if that is known, and otherwise in the zone of the run's window.
    """
    if children is None:
        children = report_store.children(tx, subject.team_id, subject.parent_id, subject.run)
    targets = sorted(results.of_subject(tx, subject, children), key=lambda item: (-len(item.security), item.name))
    if settings.survey_hours:
        targets = observed.marked(tx, subject.team_id, targets)
    zone = zone or _zone(tx, subject)
    parts = _gather(tx, subject, targets, children, settings, now, zone=zone)
    summary = _summary(parts)
    attention = summary[0].items
    stop = f" {parts.stops[0].status}" if parts.stops and parts.stops[0].status else ""
    result = f"{stop}: {_headline(subject, parts)}"
    return WorkReport(
        id=subject.id,
        team_id=subject.team_id,
        name=wording.line(subject.name),
        started_at=stamp(subject.started_at),
        begun=not report_store.not_begun(tx, [subject.id]),
        title=wording.line(subject.label + result),
        headline=wording.line(result.lstrip(": ")),
        severity=_severity(subject, parts),
        lead=wording.line(_lead(subject, [*children, *_bisections(tx, children)], attention, zone, parts)),
        sections=[_section(section, zone) for section in _in_full(parts) if section.items],
        summary=[_section(section, zone) for section in summary if section.items],
        needs_attention=bool(attention),
        holds_security_updates=any(entry.has_held_fixes for entry in parts.entries),
        targets=targets,
        verdict_counts=verdicts.count(map(verdict_of, targets)),
    )


def _severity(subject: Subject, parts: _Parts) -> Severity:
    """Return the severity that programs read. A run with repeated patches is always at least a warning."""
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
    *,
    zone: tzinfo | None,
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
        stops=list(stops.items(tx, subject, is_explained=any(entry.has_halted for entry in entries))),
        needs_no_fix=stops.needs_no_fix(tx, subject),
        held=held,
        overdue=list(overdue.overdue_cves(tx, reader, settings, now)),
        cves=list(closed_cves.items(tx, subject.team_id, patches)),
        upgrades=list(release_upgrades.items(tx, subject)),
        removed_snapshots=_removed_snapshots(tx, subject),
        not_running=list(_not_running(targets, status)),
        outside=list(_outside(targets, status, holds)),
        pinned=_pinned(tx, subject.team_id),
        findings=[list(found) for found in finding_service.by_kind(findings).values()],
        unknown=[
            *_of_nodes(subject, guest_start.untested),
            *(ReportItem(name=gap.describe()) for gap in finding_service.gaps(tx, [subject.team_id])),
            *observed.weak_symptoms(tx, subject.team_id),
            *observed.unread(tx, subject.team_id),
            *images.unchecked(tx, children, rows),
            *applications.left(status.get((item.target, item.name)) for item in without_updaters),
        ],
        coverage=[*_of_nodes(subject, trial_text.omitted), *coverage.items(tx, subject, cautions, rows)],
        already_failed=coverage.already_failed(cautions),
        outlook=list(_outlook(tx, subject, zone)),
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
    entries = parts.entries
    halt = parts.stops[0] if parts.stops and any(entry.has_halted for entry in entries) else None
    troubled = report_summary.attention(entries, halt, needs_no_fix=parts.needs_no_fix)
    attention = _with_stops(troubled, parts.stops[1:] if halt else parts.stops, entries)
    closed = [closed_cves.brief(item) for item in parts.cves if item.tone == "ok"]
    also = [
        *report_summary.untouched(entries),
        *parts.not_running,
        *report_summary.left_alone(entries),
        *report_summary.chosen(entries),
        *(closed_cves.brief(item) for item in parts.cves if item.tone != "ok"),
        *(replace(item, name=f"{item.name}: {item.lines[0]}", lines=[]) for item in parts.outside),
        *parts.pinned,
        *report_summary.findings(parts.findings),
        *(replace(item, lines=[]) for item in parts.unknown),
        *parts.coverage,
        *parts.held.later,
        *parts.outlook,
    ]
    sections = {
        ATTENTION: attention + parts.overdue,
        ROLLED_BACK: report_summary.rolled_back(entries),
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
    still_open = [item for item in parts.cves if item.status == closed_cves.STILL_OPEN]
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
        closed_cves.HEADING: [item for item in parts.cves if item not in still_open],
        changed.heading: changed.items,
        release_upgrades.HEADING: parts.upgrades,
        "Snapshots removed": parts.removed_snapshots,
        "Checked": [_checked(item) for item in targets if item.result == Result.CHECKED],
        "Nothing to install": [item_of(item) for item in targets if item.result == Result.UNCHANGED],
        "Not finished": [_with_reason(item) for item in targets if item.result in _UNFINISHED],
        "Skipped": [_with_reason(item) for item in targets if item.result == Result.SKIPPED],
        "Still pending": [*parts.not_running, *parts.outside, *parts.pinned, *pending, *still_open],
        "Findings": [_finding(found) for found in parts.findings],
        "Not known": parts.unknown,
        "Not covered": parts.coverage,
        "What comes next": [*parts.held.later, *parts.outlook],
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
        advice = Advice.restored(phrases.sentence(str(own_item.INSTALL_FIXES)), own_item.INSTALL_FIXES.actions)
        found.append(_waiting([item.name for item in waiting], hosts).with_advice(advice))
    return [*found, *overdue.unpatched([entry.target for entry in plain if entry.is_behind]), *parts.overdue]


def _with_stops(items: list[ReportItem], stopped: list[ReportItem], entries: Sequence[Entry]) -> list[ReportItem]:
    """Put what has stopped the work after the targets that are broken or that a patch broke, and before the others."""
    broken = {entry.target.name for entry in entries if entry.needs_repair}
    first = [at for at, item in enumerate(items, 1) if item.name in broken or (item.headlines and item.tone == "bad")]
    at = max(first, default=0)
    return [*items[:at], *stopped, *items[at:]]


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


def _headline(subject: Subject, parts: _Parts) -> str:
    """Return what happened to the guests and hosts."""
    held = parts.held.versions.union(*(entry.end.held for entry in parts.entries if entry.end))
    nothing = "nothing was patched" if parts.stops else "nothing to patch"
    if subject.run:
        nothing = _WITHOUT_RECORD.get(subject.run.state, nothing)
    return report_headline.of(parts.entries, held) or nothing


def _bisections(tx: Tx, children: Sequence[Child]) -> list[Child]:
    """Return the searches that have followed the repairs of a run; they are part of its time, but have no parent."""
    repairs = [child.id for child in children if child.verdict and child.verdict.get("repair")]
    return report_store.single_orders(tx, list(map(searches.id_after, repairs)))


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
    note = subject.run.reason if subject.run and subject.run.state in {"open", "closed"} and not children else ""
    is_open = subject.parent is not None and subject.parent.status in OPEN
    remains = "The run is not finished." if is_open and subject.state != "halted" else ""  # the title states a halt
    return " ".join([f"{period}.", *_overview(parts, len(attention), is_running=is_running), remains, note])


def _overview(parts: _Parts, attention: int, *, is_running: bool) -> Iterator[str]:
    """Yield the sentences of the lead: what needs attention, which guests lost data, and what needs repair."""
    entries = parts.entries
    undone = [entry.target.name for entry in entries if entry.was_rolled_back]
    if attention and (since := first_of([entry.target.name for entry in entries if entry.is_patched_since], NAMED)):
        yield f"{counted(attention, 'item')} needed attention. A later patch succeeded on {since}."
    elif attention:
        yield f"{counted(attention, 'item needs', 'items need')} attention."
    if undone:
        yield f"{'Rollbacks' if undone[1:] else 'A rollback'} discarded recent changes on {first_of(undone, NAMED)}."
    if failed := first_of([entry.target.name for entry in entries if entry.has_failed_rollback], NAMED):
        yield f"The rollback failed on {failed}, and may have discarded recent changes."
    if broken := [entry.target.name for entry in entries if entry.needs_repair]:
        yield f"To repair: {first_of(broken, NAMED)}."
    if parts.already_failed:
        yield f"On {first_of(parts.already_failed, NAMED)} a service had failed before the patch."
    if not (attention or undone):  # only the overview speaks for the whole fleet
        nothing = "Nothing else" if parts.already_failed else "Nothing"
        yield f"{nothing} needs attention in this run{' so far' if is_running else ''}."


def _not_running(targets: Sequence[ReportTarget], status: Status) -> Iterator[ReportItem]:
    for item in targets:
        if (row := status.get((item.target, item.name))) and row.not_running:
            record = result_record.of(not_running.STATE, pending=map(phrases.value, row.not_running))
            yield ReportItem(name=item.name, tone="warn").with_record(record)


def _of_nodes(subject: Subject, describe: Callable[[list[MaintenanceNode]], list[str]]) -> list[ReportItem]:
    """Return an item for each sentence on the nodes of a maintenance."""
    if subject.parent is None or subject.parent.kind != "maintenance":
        return []
    return [ReportItem(name=text) for text in describe(maintenance_store.progress_of(subject.parent).nodes)]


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
    groups: dict[str, list[PinnedFixes]] = {}
    for one in pinned_fixes_of_team(tx, team_id):
        groups.setdefault(held_text.describe(one.versions), []).append(one)
    items = [
        ReportItem(name=one.title, tone="warn", lines=[one.advice], path=held_back.HOLDS)
        for one in dangerous_pins_of_teams(tx, [team_id])
    ]
    for updates, group in groups.items():
        name = pinned_fixes_fact(first_of([one.target.name for one in group], NAMED), updates)
        remedy = group[0].remedy
        items.append(
            ReportItem(name=name, tone="warn", lines=[str(remedy)], actions=remedy.actions, path=held_back.HOLDS)
        )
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
    record = report_summary.pending_record([item])
    word = "security updates pending" if item.security else "updates pending" if record else "nothing to install"
    return replace(item_of(item, record.replacing(word)), tone="warn" if item.security else "plain" if record else "ok")


def _with_reason(item: ReportTarget) -> ReportItem:
    return item_of(item, result_record.of(note=phrases.value(item.reason)))


def _finding(found: Sequence[Finding]) -> ReportItem:
    kind = found[0].kind
    lines = [first_of([item.name for item in found], NAMED)] if found[1:] else [found[0].detail]
    name, path = headline(kind, found[0].name, len(found)), f"/console/findings?kind={kind}"
    path = "/console/release-upgrades" if kind == "end_of_life" else path
    return ReportItem(name=name, tone="warn", lines=lines, advice=found[0].advice, actions=found[0].actions, path=path)


def _outlook(tx: Tx, subject: Subject, zone: tzinfo | None) -> Iterator[ReportItem]:
    parent, schedule = subject.parent, subject.schedule
    if parent is not None and parent.status in OPEN and subject.state not in stops.STOPS:
        path = f"/console/{parent.kind}s/{parent.id}"
        noun = "patch" if parent.kind == "rollout" and request_of(parent).by_hand else parent.kind
        yield ReportItem(name=f"The {noun} is not finished", lines=[parent.reason], path=path)
    elif subject.is_update_check:
        yield ReportItem(name="This was an update check; nothing was installed")
    if schedule is not None:
        at = schedule.next_at
        only = ", but only if you resume or abort this run first" if stops.blocks_schedule(tx, subject) else ""
        name = f"Next run: {local_times.local(at, zone)}{only}" if at else "No further run is planned"
        yield ReportItem(name=name, path=f"/console/schedules/{schedule.id}")


def _section(section: ReportSection, zone: tzinfo | None) -> ReportSection:
    full, short = ([_clean(item, zone) for item in some] for some in (section.items, section.brief))
    return replace(section, items=full, brief=short)


def _clean(item: ReportItem, zone: tzinfo | None) -> ReportItem:
    limit = wording.LONG_LINE if item.headlines or item.tone == "bad" else wording.LINE

    def clean(text: str) -> str:
        return wording.line(text, limit)

    item = replace(item, name=wording.line(item.name), place=wording.line(item.place))
    if item.record is None:
        return replace(
            item, lines=[clean(local_times.with_local_times(one, zone)) for one in item.lines if one.strip()]
        )
    record = record_text.in_zone(item.record, zone)
    # An action may be long, since it lists all that a command destroys.
    actions = record_text.converted(record.only("action"), lambda text: wording.line(text, wording.LONG_LINE))
    return item.with_record(record_text.converted(record, clean).replacing(action=actions.advice()))
