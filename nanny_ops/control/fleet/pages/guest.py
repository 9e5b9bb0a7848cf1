"""The list of guests, and one guest."""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime
from typing import Annotated, Any

from fastapi import Depends, Request, Response

from nanny_ops.control.activity import event as activity_event
from nanny_ops.control.activity import target_detail
from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.applications import query as image_query
from nanny_ops.control.console import directory, shared_read
from nanny_ops.control.console.download import csv_file
from nanny_ops.control.console.navigation import proxmox_url
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import condition
from nanny_ops.control.fleet import fleet, guest_search, missing_agent
from nanny_ops.control.fleet.guest_search import Care, Entry, GuestQuery
from nanny_ops.control.fleet.pages import chart as chart_pages
from nanny_ops.control.fleet.store import guest_search_store, proxmox_store, snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import EXISTING_STATES, Filter
from nanny_ops.control.guest_state import attempt, held
from nanny_ops.control.http.page import Paging
from nanny_ops.control.schedules import patch_times
from nanny_ops.control.settings import Settings
from nanny_ops.control.snapshots import need
from nanny_ops.protocol.text.clock import stamp_optional

router = make_router("/console/guests")
COLUMNS = (
    "vmid", "name", "type", "node", "cluster", "pool", "status", "tags", "distribution", "version",
    "updates", "pending", "security", "checked_at", "patched_at", "backed_up_at",
)  # fmt: skip


async def _read_query(request: Request) -> GuestQuery:
    return parse(GuestQuery, {name: value[:255] for name, value in request.query_params.items()})


Wanted = Annotated[GuestQuery, Depends(_read_query)]


async def all_guests(visit: Visit, *, rated: bool = True) -> list[Entry]:
    """Return the guests that a person may see; unless ``rated``, without their updates."""
    name = "rated guests" if rated else "guests"
    return await shared_read.read(visit, name, lambda tx: guest_search.load(tx, visit.person, visit.now, rated=rated))


async def _find(visit: Visit, entries: Sequence[Entry], query: GuestQuery) -> list[Entry]:
    if query.sort != "patched":
        return guest_search.find(entries, query)
    ids = [entry.guest.id for entry in entries]
    patched_at = await visit.control.database.read(lambda tx: guest_search_store.last_patches(tx, ids))
    return guest_search.find(entries, query, patched_at)


@router.get("")
@directory.page("Guests", "fleet#in-the-console", also="containers virtual machines")
async def list_guests(visit: AsVisit, query: Wanted, paging: Paging) -> Response:
    """Show a page of the guests that match."""
    entries = await all_guests(visit, rated=query.needs_updates)
    found = await _find(visit, entries, query)
    shown = found[paging.offset : paging.offset + paging.limit]

    def read(tx: Tx) -> dict[str, Any]:
        rated = shown if query.needs_updates else guest_search.rate(tx, shown, visit.now)
        return {"listed": paging.of(rated, len(found)), **columns_of(tx, shown, visit.control.settings, visit.now)}

    return visit.render(
        "guest_list.html",
        homes=Counter(entry.home for entry in found) if query.group else {},
        query=query,
        choices=guest_search.choices(entries, query),
        everyone=len(entries),
        **await visit.control.database.read(read),
    )


def columns_of(tx: Tx, shown: Sequence[Entry], settings: Settings, now: datetime) -> dict[str, Any]:
    """Return the columns by which the list is neither filtered nor sorted, for the guests of one page."""
    guests = [entry.guest for entry in shown]
    teams = {guest.team_id for guest in guests}
    conditions = {place: one for team_id in teams for place, one in condition.of_team(tx, team_id).items()}
    return {
        "usage": guest_search.usage_of(tx, shown),
        "care": guest_search.care_of(tx, shown),
        "patches": attempt.last_of(tx, teams, [guest.id for guest in guests]),
        "on_hold": held.count(tx, shown, settings, now),
        "conditions": {entry.guest.id: conditions.get(entry.place) for entry in shown},
    }


@router.get("/list.csv")
@directory.action("Export guests", "/console/guests", role="viewer", also="download csv")
async def download_guests(visit: AsVisit, query: Wanted) -> Response:
    """Download all guests that match."""
    found = await _find(visit, await all_guests(visit), query)
    care = await visit.control.database.read(lambda tx: guest_search.care_of(tx, found))
    return csv_file("guests", COLUMNS, (_row(entry, care[entry.guest.id]) for entry in found))


def _row(entry: Entry, care: Care) -> tuple[object, ...]:
    guest, update_status = entry.guest, entry.update_status
    counts = (
        (None, None) if update_status.package_state == "unknown" else (update_status.pending, update_status.security)
    )
    identity = (guest.vmid, guest.name, guest.kind, guest.node, entry.cluster, guest.pool, entry.status)
    system = (" ".join(entry.tags), entry.distribution, entry.version)
    times = map(stamp_optional, (update_status.kept.looked_at, care.patched_at, care.backed_up_at))
    return *identity, *system, entry.updates, *counts, *times


@router.get("/{guest_id}")
@directory.page("Guest", "patching")
async def show_guest(visit: AsVisit, guest_id: str, period: chart_pages.Period = "") -> Response:
    """Show all that is known of a guest."""
    person, now = visit.person, visit.now

    def read(tx: Tx) -> dict[str, Any]:
        row = fleet.measured(tx, person, "guest", guest_id)
        stored = proxmox_store.guest(tx, guest_id, person.teams)
        events, _ = activity_event.page(tx, person, 8, 0, "guest", "", 0, guest_id)
        copies, _ = snapshot_store.page(tx, person.teams, Filter(guest_id=guest_id, states=EXISTING_STATES), 50, 0)
        return {
            "guest": fleet.guest(tx, person, guest_id, now),
            "target": target_detail.of_guest(tx, person, guest_id, now),
            "findings": advisory_query.of_target(tx, person, guest_id, now),
            "images": image_query.rows(tx, person.teams, now, guest_id),
            "patch_times": patch_times.of_guest(tx, stored, now),
            "usage": chart_pages.read(tx, row, period, now),
            "protections": need.to_responses(tx, copies, now),
            "proxmox_url": _proxmox_url(tx, stored),
            "awaited_agent": missing_agent.awaited(tx, stored.scope, stored.node) if stored else "",
            "events": events,
        }

    return visit.render("guest.html", **await visit.control.database.read(read))


def _proxmox_url(tx: Tx, guest: proxmox_store.Guest | None) -> str:
    """Return the address of a guest in the web interface of its node; empty if it is gone or that is unknown."""
    if guest is None or guest.gone_at:
        return ""
    node = proxmox_store.known_node(tx, guest.scope, guest.node)
    return proxmox_url(node.ip, f"{guest.kind}/{guest.vmid}") if node else ""


@router.get("/{guest_id}/updates.csv")
@directory.action("Export the updates of a guest", "/console/guests", role="viewer", also="download csv")
async def download_updates(visit: AsVisit, guest_id: str) -> Response:
    """Download the pending updates of a guest."""
    target = await visit.control.database.read(lambda tx: target_detail.of_guest(tx, visit.person, guest_id, visit.now))
    rows = [(row.name, row.installed, row.candidate, row.security, row.left_because) for row in target.packages]
    return csv_file("updates", ("package", "installed", "available", "security", "left_because"), rows)
