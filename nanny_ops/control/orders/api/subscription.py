"""Give an agent's stream its channels, at whichever control plane the stream is open.

The agent opens the stream with one request and subscribes with another, and a balancer may send them to two control
planes. The clientId begins with the id of the process that has the stream, which the other one then asks.
"""

from functools import partial
from typing import Literal

from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.events.peers import ID_LENGTH
from nanny_ops.control.http.streams import CLIENT_ID, Stream, notice, with_id
from nanny_ops.control.orders import replay
from nanny_ops.control.state import State
from nanny_ops.errors import Forbidden, NotFound
from nanny_ops.protocol.agents.realtime import Gap, Subscribe

_Outcome = Literal["subscribed", "foreign"] | None


def install(control: State) -> None:
    """Serve the subscriptions that arrive at other control planes, and follow those that they make."""

    async def answer(agent_id: str, is_older: bool, client_id: str, channels: list[str], process: str) -> _Outcome:
        wanted = Subscribe(clientId=client_id, subscriptions=channels, process=process)
        return await _subscribe_here(control, agent_id, wanted, is_older=is_older)

    control.peers.answer("subscribe", answer)
    control.peers.on("subscribed", partial(_give_way, control))
    control.peers.on("replaced", partial(_count_replacement, control))


async def subscribe(control: State, agent_id: str, wanted: Subscribe, *, is_older: bool) -> None:
    """Bind a stream to an agent and to channels; missed events are sent first. Raises NotFound, Forbidden."""
    outcome = await _subscribe_here(control, agent_id, wanted, is_older=is_older)
    if outcome is None and CLIENT_ID.fullmatch(wanted.clientId):
        arguments = (agent_id, is_older, wanted.clientId, wanted.subscriptions, wanted.process)
        outcome = await control.peers.ask(wanted.clientId[:ID_LENGTH], "subscribe", *arguments)
    if outcome is None:
        raise NotFound("No stream is open under this clientId; open one with GET /api/realtime.")
    if outcome == "foreign":
        raise Forbidden("This stream was opened by somebody else.")


async def _subscribe_here(control: State, agent_id: str, wanted: Subscribe, *, is_older: bool) -> _Outcome:
    stream = control.streams.get(wanted.clientId)
    if stream is None:
        return None
    if stream.owner not in {None, agent_id}:
        return "foreign"
    stream.translate = control.legacy.to_event if is_older else None
    stream.process = wanted.process
    replaced = control.streams.bind(stream, agent_id, agent_id, frozenset(wanted.subscriptions))
    control.peers.tell("subscribed", agent_id, stream.process)
    try:
        await _send_missed(control, agent_id, stream, is_older=is_older)
    except BaseException:
        stream.close()  # it would hold back every event
        raise
    if replaced:
        await _record_replacement(control, agent_id, replaced[0].process, stream.process)
    return "subscribed"


async def _send_missed(control: State, agent_id: str, stream: Stream, *, is_older: bool) -> None:
    missed = await control.streams.replays.get(replay.Subscription(agent_id, stream.topics, stream.last_seen))
    items = [item for item in missed.items if not is_older or control.legacy.may_repeat(item.payload)]
    frames = [(item.seq, data) for item in items if (data := stream.encode(item.seq, item.payload)) is not None]
    if missed.gap is not None and stream.translate is None:
        frames = _after(missed.gap, frames)
    control.streams.go_live(stream, frames, missed.upto)


def _after(gap: Gap, frames: list[tuple[int, bytes]]) -> list[tuple[int, bytes]]:
    """Prepend the notice. The last frame carries the id, so that the notice is sent once and no open order is lost."""
    *rest, last = notice(gap), *(data for _, data in frames)
    return [(0, data) for data in (*rest, with_id(last, gap.resumes_after))]


def _give_way(control: State, agent_id: str, process: str) -> None:
    """Close the stream of an agent that has subscribed at another control plane."""
    if replaced := control.streams.displace(agent_id):
        control.peers.spawn(_record_replacement(control, agent_id, replaced[0].process, process))


def _count_replacement(control: State, agent_id: str, old: str, new: str) -> str:
    return control.replacements.note(agent_id, control.clock(), old, new)


async def _record_replacement(control: State, agent_id: str, old: str, new: str) -> None:
    control.peers.tell("replaced", agent_id, old, new)  # a machine and its clone may each keep to one control plane
    if reason := _count_replacement(control, agent_id, old, new):
        await control.database.write(lambda tx: duplicate_service.flag(tx, agent_id, reason, control.clock()))
