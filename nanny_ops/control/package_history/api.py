"""The package history, in pages or as a CSV file."""

from typing import Annotated, Any

from fastapi import Depends, Query
from fastapi.responses import StreamingResponse

from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.known_filters import KNOWN_FILTERS
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.package_history import export as history_export
from nanny_ops.control.package_history.store import package_history_store
from nanny_ops.control.package_history.store.package_history_store import HistoryFilter
from nanny_ops.control.reports import period
from nanny_ops.control.state import Control
from nanny_ops.protocol.operation import Outcome, parse_vmid
from nanny_ops.protocol.package_history import PackageHistoryRow

router = Router(prefix="/api/package-history", tags=["patches"], dependencies=[KNOWN_FILTERS])
CSV: dict[int | str, dict[str, Any]] = {
    200: {"content": {"text/csv": {"schema": {"type": "string"}}}, "description": "One line per change"}
}
Word = Annotated[str, Query(max_length=64)]


async def _read_filter(
    person: AsPerson,
    control: Control,
    since: Annotated[str, Query(max_length=64, description="The first day or time (UTC); default: 30 days ago")] = "",
    until: Annotated[str, Query(max_length=64, description="The last day; default: now")] = "",
    agent_id: Word = "",
    vmid: Word = "",
    outcome: Outcome | None = None,
    guest_id: Annotated[str, Query(max_length=64, description="Only those of the guest with this id.")] = "",
) -> HistoryFilter:
    start, end = period.parse(since, until, control.clock())
    return HistoryFilter(
        teams=person.teams,
        since=start,
        until=end,
        agent_id=agent_id,
        vmid=parse_vmid(vmid),
        target_id=guest_id,
        outcome=outcome or "",
    )


Wanted = Annotated[HistoryFilter, Depends(_read_filter)]


@router.get("")
async def list_package_history(control: Control, paging: Paging, wanted: Wanted) -> Listed[PackageHistoryRow]:
    """List the changes of packages on hosts and guests, newest first; all filters must match."""
    rows, total = await control.database.read(
        lambda tx: package_history_store.page(tx, wanted, paging.limit, paging.offset)
    )
    return paging.of([history_export.to_response(row) for row in rows], total)


@router.get("/export", response_class=StreamingResponse, responses=CSV)
async def export_package_history(control: Control, wanted: Wanted) -> StreamingResponse:
    """Export the changes of packages as CSV, oldest first. If the export fails midway, the connection is aborted."""
    headers = {"Cache-Control": "no-store", "Content-Disposition": 'attachment; filename="package-history.csv"'}
    pieces = history_export.csv_pieces(control.database, wanted)
    return StreamingResponse(pieces, headers=headers, media_type="text/csv")
