"""The list of guests, and one guest."""

from typing import Annotated, Any

from fastapi import Depends, Request, Response

from nanny_ops.control.activity import event as activity_event
from nanny_ops.control.activity import target_detail
from nanny_ops.control.console import shared_read
from nanny_ops.control.console.download import csv_file
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import fleet, guest_search, snapshot
from nanny_ops.control.fleet.guest_search import Entry, GuestQuery
from nanny_ops.control.fleet.pages import chart as chart_pages
from nanny_ops.control.fleet.store.snapshot_store import EXISTING_STATES, Filter
from nanny_ops.control.http.page import Paging
from nanny_ops.protocol.clock import stamp_optional

router = make_router("/console/guests")
COLUMNS = (
    "vmid", "name", "type", "node", "cluster", "pool", "status", "tags", "distribution", "version",
    "updates", "pending", "security", "checked_at",
)  # fmt: skip


async def _read_query(request: Request) -> GuestQuery:
    return parse(GuestQuery, {name: value[:255] for name, value in request.query_params.items()})


Wanted = Annotated[GuestQuery, Depends(_read_query)]


async def all_guests(visit: Visit, *, rated: bool = True) -> list[Entry]:
    """Return the guests that a person may see; unless ``rated``, without their updates."""
    name = "rated guests" if rated else "guests"
    return await shared_read.read(visit, name, lambda tx: guest_search.load(tx, visit.person, visit.now, rated=rated))


@router.get("")
async def list_guests(visit: AsVisit, query: Wanted, paging: Paging) -> Response:
    """Show a page of the guests that match."""
    entries = await all_guests(visit, rated=query.needs_updates)
    found = guest_search.find(entries, query)
    shown = found[paging.offset : paging.offset + paging.limit]
    shown, usage = await visit.control.database.read(
        lambda tx: (
            shown if query.needs_updates else guest_search.rate(tx, shown, visit.now),
            guest_search.usage_of(tx, shown),
        )
    )
    listed, choices = paging.of(shown, len(found)), guest_search.choices(entries, query)
    return visit.render(
        "guest_list.html", usage=usage, listed=listed, query=query, choices=choices, everyone=len(entries)
    )


@router.get("/list.csv")
async def download_guests(visit: AsVisit, query: Wanted) -> Response:
    """Download all guests that match."""
    return csv_file("guests", COLUMNS, map(_row, guest_search.find(await all_guests(visit), query)))


def _row(entry: Entry) -> tuple[object, ...]:
    guest, upkeep = entry.guest, entry.upkeep
    counts = (None, None) if upkeep.state == "unknown" else (upkeep.pending, upkeep.security)
    identity = (guest.vmid, guest.name, guest.kind, guest.node, entry.cluster, guest.pool, entry.status)
    system = (" ".join(entry.tags), entry.distribution, entry.version)
    return *identity, *system, entry.updates, *counts, stamp_optional(upkeep.kept.looked_at)


@router.get("/{guest_id}")
async def show_guest(visit: AsVisit, guest_id: str, period: chart_pages.Period = "") -> Response:
    """Show all that is known of a guest."""
    person, now = visit.person, visit.now

    def read(tx: Tx) -> dict[str, Any]:
        row = fleet.measured(tx, person, "guest", guest_id)
        events, _ = activity_event.page(tx, person, 200, 0, "guest", fleet.object_of(row), 0)
        return {
            "guest": fleet.guest(tx, person, guest_id, now),
            "target": target_detail.of_guest(tx, person, guest_id, now),
            "usage": chart_pages.read(tx, row, period, now),
            "protections": snapshot.page(tx, person, Filter(guest_id=guest_id, states=EXISTING_STATES), 50, 0, now)[0],
            "events": [found for found in events if found["id"] == guest_id][:8],
        }

    return visit.render("guest.html", **await visit.control.database.read(read))


@router.get("/{guest_id}/updates.csv")
async def download_updates(visit: AsVisit, guest_id: str) -> Response:
    """Download the pending updates of a guest."""
    target = await visit.control.database.read(lambda tx: target_detail.of_guest(tx, visit.person, guest_id, visit.now))
    rows = [(row.name, row.installed, row.candidate, row.security, row.left_because) for row in target.packages]
    return csv_file("updates", ("package", "installed", "available", "security", "left_because"), rows)
