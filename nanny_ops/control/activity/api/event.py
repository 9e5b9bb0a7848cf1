"""Fleet events: a list of past events and a stream of new ones."""

from functools import partial
from typing import Annotated, Any

from fastapi import Header, Query, Request

from nanny_ops.control.activity import event as activity_event
from nanny_ops.control.events.fleet_events import KINDS, TOPIC, subject
from nanny_ops.control.http.caller import AsPerson, Peer, is_still_authorized
from nanny_ops.control.http.limit import add_quota_headers
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.problem import check_choice
from nanny_ops.control.http.router import Router
from nanny_ops.control.http.streams import SHARED_LIFETIME, StreamResponse, notice, with_id
from nanny_ops.control.orders.api.realtime import STREAM, position_of
from nanny_ops.control.state import Control
from nanny_ops.control.support.limit import Quota
from nanny_ops.errors import RateLimited
from nanny_ops.protocol.views.fleet import FleetEvent

router = Router(prefix="/api/proxmox/events", tags=["proxmox"])
#: Maximum open streams per user.
PER_PERSON = 20
LIMITED: dict[int | str, dict[str, Any]] = {
    **STREAM,
    429: {"description": f"More than {PER_PERSON} streams of one user"},
}


@router.get("", responses={200: {"model": Listed[FleetEvent]}})
async def list_events(
    person: AsPerson,
    control: Control,
    page: Paging,
    kind: Annotated[str, Query(max_length=64, description="guest.started, or guest for all guest events")] = "",
    about: Annotated[str, Query(max_length=255, description="An object such as lxc/101 or node/pve1")] = "",
    after: Annotated[int, Query(ge=0, le=2**62, description="Only events after this seq")] = 0,
    guest_id: Annotated[str, Query(max_length=64, description="Only those of the guest with this id.")] = "",
) -> Listed[dict[str, Any]]:
    """List events, newest first; ``seq`` gives their order and the position from which the stream resumes."""
    check_choice("kind", kind, [*sorted({kind.partition(".")[0] for kind in KINDS}), *KINDS])
    found, total = await control.database.read(
        lambda tx: activity_event.page(tx, person, page.limit, page.offset, kind, about, after, guest_id)
    )
    return page.of(found, total)


@router.get("/stream", status_code=200, response_class=StreamResponse, responses=LIMITED)
async def stream_events(
    request: Request,
    person: AsPerson,
    control: Control,
    peer: Peer,
    last_event_id: Annotated[str | None, Header(max_length=32)] = None,
) -> StreamResponse:
    """Stream events as server-sent events of type ``record``.

    With Last-Event-ID, missed events come first, or one ``gap`` if they are no longer stored. The stream ends when the
    token does.
    """
    if control.streams.owned(person.id) >= PER_PERSON:
        add_quota_headers(request.scope, Quota(PER_PERSON, 0, control.clock().timestamp() + SHARED_LIFETIME))
        raise RateLimited("You have too many open streams; close one.", retry_after=60)
    seen = position_of(last_event_id)
    opened = control.streams.open(peer, person.id, seen)
    control.streams.share(opened, person.id, [subject(team) for team in person.teams], (TOPIC,))
    missed = await control.database.read(lambda tx: activity_event.missed(tx, person, seen))
    frames = [(item.seq, data) for item in missed.items if (data := opened.encode(item.seq, item.payload)) is not None]
    if missed.gap is not None:
        frames = [(0, with_id(notice(missed.gap), missed.upto)), *frames]
    control.streams.go_live(opened, frames, missed.upto)
    return StreamResponse(control.streams, opened, partial(is_still_authorized, request, person))
