"""Reports of schedules' runs, rollouts and node maintenance runs."""

from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.state import Control
from nanny_ops.protocol.report import ReportSummary, WorkReport

router = Router(prefix="/api/reports", tags=["reports"])


@router.get("")
async def list_reports(person: AsPerson, control: Control, paging: Paging) -> Listed[ReportSummary]:
    """List reports, newest first."""
    found = await control.database.read(lambda tx: report_service.page(tx, person, paging.limit, paging.offset))
    return paging.of(*found)


@router.get("/{report_id}")
async def get_report(report_id: str, person: AsPerson, control: Control) -> WorkReport:
    """Show a report; the ID of a schedule's rollout or node maintenance stands for its last run."""
    now = control.clock()
    return await control.database.read(
        lambda tx: report_service.build(tx, report_subject.get(tx, person, report_id, now), control.settings, now)
    )
