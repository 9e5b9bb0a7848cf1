"""Reports in the console."""

from collections import Counter
from dataclasses import replace
from typing import NamedTuple

from fastapi import Response

from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, Visit, make_router
from nanny_ops.control.console.view import zone_of
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.page import Paging
from nanny_ops.control.reports import api as report_api
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import results
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.reports.ends import after_tries
from nanny_ops.control.reports.report import ATTENTION, ROLLED_BACK
from nanny_ops.control.reports.target_item import result_words, verdict_of
from nanny_ops.protocol import verdict as verdicts
from nanny_ops.protocol.report import TONE_OF, WorkReport, last_night

router = make_router()
#: Reports in the list beside one; each costs a few queries.
LISTED = 10


class ListedResult(NamedTuple):
    """What the list says of a report."""

    tone: str
    words: str


@router.get("/reports")
@directory.page("Reports", "notifications#read-the-report", also="morning digest night")
async def show_reports(visit: AsVisit, paging: Paging, full: bool = False) -> Response:
    """Show the report of the last run, beside the list of all."""
    return await _show(visit, paging, "", full=full)


@router.get("/reports/{report_id}")
@directory.page("Report", "notifications#read-the-report")
async def show_report(visit: AsVisit, report_id: str, paging: Paging, full: bool = False) -> Response:
    """Show a report, beside the list of all."""
    return await _show(visit, paging, report_id, full=full)


async def _show(visit: AsVisit, paging: Paging, report_id: str, *, full: bool) -> Response:
    listed = await report_api.list_reports(visit.person, visit.control, paging)
    if not report_id and (newest := last_night(listed.items)):
        report_id = newest.id
    listed = replace(paging, limit=min(paging.limit, LISTED)).of(listed.items[:LISTED], listed.total)
    if not report_id:
        return visit.render("report.html", listed=listed, report=None)
    report = await visit.control.database.read(lambda tx: _report(tx, visit, report_id))
    sections = report.sections if full else report.in_brief()
    found = await visit.control.database.read(
        lambda tx: {item.id: _result(tx, visit, item.id) for item in listed.items}
    )
    # For programs, a run with repeated patches or with unfinished work is a warning even if it leaves nothing to do.
    is_notable = any(section.heading in {ATTENTION, ROLLED_BACK} for section in report.in_brief())
    tone = "ok" if report.severity == "warning" and not is_notable else TONE_OF[report.severity]
    return visit.render("report.html", listed=listed, results=found, report=report, sections=sections, tone=tone)


def _report(tx: Tx, visit: Visit, report_id: str) -> WorkReport:
    subject = report_subject.get(tx, visit.person, report_id, visit.now)
    return report_service.build(tx, subject, visit.control.settings, visit.now, zone=zone_of(visit.request))


def _result(tx: Tx, visit: Visit, report_id: str) -> ListedResult:
    """Count the results of a report's targets, the worst first; building its text would read the whole fleet."""
    subject = report_subject.get(tx, visit.person, report_id, visit.now)
    children = report_store.children(tx, subject.team_id, subject.parent_id, subject.run)
    targets = [item for item in results.in_brief(tx, subject, children) if verdict_of(item).level != "skipped"]
    if not targets:
        state = subject.state or (subject.run.state if subject.run else "")
        if state == "lost":
            return ListedResult("warn", "report lost")
        is_trouble = state in {"missed", "blocked", "failed", "halted"}
        return ListedResult("bad", state) if is_trouble else ListedResult("plain", "nothing was patched")
    targets.sort(key=lambda item: verdicts.LEVELS.index(verdict_of(item).level))
    counts = [
        f"{number:,} {result_words(result)}" for result, number in Counter(item.result for item in targets).items()
    ]
    if undone := sum(
        item.result != results.Result.ROLLED_BACK and bool(verdict_of(item).discarded()) for item in targets
    ):
        counts.append(f"{undone:,} after a rollback")
    ends = [after_tries.without_way(verdict_of(item)) for item in targets]
    words = dict.fromkeys([*counts, *verdicts.remarks(ends)])
    tone = verdicts.TONES[verdicts.worst(verdicts.count(ends))]
    return ListedResult("bad" if any(end.has_lasting_failure for end in ends) else tone, ", ".join(words))
