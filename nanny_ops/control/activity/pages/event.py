"""What has happened in the fleet."""

from typing import Any

from fastapi import Response

from nanny_ops.control.activity import mention
from nanny_ops.control.activity.api import event as event_api
from nanny_ops.control.activity.order_history import NamedOrder
from nanny_ops.control.console import directory, display, terms
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.events.fleet_events import KINDS
from nanny_ops.control.http.page import Paging
from nanny_ops.protocol.operation import Outcome

router = make_router()
#: The section of the console for each kind of object that has a page.
PAGES = {
    "lxc": "guests",
    "qemu": "guests",
    "rollout": "rollouts",
    "schedule": "schedules",
    "maintenance": "maintenances",
    "downgrade": "downgrades",
}
TITLES = {
    "exception.added": "Package held",
    "exception.removed": "Package released",
    "restart.needed": "Reboot required",
    "restart.settled": "Reboot no longer required",
}


@router.get("/events")
@directory.page("Events", "reference/events")
async def list_events(visit: AsVisit, paging: Paging, kind: str = "") -> Response:
    """Show events, newest first."""
    listed = await event_api.list_events(visit.person, visit.control, paging, kind)
    listed.items = [event for event in listed.items if not _is_ring_by_hand(event)]
    nouns = sorted({name.partition(".")[0] for name in KINDS})
    values = [value for event in listed.items for value in event["detail"].values()]
    mentions = await visit.control.database.read(lambda tx: mention.read(tx, visit.person, values))
    return visit.render(
        "event_list.html", mentions=mentions, listed=listed, kind=kind, nouns=nouns, heading=_heading, result=_result
    )


def _is_ring_by_hand(event: dict[str, Any]) -> bool:
    """Return whether an event is about the only ring of a patch by hand, whose user knows of no ring."""
    return bool(event["detail"].get("by_hand") and event["kind"].startswith("rollout.ring_"))


def _result(event: dict[str, Any], row: NamedOrder | None) -> tuple[str, str]:
    """Return the word and the tone for the outcome of an event.

    ``ok`` only says that the work has run to its end, whatever it has found. So nothing but a verdict makes it green.
    """
    outcome = event["detail"]["outcome"]
    if display.tone(outcome) != "ok":
        return outcome, display.tone(outcome)
    if row and row.state_text:
        return row.state, display.tone(row.state)
    word = "completed" if outcome == Outcome.OK else outcome
    return word, row.order.verdict.tone if row and row.order.verdict else "plain"


def _heading(event: dict[str, Any], row: NamedOrder | None) -> tuple[str, str]:
    """Return the title of an event, and the path under /console of its order or object, if that has a page."""
    kind = event["kind"]
    title = TITLES.get(kind) or display.words(kind).capitalize()
    if event["detail"].get("by_hand"):
        title = f"Patch request {kind.partition('.')[2]}"
    if row:
        has_ended = kind == f"{row.order.kind}.ended"
        return f"{terms.order_label(row.order)} ended" if has_ended else title, f"orders/{row.order.id}"
    section = PAGES.get(event["object"].partition("/")[0])
    has_page = section and event["id"] and not kind.endswith(".deleted")
    return title, f"{section}/{event['id']}" if has_page else ""
