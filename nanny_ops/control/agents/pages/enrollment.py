"""The page on which a person allows or denies a machine by its code."""

from typing import Annotated

from fastapi import Form, Query, Request, Response

from nanny_ops.control.accounts.pages.session import show_sign_in
from nanny_ops.control.agents.api import enrollment as enrollment_api
from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, make_router, parse, visit_of
from nanny_ops.control.console.view import address_of
from nanny_ops.control.http.caller import Peer
from nanny_ops.errors import Conflict, NotFound, Unauthorized
from nanny_ops.protocol.agents.enrollment import Authorize, Deny

router = make_router("/device", public=True)


@router.get("")
@directory.page("Approve an agent", "install", also="register code")
async def show_device(request: Request, user_code: Annotated[str, Query(max_length=32)] = "") -> Response:
    """Ask for a code, and show what the machine behind it claims."""
    try:
        visit = await visit_of(request)
    except Unauthorized:
        return await show_sign_in(request, address_of(request))
    waiting, refusal = None, ""
    if code := user_code.strip():
        try:
            waiting = await enrollment_api.get_device_request(request, code, visit.person, visit.control)
        except (NotFound, Conflict) as error:
            refusal = error.message
    return visit.render("enrollment.html", code=code, waiting=waiting, refusal=refusal)


@router.post("")
@directory.action("Approve or deny the code of an agent", "/device")
async def decide(
    visit: AsVisit,
    peer: Peer,
    action: Annotated[str, Form()],
    user_code: Annotated[str, Form()],
    team_id: Annotated[str, Form()] = "",
) -> Response:
    """Allow or deny a machine."""
    values = {"action": action, "user_code": user_code, "team_id": team_id or visit.person.chosen}
    decision = parse(Deny, values) if action == "deny" else parse(Authorize, values)
    await enrollment_api.enroll_agent(decision, visit.request, visit.control, peer)
    notice = "Denied. The agent is informed." if action == "deny" else "Allowed. The agent connects within seconds."
    return visit.redirect("/console/agents", notice)
