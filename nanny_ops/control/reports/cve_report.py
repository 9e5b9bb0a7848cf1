"""The CVE report: each CVE as it stood at the end of a period, and the hosts and guests of which less is known."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from typing import cast, get_args

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import audit_store, team_store, user_store
from nanny_ops.control.advisories import changelog, deadline, node_kernel, totals
from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.advisories.store import acceptance_store, history_store
from nanny_ops.control.advisories.store.acceptance_store import Acceptance
from nanny_ops.control.advisories.store.exposure_store import Exposure, MatchedTarget
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.left_alone import LeftAlone
from nanny_ops.control.reports import cve_figures, wording
from nanny_ops.control.reports.period import Period
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.control.settings import Settings
from nanny_ops.errors import NotFound
from nanny_ops.protocol.action import Action
from nanny_ops.protocol.cve import KERNEL_SCOPE, STATE_WORDS, CveFinding
from nanny_ops.protocol.cve_report import (
    STATUS_WORDS,
    CveExcludedGuest,
    CveGap,
    CveRecord,
    CveReport,
    CveReportSummary,
    Status,
)
from nanny_ops.protocol.exclusion import Exclusion
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.text.clock import parse_stamp, stamp, stamp_optional
from nanny_ops.protocol.text.plural import counted

STATUSES: tuple[Status, ...] = get_args(Status)
TARGETS = ("host or guest", "hosts and guests")
#: The ends of a vulnerability that prove a fix.
FIXED = frozenset({"fixed", "removed"})


@dataclass(frozen=True)
class _Context:
    """What decides about a vulnerability beside its own row."""

    until: datetime
    #: Whether the period reaches the present, so that the stored state of an open vulnerability is that at its end.
    is_current: bool
    days: Mapping[str, int]
    acceptances: Mapping[tuple[str, str], Sequence[Acceptance]]
    idle_orders: Collection[str]
    teams: Mapping[str, str]
    exclusions: Mapping[str, Exclusion]

    def within(self, at: datetime | None) -> datetime | None:
        return at if at and at < self.until else None

    def end_of(self, vuln: Exposure) -> datetime:
        return self.within(vuln.closed_at) or self.until - timedelta.resolution

    def acceptance(self, vuln: Exposure, at: datetime) -> Acceptance | None:
        for row in self.acceptances.get((vuln.team_id, vuln.cve), ()):
            if row.target_id in ("", vuln.target_id) and row.created_at <= at < (row.removed_at or row.until):
                return row
        return None

    def is_excluded(self, vuln: Exposure, at: datetime) -> bool:
        """Return whether an exclusion had begun; a later one must not improve the past, but a tag has no date."""
        found = self.exclusions.get(vuln.target_id)
        return found is not None and (found.has_tag or not found.created_at or parse_stamp(found.created_at) <= at)


def build(
    tx: Tx, person: Person, settings: Settings, period: Period, now: datetime, cve: str = "", target_id: str = ""
) -> CveReport:
    """Return the report of a person's teams, or of one CVE or target in them. Raises NotFound for the target."""
    histories = _histories(history_store.open_between(tx, person.teams, *period, cve=cve, target_id=target_id))
    vulns = [history[-1] for history in histories]
    known = advisory_query.targets(tx, person, None)
    targets = [row for row in known if target_id in ("", row.id)]
    if target_id and not (targets or vulns):
        raise NotFound(f"There is no guest or agent '{target_id[:64]}' with records in this period.")
    context = _context(tx, person, settings, period, now, vulns)
    records = sorted((_record(history, context) for history in histories), key=_urgency)
    in_scope = [row for row in targets if row.id not in context.exclusions]
    unsupported = left_alone.of_guests(tx, [row.id for row in in_scope])
    teams, excluded = context.teams, _excluded(targets, records, context)
    gaps = list(_gaps(tx, in_scope, unsupported, teams, now))
    first = history_store.first_seen(tx, person.teams)
    shown, findings = advisory_query.show(tx, person, cve, now) if cve else (None, [])
    unrecorded = _unrecorded([one for one in findings if target_id in ("", one.target_id)], records)
    warnings = [
        *advisory_query.coverage(tx, person, now, {row.id for row in known} - {row.id for row in in_scope}).warnings,
        *_warnings(cve if shown and not shown.listed else "", len(unsupported)),
        *([] if cve else _kernel_scope(tx, person, targets, now)),
        *_missing_times(settings, period, first, now),
    ]
    named = [targets[0].name if targets else records[0].name] if target_id else []
    newest, _ = audit_store.page(tx, audit_store.Filter(person.teams), 1, 0)
    summary = CveReportSummary(
        since=stamp(period.since),
        until=stamp(period.until),
        made_at=stamp(now),
        scope=wording.line(", ".join(filter(None, [*(f"team {name}" for name in teams.values()), cve, *named]))),
        verdict=f"{_verdict(records, len(in_scope), gaps, len(excluded))} {unrecorded}".strip(),
        counts=_count(records),
        targets=dict(Counter(row.coverage for row in targets)),
        unscheduled=sum(not gap.scheduled for gap in gaps),
        warnings=warnings,
        deadlines=dict(context.days),
        feeds=[
            f"{feed.name}: {feed.state}" + (f", {feed.source}, {feed.fetched_at[:10]}" if feed.fetched_at else "")
            for feed in advisory_query.feeds(tx, person, now)
        ],
        audit_hash=newest[0].hash if newest else "",
        time_to_fix=cve_figures.time_to_fix(records),
        open_by_day=_open_by_day(_spans(histories, context), settings, period, first, now),
        excluded=len(excluded),
        excluded_counts=_count(one for one in records if one.excluded),
    )
    return CveReport(summary=summary, records=records, gaps=gaps, excluded=excluded)


def _histories(exposures: Iterable[Exposure]) -> list[list[Exposure]]:
    """Return the exposures of each vulnerability that the report lists; one that has returned has several."""
    found = defaultdict[tuple[str, ...], list[Exposure]](list)
    for one in exposures:
        found[one.target_id, one.name, one.cve, one.package].append(one)
    return [history for history in found.values() if _is_listed(history[-1])]


def _is_listed(vuln: Exposure) -> bool:
    return totals.is_urgent(vuln.severity, exploited=vuln.exploited, has_fix=vuln.fixable_at is not None)


def _context(
    tx: Tx, person: Person, settings: Settings, period: Period, now: datetime, vulns: Sequence[Exposure]
) -> _Context:
    acceptances = defaultdict[tuple[str, str], list[Acceptance]](list)
    for row in acceptance_store.of_teams(tx, person.teams):
        acceptances[row.team_id, row.cve].append(row)
    return _Context(
        until=period.until,
        is_current=period.until > now,
        days=deadline.days_of(settings),
        acceptances=acceptances,
        idle_orders=history_store.without_changes(tx, {one.order_id for one in vulns}),
        teams={key: name for key, name in team_store.names(tx).items() if key in person.teams},
        exclusions=_with_emails(tx, left_alone.exclusions(tx, person.teams, now)),
    )


def _with_emails(tx: Tx, exclusions: Mapping[str, Exclusion]) -> dict[str, Exclusion]:
    emails = user_store.emails(tx, {one.created_by for one in exclusions.values()})
    return {key: replace(one, created_by=emails.get(one.created_by, one.created_by)) for key, one in exclusions.items()}


def _spans(histories: Iterable[Sequence[Exposure]], context: _Context) -> Iterator[cve_figures.Span]:
    for history in histories:
        if not context.is_excluded(history[-1], context.end_of(history[-1])):
            yield from ((one.first_seen_at, context.within(one.closed_at)) for one in history)


def _open_by_day(
    spans: Iterable[cve_figures.Span], settings: Settings, period: Period, first: datetime | None, now: datetime
) -> dict[str, int]:
    """Leave out the days before the first record and those with deleted records, since their number is unknown."""
    if first is None:
        return {}
    kept_since = now - timedelta(days=days) if (days := settings.operation_retention_days) else first
    start, end = max(period.since, first, kept_since), period.until - timedelta.resolution
    return cve_figures.open_by_day(spans, start.astimezone(UTC).date(), end.astimezone(UTC).date())


def _record(history: Sequence[Exposure], context: _Context) -> CveRecord:
    """Return a vulnerability as its last exposure ended; that has the ``fixable_at`` of the first."""
    vuln = history[-1]
    undone = max((later.first_seen_at for one, later in pairwise(history) if one.closed_as in FIXED), default=None)
    closed, installed, fixable = map(context.within, (vuln.closed_at, vuln.installed_at, vuln.fixable_at))
    end = context.end_of(vuln)
    accepted, is_excluded = context.acceptance(vuln, end), context.is_excluded(vuln, end)
    due = deadline.due_at(vuln, context.days) if fixable and not is_excluded else None
    is_late, closed_as = due is not None and due < end and not accepted, vuln.closed_as if closed else ""
    if closed:
        status = cast("Status", "late" if is_late and closed_as in FIXED else closed_as)
        note = "The package was removed." if (status, vuln.closed_as) == ("late", "removed") else ""
    else:
        status = "accepted" if accepted else "overdue" if is_late else "open"
        state = "not_running" if installed else "fix_available" if fixable else "no_fix"
        state, note = (vuln.state, vuln.note) if context.is_current else (state, "")
        note = f"{STATE_WORDS[state].capitalize()}. {note}".strip()
    if accepted:
        days = f"{accepted.created_at.date()} until {accepted.until.date()}"
        note = f"Accepted by {accepted.created_by} on {days}: {accepted.reason}"
    if undone:
        note = f"A fix was undone on {undone.date()}. {note}".strip()
    return CveRecord(
        cve=vuln.cve,
        status=status,
        severity=vuln.severity,
        exploited=vuln.exploited,
        name=wording.line(vuln.name),
        target=_kind(vuln.target),
        package=vuln.package,
        version=vuln.version,
        fixed_version=vuln.fixed_version if fixable else "",
        first_seen_at=stamp(history[0].first_seen_at),
        fixable_at=stamp_optional(fixable),
        due_at=stamp_optional(due),
        installed_at=stamp_optional(installed),
        effective_at=stamp_optional(closed if vuln.closed_as == "fixed" else None),
        closed_at=stamp_optional(closed),
        order_id=vuln.order_id if installed else "",
        installed_outside=installed is not None and vuln.order_id in context.idle_orders,
        note=note,
        target_id=vuln.target_id,
        team=context.teams[vuln.team_id],
        # A check may have found the fix before a feed named it.
        seconds_to_fix=max(0, int((end - fixable).total_seconds())) if fixable and closed_as in FIXED else None,
        met_deadline=_met_deadline(due, end, closed_as, is_late=is_late),
        excluded=is_excluded,
        undone_at=stamp_optional(undone),
    )


def _met_deadline(due: datetime | None, end: datetime, closed_as: str, *, is_late: bool) -> bool | None:
    """Return the verdict on a deadline; deleting an overdue guest does not undo that the deadline was missed."""
    if due is None or closed_as == "withdrawn":
        return None
    if is_late:
        return False
    return True if closed_as in FIXED and end <= due else None


def _urgency(one: CveRecord) -> tuple[int, bool, bool, int, str, str, str]:
    rank = -totals.RANKS[one.severity]
    return STATUSES.index(one.status), one.excluded, not one.exploited, rank, one.cve, one.name, one.first_seen_at


def _gaps(
    tx: Tx,
    targets: Sequence[MatchedTarget],
    unsupported: Mapping[str, LeftAlone],
    teams: Mapping[str, str],
    now: datetime,
) -> Iterator[CveGap]:
    """Yield what is not fully covered or in no schedule, the unknown first; a schedule skips unsupported guests."""
    scheduled = {place for team_id in teams for place in schedule_cover.with_cron(tx, team_id, now).scheduled}
    for row in sorted(targets, key=lambda row: (row.coverage not in {"unknown", "not_covered"}, row.name, row.id)):
        is_scheduled = (row.scope, row.target) in scheduled and row.id not in unsupported
        if not is_scheduled or row.coverage != "covered":
            yield CveGap(
                name=wording.line(row.name),
                target=_kind(row.target),
                coverage=row.coverage,
                why=unsupported[row.id].reason if row.id in unsupported else row.why,
                scheduled=is_scheduled,
                target_id=row.id,
                team=teams[row.team_id],
            )


def _excluded(
    targets: Sequence[MatchedTarget], records: Sequence[CveRecord], context: _Context
) -> list[CveExcludedGuest]:
    still_open = Counter(one.target_id for one in records if one.closed_at is None)
    return [
        CveExcludedGuest(
            name=wording.line(row.name),
            target=_kind(row.target),
            exclusion=replace(exclusion, reason=wording.line(exclusion.reason)),
            coverage=row.coverage,
            open=still_open[row.id],
            target_id=row.id,
            team=context.teams[row.team_id],
        )
        for row in sorted(targets, key=lambda row: (row.name, row.id))
        if (exclusion := context.exclusions.get(row.id))
    ]


def _count(records: Iterable[CveRecord]) -> dict[Status, int]:
    counts = Counter(record.status for record in records)
    return {status: counts[status] for status in STATUSES if counts[status]}


def _verdict(records: Sequence[CveRecord], total: int, gaps: Sequence[CveGap], excluded: int) -> str:
    parts = ", ".join(f"{number:,} {STATUS_WORDS[status]}" for status, number in _count(records).items())
    vulns = (
        f"{counted(len(records), 'vulnerability', 'vulnerabilities')}: {parts}."
        if parts
        else "No vulnerability was recorded."
    )
    if undone := sum(one.undone_at is not None for one in records):
        vulns += f" A fix was undone for {counted(undone, 'vulnerability', 'vulnerabilities')}."
    numbers = Counter(gap.coverage for gap in gaps)
    rest = {
        "unknown": numbers["unknown"],
        "not covered": numbers["not_covered"],
        "partly covered": numbers["partial"],
        "in no schedule": sum(not gap.scheduled for gap in gaps),
    }
    doubts = ", ".join(f"{number:,} {words}" for words, number in rest.items() if number)
    state = doubts or ("all covered and scheduled" if total else "none known")
    if not excluded:
        return f"{vulns} {counted(total, *TARGETS)}: {state}."
    outside = counted(excluded, "excluded guest")
    if still_open := sum(one.excluded and one.status == "open" for one in records):
        outside += f", with {still_open:,} of the open vulnerabilities"
    inside = f" {counted(total, *TARGETS)} in scope: {state}." if total else ""
    return f"{vulns}{inside} Out of scope: {outside}."


def _unrecorded(findings: Sequence[CveFinding], records: Sequence[CveRecord]) -> str:
    """Return sentences on the targets whose kernel lacks a known fix of one CVE, and that have no record of it."""
    recorded = {one.target_id for one in records}
    lacking = [
        one
        for one in findings
        if one.package == changelog.PACKAGE and one.fixed_version and one.state != "not_affected"
        if one.target_id not in recorded
    ]
    if not lacking:
        return ""
    return (
        f"Not counted: the running kernel on {counted(len(lacking), *TARGETS)} lacks the fix. {KERNEL_SCOPE} "
        f"For the current state, run {Action.SHOW_CVE(lacking[0].cve).quoted}."
    )


def _kernel_scope(tx: Tx, person: Person, targets: Sequence[MatchedTarget], now: datetime) -> Iterator[str]:
    """Yield what the report leaves out, if a target runs one of Proxmox's kernels that lacks known fixes."""
    owners = {row.host_id or row.id for row in targets}
    if any(row.id in owners and kernels.lacking() for row, kernels in node_kernel.machines(tx, person.teams, now)):
        yield f"{KERNEL_SCOPE} For any other, run 'nanny-ops cve show CVE'."


def _warnings(unlisted: str, unsupported: int) -> Iterator[str]:
    if unsupported:
        yield (
            f"nanny-ops cannot patch {counted(unsupported, 'guest')}. If another tool patches a guest, list the guest "
            "as out of scope with 'nanny-ops guest exclude GUEST --reason TEXT'."
        )
    if unlisted:
        yield f"No feed lists {unlisted}. It may be too new, or the ID may be wrong."


def _missing_times(settings: Settings, period: Period, first: datetime | None, now: datetime) -> Iterator[str]:
    if first is None:
        yield "There are no records, so it is not known whether advisories were matched during the period."
    elif first.date() > period.since.date():
        yield f"The records begin on {first.date()}; there is no data for the time before."
    if (days := settings.operation_retention_days) and now - period.since > timedelta(days=days):
        yield f"Vulnerabilities that were closed more than {counted(days, 'day')} ago were deleted."


def _kind(target: str) -> str:
    return target_key.parse(target).in_order
