"""The first page: running tasks, problems, the fleet in numbers, and the last twelve weeks."""

from typing import Annotated

from fastapi import Form, Query, Response

from nanny_ops.control.activity import attention, overview
from nanny_ops.control.activity.overview import Overview
from nanny_ops.control.activity.pages import figures, first_steps
from nanny_ops.control.console import directory, shared_read
from nanny_ops.control.console.page import AsVisit, Visit, make_router
from nanny_ops.control.guest_state import held, nights, seen
from nanny_ops.control.guest_state.present import State
from nanny_ops.control.http.page import Listed
from nanny_ops.errors import Conflict
from nanny_ops.protocol.text.plural import first_of

router = make_router()
#: Machines on a page of the twelve weeks, and guests in the table of security updates.
ROWS, EXPOSED = 10, 8


async def _load(visit: Visit) -> Overview:
    settings = visit.control.settings
    return await shared_read.read(visit, "overview", lambda tx: overview.load(tx, visit.person, settings, visit.now))


def _markable(visit: Visit, fleet: Overview) -> list[State]:
    return [state for state in fleet.states if state.machine.team_id in visit.person.teams_as("operator")]


@router.get("")
@directory.page("Overview", "fleet#in-the-console", also="status home")
async def show_overview(visit: AsVisit, offset: Annotated[int, Query(ge=0)] = 0, items: str = "") -> Response:
    """Show the overview with a page of the twelve weeks; with ``items``, list the entries of all guests."""
    found = await _load(visit)
    counts = attention.GuestCounts(found.guests)
    most = len(found.states) if items else overview.MAX_SHOWN
    problems = attention.list_items(found, counts, most)
    machines = nights.in_order(
        found.history, list(dict.fromkeys(one.machine.id for one in found.broken + found.states))
    )
    offset = offset if offset < len(machines) else 0
    shown = machines[offset : offset + ROWS]
    exposed, settings = counts.exposed[:EXPOSED], visit.control.settings
    return visit.render(
        "overview.html",
        fleet=found,
        steps=await first_steps.list_steps(visit, found),
        figures=figures.of(found, counts),
        nights=await visit.control.database.read(lambda tx: nights.table(tx, found.history, shown)),
        listed=Listed[object](items=[], total=len(machines), limit=ROWS, offset=offset),
        conditions=figures.conditions(found, shown),
        guests=counts,
        looked_after=counts.without(found.unpatched),
        deferred={entry.guest.id: attention.why_deferred(found, entry) for entry in exposed},
        exposed=exposed,
        on_hold=await visit.control.database.read(lambda tx: held.count(tx, exposed, settings, visit.now)),
        problems=problems,
        # A new installation begins with its first steps, unless something is already broken.
        steps_first=not found.history.runs and not any(item.tone == "bad" for item in problems),
        data_loss=attention.with_data_loss(found, most),
        handled=attention.handled(found, most),
        markable=_markable(visit, found),
        version_of=seen.version,
    )


@router.post("/seen")
@directory.action("Mark an item as seen", "/console", also="acknowledge dismiss")
async def mark_seen(
    visit: AsVisit, version: Annotated[str, Form()] = "", machine: Annotated[str, Form()] = ""
) -> Response:
    """Take the item of a machine off the overview, or else those of all machines."""
    visit.person.teams_for("operator", "patch")
    fleet = await _load(visit)
    states = [one for one in fleet.states if one.machine.id == machine] if machine else _markable(visit, fleet)
    if not states or seen.version(states) != version:
        raise Conflict("The overview changed after you opened it, so nothing was marked. Reload the page.")
    await visit.control.database.write(lambda tx: seen.mark(tx, visit.person, states, visit.now))
    return visit.back(f"Marked as seen: {first_of([state.machine.name for state in states], attention.FIRST_FEW)}.")
