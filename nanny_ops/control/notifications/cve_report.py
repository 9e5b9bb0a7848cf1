"""The CVE report as a message, for the targets that want it each week or month."""

from collections.abc import Iterable
from dataclasses import asdict, replace
from datetime import datetime
from typing import NamedTuple

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import own_address
from nanny_ops.control.notifications import message
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.message import Message
from nanny_ops.control.notifications.store import Target
from nanny_ops.control.reports import cve_file, cve_report, period
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.cve_report import STATUS_WORDS, CveRecord, CveReport
from nanny_ops.protocol.notification import Severity
from nanny_ops.protocol.report import ReportItem, ReportSection, shorten
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.text.plural import first_of

PERIODS = {"cves-weekly": period.last_week, "cves-monthly": period.last_month}
SEVERITIES: dict[str, Severity] = {"bad": "failure", "warn": "warning", "ok": "success"}
#: Bytes of an attachment; it is stored with its message, and mail servers refuse large mails.
MAX_FILE = 2_000_000
#: Hosts and guests that a line names.
NAMED = 10


class Due(NamedTuple):
    """A report that a target has not had."""

    target: Target
    rule: str
    period: period.Period


def find_due(tx: Tx, now: datetime) -> list[Due]:
    """Return the reports of the last whole week and month that are still to be queued."""
    targets = [target for target in notification_store.of_teams(tx, team_store.every(tx)) if target.enabled]
    wanted = [
        Due(target, rule, last(now)) for target in targets for rule, last in PERIODS.items() if rule in target.rules
    ]
    return [due for due in wanted if not _is_queued(tx, due)]


def compose(tx: Tx, due: Due, settings: Settings, now: datetime) -> Message:
    """Return the message; by mail it has the printable page and the CSV file attached."""
    viewer = Person("", "", "", is_admin=False, roles={due.target.team_id: "viewer"})
    report = cve_report.build(tx, viewer, settings, due.period, now)
    summary, days = report.summary, due.period.days
    path = f"/console/cve-report?since={days[:10]}&until={days[-10:]}"
    files = _files(report) if due.target.type == "apprise" else {}
    attached = {name: content.decode() for name, content in files.items() if len(content) <= MAX_FILE}
    notes = [
        f"{name} is too large for an e-mail; download the file in the console."
        for name in files
        if name not in attached
    ]
    doubts = [ReportItem(name=text) for text in (*summary.warnings, *notes)]
    sections = {
        "Time to fix": [ReportItem(name=row.describe()) for row in summary.time_to_fix],
        "Open at the end of the period": _open(one for one in report.records if not one.excluded),
        "Out of scope": [
            ReportItem(name=one.name, status="excluded", lines=[one.describe()]) for one in report.excluded
        ],
        "Open on excluded guests": _open(one for one in report.records if one.excluded),
        "Limitations of this report": doubts,
    }
    made = message.of_sections(
        "cve.report",
        stamp(now),
        SEVERITIES[cve_file.tone_of(summary)],
        f"CVE report, {days}",
        summary.verdict,
        shorten([ReportSection(heading=heading, items=items) for heading, items in sections.items() if items]),
        own_address.for_links(settings),
        path,
    )
    return replace(made, data=asdict(summary), files=attached)


def enqueue(tx: Tx, due: Due, made: Message, now: datetime) -> None:
    """Queue a report, unless its target is gone or another control plane was faster."""
    if notification_store.get(tx, due.target.id) is not None and not _is_queued(tx, due):
        notification_store.swap_cause(tx, due.target.id, due.rule, stamp(due.period.until))
        notification_store.enqueue(tx, due.target.id, [asdict(made)], now)


def _is_queued(tx: Tx, due: Due) -> bool:
    return notification_store.last_cause(tx, due.target.id, due.rule) >= stamp(due.period.until)


def _files(report: CveReport) -> dict[str, bytes]:
    name = cve_file.name_of(report.summary)
    return {f"{name}.html": cve_file.as_html(report), f"{name}.csv": cve_file.as_csv(report)}


def _open(records: Iterable[CveRecord]) -> list[ReportItem]:
    groups: dict[tuple[str, str], list[CveRecord]] = {}
    for record in records:
        if record.status in {"overdue", "open"}:
            groups.setdefault((record.cve, record.status), []).append(record)
    return [
        ReportItem(
            name=first.cve,
            place=f"{first.package}, {'exploited' if first.exploited else first.severity}",
            status=STATUS_WORDS[first.status],
            tone="bad" if first.status == "overdue" else "warn",
            lines=[f"Affects {first_of(sorted(set(map(_name, (first, *others)))), NAMED)}"],
            path=f"/console/cves/{first.cve}",
        )
        for first, *others in groups.values()
    ]


def _name(record: CveRecord) -> str:
    return f"{record.name} (fix undone)" if record.undone_at else record.name
