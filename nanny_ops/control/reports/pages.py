"""Reports in the console."""

from fastapi import Response

from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.http.page import Paging
from nanny_ops.control.reports import api as report_api
from nanny_ops.protocol.report import TONE_OF, last_night

router = make_router()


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
    if not report_id:
        return visit.render("report.html", listed=listed, report=None)
    report = await report_api.get_report(report_id, visit.person, visit.control)
    sections = report.sections if full else report.in_brief()
    return visit.render("report.html", listed=listed, report=report, sections=sections, tone=TONE_OF[report.severity])
