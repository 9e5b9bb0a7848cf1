"""What has happened in the fleet."""

from fastapi import Response

from nanny_ops.control.activity.api import event as event_api
from nanny_ops.control.console import mention
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.events.fleet_events import KINDS
from nanny_ops.control.http.page import Paging

router = make_router()


@router.get("/events")
async def list_events(visit: AsVisit, paging: Paging, kind: str = "") -> Response:
    """Show events, newest first."""
    listed = await event_api.list_events(visit.person, visit.control, paging, kind)
    nouns = sorted({name.partition(".")[0] for name in KINDS})
    values = [value for event in listed.items for value in event["detail"].values()]
    mentions = await visit.control.database.read(lambda tx: mention.read(tx, visit.person, values))
    return visit.render("event_list.html", mentions=mentions, listed=listed, kind=kind, nouns=nouns)
