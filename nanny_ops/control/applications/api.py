"""The container images of guests."""

from typing import Annotated

from fastapi import Query

from nanny_ops.control.applications import query as image_query
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.protocol.views.image import ImageRow, ImageState

router = Router(prefix="/api/images", tags=["upkeep"])


@router.get("", responses={404: {"description": "There is no such guest"}})
async def list_images(
    person: AsPerson,
    control: Control,
    paging: Paging,
    guest_id: Annotated[str, Query(max_length=64, description="Only those of this guest.")] = "",
    state: Annotated[ImageState | None, Query(description="Only those of this state.")] = None,
) -> Listed[ImageRow]:
    """List the images that Docker runs in guests by their last checks, those with updates first."""
    found = await control.database.read(lambda tx: image_query.rows(tx, person.teams, control.clock(), guest_id))
    found = [row for row in found if state in (None, row.state)]
    return paging.of(found[paging.offset : paging.offset + paging.limit], len(found))
