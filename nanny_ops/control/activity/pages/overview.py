"""The first page: what needs attention."""

from collections import Counter

from fastapi import Response

from nanny_ops.control.activity import overview
from nanny_ops.control.console import shared_read
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.fleet import guest_search
from nanny_ops.control.fleet.guest_search import GuestQuery
from nanny_ops.control.fleet.pages.guest import all_guests

router = make_router()


@router.get("")
async def show_overview(visit: AsVisit) -> Response:
    """Show problems, security updates and recent orders."""
    guests, settings = await all_guests(visit), visit.control.settings
    found = await shared_read.read(visit, "overview", lambda tx: overview.load(tx, visit.person, settings, visit.now))
    return visit.render(
        "overview.html",
        fleet=found,
        statuses=Counter(entry.status for entry in guests),
        updates=Counter(entry.updates for entry in guests),
        host_updates=Counter(map(guest_search.updates_of, found.hosts.values())),
        unrated=sum(entry.updates == "pending" and entry.upkeep.security is None for entry in guests),
        exposed=guest_search.find(guests, GuestQuery(updates="security", sort="updates")),
        reboots=len(guest_search.find(guests, GuestQuery(updates="reboot"))),
    )
