"""The page that stops all changes; the layout shows a pause on every page."""

from typing import Annotated

from fastapi import Form, Response

from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, make_router, parse
from nanny_ops.control.pause import api as pause_api

router = make_router()


@router.get("/pause")
@directory.page("Pause", "schedules#stop-all-changes", also="emergency stop freeze resume")
async def show_pause(visit: AsVisit) -> Response:
    """Show the form that begins a pause, or the work that began before the pause."""
    return visit.render("pause.html", status=await pause_api.get_pause(visit.person, visit.control))


@router.post("/pause")
@directory.action("Pause all changes", "/console/pause", also="emergency stop")
async def pause_changes(
    visit: AsVisit, reason: Annotated[str, Form()] = "", until: Annotated[str, Form()] = ""
) -> Response:
    """Stop all changes."""
    request = parse(pause_api.NewPause, {"reason": reason, "until": until.strip()})
    await pause_api.pause_changes(visit.person, visit.control, request)
    return visit.redirect("/console/pause")


@router.post("/resume")
@directory.action("Allow changes again", "/console/pause", also="resume")
async def resume_changes(visit: AsVisit) -> Response:
    """End the pause."""
    await pause_api.resume_changes(visit.person, visit.control)
    return visit.back("Changes are allowed again.")
