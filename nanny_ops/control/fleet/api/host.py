"""Hosts and guests in bulk, for inventories."""

from typing import Annotated, Any

from fastapi import Query, Response
from pydantic_core import to_json

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import host
from nanny_ops.control.fleet.api.conditions import with_conditions
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.protocol.views.host import DEFAULT_LIMIT, MAX_LIMIT, HostRow

router = Router(prefix="/api/hosts", tags=["hosts"])
LIST_RESPONSES: dict[int | str, dict[str, Any]] = {200: {"model": Listed[HostRow]}}


@router.get("", responses=LIST_RESPONSES, response_class=Response)
async def list_hosts(
    person: AsPerson,
    control: Control,
    limit: Annotated[int, Query(ge=1, le=MAX_LIMIT, description="Rows per page.")] = DEFAULT_LIMIT,
    offset: Annotated[int, Query(ge=0, le=2**31, description="Rows to skip.")] = 0,
) -> Response:
    """List hosts with an agent and their guests, with all known data and the agent that runs their tasks.

    Revoked hosts and guests that are gone are omitted.
    """

    def read(tx: Tx) -> tuple[list[HostRow], int]:
        rows, total = host.page(tx, person, limit, offset, control.clock())
        return with_conditions(tx, person, rows), total

    found, total = await control.database.read(read)
    # Serialize directly: validating a thousand of our own rows again would take longer than the rest of the request.
    body = {"items": [vars(row) for row in found], "total": total, "limit": limit, "offset": offset}
    return Response(to_json(body), media_type="application/json", headers={"X-Total-Count": str(total)})
