"""The overview."""

from fastapi import Response

from nanny_ops.control.web.page import AsVisit, make_router

router = make_router()


@router.get("")
async def show_overview(visit: AsVisit) -> Response:
    """Lead to the approval of agents."""
    return visit.redirect("/device")
