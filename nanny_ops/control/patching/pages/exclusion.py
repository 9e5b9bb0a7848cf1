"""The switch on a guest's page that leaves it alone."""

from typing import Annotated

from fastapi import Form, Response

from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, make_router, parse
from nanny_ops.control.patching.api import exclusion as exclusion_api
from nanny_ops.protocol.logic import exclusion_words

router = make_router("/console/guests/{guest_id}")


@router.post("/exclude")
@directory.action("Exclude a guest from patching", "/console/guests", also="leave alone skip ignore")
async def exclude_guest(
    visit: AsVisit, guest_id: str, reason: Annotated[str, Form()] = "", expires_at: Annotated[str, Form()] = ""
) -> Response:
    """Exclude a guest from all schedules and fleet-wide patches."""
    request = parse(exclusion_api.NewExclusion, {"reason": reason, "expires_at": expires_at.strip()})
    changed = await exclusion_api.exclude_guest(guest_id, visit.person, visit.control, request)
    return visit.back(" ".join(exclusion_words.describe(changed)))


@router.post("/include")
@directory.action("Patch an excluded guest again", "/console/guests", also="include")
async def include_guest(visit: AsVisit, guest_id: str) -> Response:
    """End the exclusion of a guest."""
    changed = await exclusion_api.include_guest(guest_id, visit.person, visit.control)
    return visit.back(" ".join(exclusion_words.describe(changed)))
