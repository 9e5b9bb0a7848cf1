"""The page for an address below ``/console`` that no other route serves."""

from fastapi import Response

from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.errors import NotFound

router = make_router()


@router.get("/{path:path}")
async def show_missing(visit: AsVisit, path: str) -> Response:
    """Answer an unknown address with a page in place of JSON."""
    if not path or path.endswith("/"):
        return visit.redirect(f"/console/{path}".rstrip("/"))
    raise NotFound("There is no such page. Check the address, or use the search.")
