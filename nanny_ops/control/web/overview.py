"""The first page: what needs attention."""

from collections import Counter

from fastapi import Response

from nanny_ops.control.services import guest_search, overview
from nanny_ops.control.services.guest_search import GuestQuery
from nanny_ops.control.web import shared_read
from nanny_ops.control.web.guest import all_guests
from nanny_ops.control.web.page import AsVisit, make_router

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
