"""The CVE report: each CVE as it stood at the end of a period, and the hosts and guests of which less is known."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import cast, get_args

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import audit_store, team_store
from nanny_ops.control.advisories import deadline, totals
from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.advisories.store import acceptance_store, history_store
from nanny_ops.control.advisories.store.acceptance_store import Acceptance
from nanny_ops.control.advisories.store.exposure_store import Exposure, MatchedTarget
from nanny_ops.control.db.database import Tx
from nanny_ops.control.reports import wording
from nanny_ops.control.reports.period import Period
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.control.settings import Settings
from nanny_ops.errors import NotFound
from nanny_ops.protocol.cve import STATE_WORDS
from nanny_ops.protocol.cve_report import STATUS_WORDS, CveGap, CveRecord, CveReport, CveReportSummary, Status
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.text.clock import stamp, stamp_optional
from nanny_ops.protocol.text.plural import counted

STATUSES: tuple[Status, ...] = get_args(Status)
TARGETS = ("host or guest", "hosts and guests")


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

    def within(self, at: datetime | None) -> datetime | None:
        return at if at and at < self.until else None

    def acceptance(self, vuln: Exposure, at: datetime) -> Acceptance | None:
        for row in self.acceptances.get((vuln.team_id, vuln.cve), ()):
            if row.target_id in ("", vuln.target_id) and row.created_at <= at < (row.removed_at or row.until):
                return row
        return None


def build(
    tx: Tx, person: Person, settings: Settings, period: Period, now: datetime, cve: str = "", target_id: str = ""
) -> CveReport:
    """Return the report of a person's teams, or of one CVE or target in them. Raises NotFound for the target."""
    vulns = history_store.open_between(tx, person.teams, *period, cve=cve, target_id=target_id)
    vulns = [one for one in vulns if totals.is_urgent(one.severity, exploited=one.exploited, has_fix=_has_fix(one))]
    targets = [row for row in advisory_query.targets(tx, person, None) if target_id in ("", row.id)]
    if target_id and not (targets or vulns):
        raise NotFound(f"There is no guest or agent '{target_id[:64]}' with records in this period.")
    acceptances = defaultdict[tuple[str, str], list[Acceptance]](list)
    for row in acceptance_store.of_teams(tx, person.teams):
        acceptances[row.team_id, row.cve].append(row)
    teams = {key: name for key, name in team_store.names(tx).items() if key in person.teams}
    idle = history_store.without_changes(tx, {one.order_id for one in vulns})
    context = _Context(period.until, period.until > now, deadline.days_of(settings), acceptances, idle, teams)
    records = sorted((_record(vuln, context) for vuln in vulns), key=_urgency)
    gaps = list(_gaps(tx, targets, teams, now))
    counts = Counter(record.status for record in records)
    named = [targets[0].name if targets else records[0].name] if target_id else []
    newest, _ = audit_store.page(tx, audit_store.Filter(person.teams), 1, 0)
    summary = CveReportSummary(
        since=stamp(period.since),
        until=stamp(period.until),
        made_at=stamp(now),
        scope=wording.line(", ".join(filter(None, [*(f"team {name}" for name in teams.values()), cve, *named]))),
        verdict=_verdict(counts, len(targets), gaps),
        counts={status: counts[status] for status in STATUSES if counts[status]},
        targets=dict(Counter(row.coverage for row in targets)),
        unscheduled=sum(not gap.scheduled for gap in gaps),
        warnings=list(_warnings(tx, person, settings, period, now, cve)),
        deadlines=dict(context.days),
        feeds=[
            f"{feed.name}: {feed.state}" + (f", {feed.source}, {feed.fetched_at[:10]}" if feed.fetched_at else "")
            for feed in advisory_query.feeds(tx, person, now)
        ],
        audit_hash=newest[0].hash if newest else "",
    )
    return CveReport(summary=summary, records=records, gaps=gaps)


def _has_fix(vuln: Exposure) -> bool:
    return vuln.fixable_at is not None


def _record(vuln: Exposure, context: _Context) -> CveRecord:
    closed, installed, fixable = map(context.within, (vuln.closed_at, vuln.installed_at, vuln.fixable_at))
    due, end = deadline.due_at(vuln, context.days) if fixable else None, closed or context.until - timedelta.resolution
    accepted = context.acceptance(vuln, end)
    is_late = due is not None and due < end and not accepted
    if closed:
        status = cast("Status", "late" if is_late and vuln.closed_as in {"fixed", "removed"} else vuln.closed_as)
        note = "The package was removed." if (status, vuln.closed_as) == ("late", "removed") else ""
    else:
        status = "accepted" if accepted else "overdue" if is_late else "open"
        state = "not_running" if installed else "fix_available" if fixable else "no_fix"
        state, note = (vuln.state, vuln.note) if context.is_current else (state, "")
        note = f"{STATE_WORDS[state].capitalize()}. {note}".strip()
    if accepted:
        days = f"{accepted.created_at.date()} until {accepted.until.date()}"
        note = f"Accepted by {accepted.created_by} on {days}: {accepted.reason}"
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
        first_seen_at=stamp(vuln.first_seen_at),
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
    )


def _urgency(one: CveRecord) -> tuple[int, bool, int, str, str, str]:
    rank = -totals.RANKS[one.severity]
    return STATUSES.index(one.status), not one.exploited, rank, one.cve, one.name, one.first_seen_at


def _gaps(tx: Tx, targets: Sequence[MatchedTarget], teams: Mapping[str, str], now: datetime) -> Iterator[CveGap]:
    """Yield what is not fully covered or in no schedule, the unknown first."""
    scheduled = {place for team_id in teams for place in schedule_cover.with_cron(tx, team_id, now).scheduled}
    for row in sorted(targets, key=lambda row: (row.coverage not in {"unknown", "not_covered"}, row.name, row.id)):
        if not (is_scheduled := (row.scope, row.target) in scheduled) or row.coverage != "covered":
            yield CveGap(
                name=wording.line(row.name),
                target=_kind(row.target),
                coverage=row.coverage,
                why=row.why,
                scheduled=is_scheduled,
                target_id=row.id,
                team=teams[row.team_id],
            )


def _verdict(counts: Mapping[Status, int], total: int, gaps: Sequence[CveGap]) -> str:
    parts = ", ".join(f"{counts[status]:,} {STATUS_WORDS[status]}" for status in STATUSES if counts.get(status))
    vulns = (
        f"{counted(sum(counts.values()), 'vulnerability', 'vulnerabilities')}: {parts}."
        if parts
        else "No vulnerability was recorded."
    )
    numbers = Counter(gap.coverage for gap in gaps)
    rest = {
        "unknown": numbers["unknown"],
        "not covered": numbers["not_covered"],
        "partly covered": numbers["partial"],
        "in no schedule": sum(not gap.scheduled for gap in gaps),
    }
    doubts = ", ".join(f"{number:,} {words}" for words, number in rest.items() if number)
    return f"{vulns} {counted(total, *TARGETS)}: {doubts or ('all covered and scheduled' if total else 'none known')}."


def _warnings(tx: Tx, person: Person, settings: Settings, period: Period, now: datetime, cve: str) -> Iterator[str]:
    yield from advisory_query.coverage(tx, person, now).warnings
    if cve and not advisory_query.show(tx, person, cve, now)[0].listed:
        yield f"No feed lists {cve}. It may be too new, or the ID may be wrong."
    first = history_store.first_seen(tx, person.teams)
    if first is None:
        yield "There are no records, so it is not known whether advisories were matched during the period."
    elif first.date() > period.since.date():
        yield f"The records begin on {first.date()}; there is no data for the time before."
    if (days := settings.operation_retention_days) and now - period.since > timedelta(days=days):
        yield f"Vulnerabilities that were closed more than {counted(days, 'day')} ago were deleted."


def _kind(target: str) -> str:
    return target_key.parse(target).in_order
