"""Find a page, action, guest, node, task or section of the manual, for the command palette and the search page."""

from dataclasses import dataclass
from urllib.parse import urlencode

from fastapi import Response

from nanny_ops.control.console import buttons, directory
from nanny_ops.control.console.display import short
from nanny_ops.control.console.navigation import entries_for, manual_url
from nanny_ops.control.console.page import AsVisit, Visit, make_router
from nanny_ops.control.fleet import guest_search
from nanny_ops.control.fleet.pages.guest import all_guests
from nanny_ops.control.fleet.store import proxmox_store, snapshot_store
from nanny_ops.control.manual import index as manual_index
from nanny_ops.control.manual import search as manual_search
from nanny_ops.control.orders.store import order_store
from nanny_ops.errors import RateLimited, Unavailable

router = make_router()
#: Results of each kind, and the characters from which a text with a hyphen may be the id of an order.
SHOWN, MIN_ID_LENGTH = 8, 8


@dataclass(frozen=True)
class Hit:
    """One result."""

    label: str
    detail: str
    url: str
    #: Whether it only leads to the place where an action is begun or explained.
    is_indirect: bool = False
    #: For a section of the manual, the part of its text that matches.
    snippet: str = ""


@router.get("/search.json")
async def find(visit: AsVisit, q: str = "") -> list[Hit]:
    """Return what matches, an exact name first; without a text, the pages."""
    text, teams, read = q.strip().casefold()[:200], visit.person.teams, visit.control.database.read
    pages = directory.pages(visit.request.app.routes)
    hits = _pages(visit, pages, text)
    if not text:
        return hits
    nodes, _ = await read(lambda tx: proxmox_store.node_page(tx, teams, SHOWN, 0, name=text, gone=False))
    hits += [Hit(short(node.name), "Node", f"/console/nodes/{node.id}") for node in nodes]
    found = guest_search.find(await all_guests(visit, rated=False), guest_search.GuestQuery(q=text))
    for guest in (entry.guest for entry in found[:SHOWN]):
        hits.append(Hit(short(guest.name), f"{guest.vmid} on {short(guest.node)}", f"/console/guests/{guest.id}"))
    if len(found) > SHOWN:
        hits.append(Hit(f"All {len(found):,} matching guests", "List", f"/console/guests?{urlencode({'q': text})}"))
    if not hits and "-" in text and len(text) >= MIN_ID_LENGTH:
        orders, _ = await read(lambda tx: order_store.page(tx, None, teams, SHOWN, 0, id=text))
        hits += [Hit(order.id, "Task", f"/console/orders/{order.id}") for order in orders]
    hits = sorted([*hits, *_actions(visit, pages, text)], key=lambda hit: hit.label.casefold() != text)
    return hits + await _sections(visit, text)


def _pages(visit: Visit, pages: dict[str, directory.Listing], text: str) -> list[Hit]:
    """Return the pages that match, first those whose label does, and in the order of the sidebar."""
    place = {entry.url: number for number, entry in enumerate(entries_for(visit.person))}
    hits = [
        Hit(page.label, "Page", path)
        for path, page in pages.items()
        if "{" not in path and page.matches(text) and visit.person.teams_as(page.role)
    ]
    return sorted(hits, key=lambda hit: (text not in hit.label.casefold(), place.get(hit.url, len(place))))


def _actions(visit: Visit, pages: dict[str, directory.Listing], text: str) -> list[Hit]:
    """Return the actions that match."""
    return [
        Hit(action.label, f"Action in {pages[action.page].label}", action.at, is_indirect=True)
        for action in dict.fromkeys(directory.LISTINGS.values())
        if action.page in pages and action.matches(text) and visit.person.teams_as(action.role)
    ]


async def _sections(visit: Visit, text: str) -> list[Hit]:
    """Return the best sections of the manual. If it cannot be indexed, say so, and let the other results stand."""
    database = visit.control.database
    try:
        await manual_index.refresh(database, visit.control.clock())
    except (RateLimited, Unavailable) as error:
        url = manual_url("README")
        return [Hit("The manual cannot be searched now", "Manual", url, is_indirect=True, snippet=error.message)]
    return [
        Hit(
            one.heading or one.title,
            f"Manual: {one.title}",
            manual_url(one.target),
            is_indirect=True,
            snippet=one.snippet,
        )
        for one in await database.read(lambda tx: manual_search.search(tx, text, SHOWN, correct=True))
    ]


@router.get("/search")
@directory.page("Search", "reference/console#keys")
async def show_search(visit: AsVisit, q: str = "", to: str = "") -> Response:
    """Show the same as a page; with ``to``, go to that place of the guest or snapshot which a button has named."""
    hits = await _places(visit, q[:200], to) if q and to in buttons.GUEST_PLACES else []
    if len(hits) == 1:
        return visit.redirect(hits[0].url)
    needs_command = to == "accept-loss" and not hits
    return visit.render("search.html", text=q, hits=hits or await find(visit, q), needs_command=needs_command)


async def _places(visit: Visit, name: str, place: str) -> list[Hit]:
    """Return the place for each guest with exactly this VMID, name or ID; several clusters may have one."""
    guests = [entry.guest for entry in await all_guests(visit, rated=False) if not entry.guest.gone_at]
    named = [guest for guest in guests if name in {str(guest.vmid), guest.name, guest.id}]
    if named or place != "snapshots":
        url = buttons.GUEST_PLACES[place]
        return [Hit(short(guest.name), f"{guest.vmid} on {short(guest.node)}", url.format(guest.id)) for guest in named]
    wanted = snapshot_store.Filter(name=name, kind="snapshot")
    rows, _ = await visit.control.database.read(
        lambda tx: snapshot_store.page(tx, visit.person.teams, wanted, SHOWN, 0)
    )
    return [Hit(short(row.name), f"Snapshot of {row.vmid}", f"/console/snapshots/{row.id}/rollback") for row in rows]
