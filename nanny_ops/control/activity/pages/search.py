"""Find a page, guest, node or order: for the command palette, and as a page without JavaScript."""

from dataclasses import dataclass
from urllib.parse import urlencode

from fastapi import Response

from nanny_ops.control.console.display import short
from nanny_ops.control.console.navigation import entries_for
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.fleet import guest_search
from nanny_ops.control.fleet.pages.guest import all_guests
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.orders.store import order_store

router = make_router()
#: Results of each kind, and the characters from which a text with a hyphen may be the id of an order.
SHOWN, MIN_ID_LENGTH = 8, 8


@dataclass(frozen=True)
class Hit:
    """One result."""

    label: str
    detail: str
    url: str


@router.get("/search.json")
async def find(visit: AsVisit, q: str = "") -> list[Hit]:
    """Return what matches, an exact name first; without a text, the pages."""
    text, teams, read = q.strip().casefold()[:200], visit.person.teams, visit.control.database.read
    pages = [(entry.label, entry.url) for entry in entries_for(visit.person)] + [("Approve an agent", "/device")]
    hits = [Hit(label, "Page", url) for label, url in pages if text in label.casefold()]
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
        hits += [Hit(order.id, "Order", f"/console/orders/{order.id}") for order in orders]
    return sorted(hits, key=lambda hit: hit.label.casefold() != text)


@router.get("/search")
async def show_search(visit: AsVisit, q: str = "") -> Response:
    """Show the same as a page."""
    return visit.render("search.html", text=q, hits=await find(visit, q))
