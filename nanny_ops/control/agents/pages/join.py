"""The page that shows the join command."""

from fastapi import Response

from nanny_ops.control.agents.api import join as join_api
from nanny_ops.control.console import directory
from nanny_ops.control.console.form_values import read_record
from nanny_ops.control.console.page import AsVisit, make_router

router = make_router("/console/join")


@router.get("")
@directory.page("Join a node", "install#add-a-node", role="operator", also="add install agent cluster line")
async def show_join(visit: AsVisit) -> Response:
    """Explain the line, and offer to create it."""
    return visit.render("join.html", made=None)


@router.post("")
@directory.action("Show the join command", "/console/join")
async def add_join_line(visit: AsVisit) -> Response:
    """Create a line. The response itself shows it, so that its token is in no URL and no cookie."""
    body = await read_record(visit, join_api.NewJoinLine, "allow", "cluster", "team_id")
    return visit.render("join.html", made=await join_api.create_join_line(body, visit.person, visit.control))
