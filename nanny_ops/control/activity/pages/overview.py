"""The first page: what needs attention."""

from fastapi import Response

from nanny_ops.control.activity import overview
from nanny_ops.control.activity.pages import attention, first_steps
from nanny_ops.control.console import directory, shared_read
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.fleet.pages.guest import all_guests

router = make_router()


@router.get("")
@directory.page("Overview", "fleet#in-the-console", also="status home")
async def show_overview(visit: AsVisit) -> Response:
    """Show problems, security updates and recent orders."""
    guests, settings = await all_guests(visit), visit.control.settings
    found = await shared_read.read(visit, "overview", lambda tx: overview.load(tx, visit.person, settings, visit.now))
    counts = attention.GuestCounts(guests)
    return visit.render(
        "overview.html",
        fleet=found,
        steps=await first_steps.list_steps(visit, found, guests),
        guests=counts,
        looked_after=counts.without(found.unpatched),
        on_hold={entry.guest.id for entry in counts.exposed if attention.open_fixes(found, entry) <= 0},
        problems=attention.list_items(found, counts),
    )
