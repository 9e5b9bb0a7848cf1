"""The storages of all nodes."""

from fastapi import Response

from nanny_ops.control.console import directory, shared_read
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.fleet import fleet
from nanny_ops.control.fleet.store.storage_store import StorageFilter
from nanny_ops.control.http.page import Paging

router = make_router()


@router.get("/storage")
@directory.page("Storage", "fleet")
async def list_storages(visit: AsVisit, paging: Paging) -> Response:
    """Show storages, the fullest first."""
    found = await shared_read.read(
        visit, "storages", lambda tx: fleet.storages(tx, visit.person, fleet.MAX_ROWS, 0, StorageFilter(), visit.now)
    )
    rows = sorted(found.items, key=lambda row: -(row["used_fraction"] or 0))
    return visit.render("storage_list.html", listed=paging.of(rows[paging.offset :][: paging.limit], found.total))
