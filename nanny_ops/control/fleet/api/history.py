"""Usage of nodes, guests and storages over time."""

from typing import Annotated, Any

from fastapi import Query

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.api.metrics import Instant
from nanny_ops.control.fleet import fleet, history
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control, State
from nanny_ops.protocol.views.fleet import UsageHistory

router = Router(prefix="/api/proxmox", tags=["proxmox"])
REFUSALS: dict[int | str, dict[str, Any]] = {
    404: {"description": "No such object in your teams"},
    422: {"description": "Invalid parameter; 'details' names it"},
}
Steps = Annotated[history.Resolution, Query(description="raw for two days; 5min, 1h and 1d for ninety")]


@router.get("/guests/{key}/history", response_model=UsageHistory, responses=REFUSALS)
async def get_guest_history(
    key: str,
    person: AsPerson,
    control: Control,
    resolution: Steps = "5min",
    since: Instant = None,
    until: Instant = None,
) -> dict[str, Any]:
    """Show the usage of a guest, oldest first: the newest 2,000 points of the period."""
    return await _read(control, person, "guest", key, resolution, since, until)


@router.get("/nodes/{key}/history", response_model=UsageHistory, responses=REFUSALS)
async def get_node_history(
    key: str,
    person: AsPerson,
    control: Control,
    resolution: Steps = "5min",
    since: Instant = None,
    until: Instant = None,
) -> dict[str, Any]:
    """Show the usage of a node, oldest first: the newest 2,000 points of the period."""
    return await _read(control, person, "node", key, resolution, since, until)


@router.get("/storages/{key}/history", response_model=UsageHistory, responses=REFUSALS)
async def get_storage_history(
    key: str,
    person: AsPerson,
    control: Control,
    resolution: Steps = "5min",
    since: Instant = None,
    until: Instant = None,
) -> dict[str, Any]:
    """Show the usage of a storage, oldest first: the newest 2,000 points of the period."""
    return await _read(control, person, "storage", key, resolution, since, until)


async def _read(
    control: State,
    person: Person,
    noun: fleet.MeasuredNoun,
    key: str,
    resolution: history.Resolution,
    since: str | None,
    until: str | None,
) -> dict[str, Any]:
    now = control.clock()
    return await control.database.read(
        lambda tx: history.read(
            tx, history.parse_query(fleet.measured(tx, person, noun, key), resolution, since, until, now)
        )
    )
