"""Patch status of hosts and guests: pending updates, required reboots, end of support."""

from dataclasses import replace
from datetime import datetime
from typing import Annotated

from fastapi import Query, Response
from prometheus_client import CONTENT_TYPE_LATEST

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import patch_metrics, patch_status
from nanny_ops.control.fleet.api.conditions import with_conditions
from nanny_ops.control.fleet.api.exposition import TEXT
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.schedules import hold_list
from nanny_ops.control.state import Control
from nanny_ops.protocol.views.update_state import Support, UpdateState
from nanny_ops.protocol.views.updates import UpkeepRow

router = Router(prefix="/api/upkeep", tags=["upkeep"])


@router.get("")
async def list_upkeep(
    person: AsPerson,
    control: Control,
    paging: Paging,
    state: Annotated[UpdateState | None, Query(description="Only those of this state.")] = None,
    support: Annotated[
        Support | None, Query(description="Only those whose distribution has this support status.")
    ] = None,
    security: Annotated[
        bool | None, Query(description="Only those with, or without, pending security updates.")
    ] = None,
    restart: Annotated[bool | None, Query(description="Only those that must, or need not, be restarted.")] = None,
) -> Listed[UpkeepRow]:
    """List pending updates of hosts and guests, most first; what was never checked is unknown."""
    wanted = patch_status.TargetFilter(state=state or "", support=support or "", security=security, restart=restart)

    def read(tx: Tx) -> tuple[list[UpkeepRow], int]:
        rows, total = patch_status.page(tx, person, wanted, paging.limit, paging.offset, control.clock())
        return _with_holds(tx, person, with_conditions(tx, person, rows), control.clock()), total

    return paging.of(*await control.database.read(read))


def _with_holds(tx: Tx, person: Person, rows: list[UpkeepRow], now: datetime) -> list[UpkeepRow]:
    """Add the holds that are in force now, which the last check may not have known."""
    sentences, held = hold_list.sentences(tx, person.teams, now), hold_list.skipped(tx, person.teams, now)
    found = []
    for row in rows:
        key = row.guest_id or row.agent_id or ""
        left = None if row.left is None else row.left + len(held.get(key, ()))
        found.append(replace(row, why=f"{sentences.get(key, '')} {row.why}".strip(), left=left))
    return found


@router.get("/metrics", response_class=Response, responses={200: TEXT})
async def export_upkeep_metrics(person: AsPerson, control: Control) -> Response:
    """Export pending updates and conditions of hosts and guests for Prometheus. Needs a token with the scope read."""

    def read(tx: Tx) -> bytes:
        rows, _ = patch_status.page(tx, person, patch_status.TargetFilter(), patch_status.MAX_ROWS, 0, control.clock())
        return patch_metrics.exposition(with_conditions(tx, person, rows))

    return Response(await control.database.read(read), media_type=CONTENT_TYPE_LATEST)
