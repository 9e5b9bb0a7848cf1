"""The storages of all nodes."""

from fastapi import Response

from nanny_ops.control.api.page import Paging
from nanny_ops.control.services import fleet
from nanny_ops.control.store.storage import StorageFilter
from nanny_ops.control.web import shared_read
from nanny_ops.control.web.page import AsVisit, make_router

router = make_router()


@router.get("/storage")
async def list_storages(visit: AsVisit, paging: Paging) -> Response:
    """Show storages, the fullest first."""
    found = await shared_read.read(
        visit, "storages", lambda tx: fleet.storages(tx, visit.person, fleet.MAX_ROWS, 0, StorageFilter(), visit.now)
    )
    rows = sorted(found.items, key=lambda row: -(row["used_fraction"] or 0))
    return visit.render("storage_list.html", listed=paging.of(rows[paging.offset :][: paging.limit], found.total))
