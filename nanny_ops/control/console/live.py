"""The stream that triggers a browser's page refresh. It carries no data, so each page checks rights itself."""

import asyncio
import contextlib
import contextvars
import time
from collections.abc import Mapping
from functools import partial

from fastapi import Response

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.events.store import live_store
from nanny_ops.control.http.caller import AsPerson, Peer, is_still_authorized
from nanny_ops.control.http.services import Services
from nanny_ops.control.http.streams import Stream, StreamResponse
from nanny_ops.errors import RateLimited, Unavailable

router = make_router()
#: Browsers of one person; they do not count among the person's streams of the API.
PER_PERSON = 100
#: Minimum and maximum seconds between two reads of the logs; a maximum, since audit entries do not wake the bus.
PAUSE, MAX_PAUSE = 0.2, 0.8
#: Reads after the last browser has left, so that the next page need not be fetched twice.
LINGER = 30
#: Seconds after which all pages are refreshed without a change, since readings of usage cause no event. They are
#: refreshed at the same time, so that they share one read of the fleet.
REFRESH = 300


async def read_changes(control: Services, position: tuple[int, ...] = ()) -> live_store.Changes:
    """Return the present position, and what has changed since an earlier one."""
    return await control.database.read(lambda tx: live_store.after(tx, position, control.clock()))


class Watcher:
    """Reads the logs once for all browsers of this process, as long as there are any."""

    def __init__(self, control: Services, position: tuple[int, ...]) -> None:
        """Follow the logs from a position."""
        self._control, self._position = control, position
        self._listeners: dict[Stream, Person] = {}
        #: When each team last changed; nothing is known from before the start.
        self._changed: dict[str, int] = {}
        self._started = self._milliseconds()
        self.task = asyncio.create_task(self._follow(), context=contextvars.Context())

    def add(self, stream: Stream, person: Person) -> None:
        """Send a stream the time of the last change, and each change from now on."""
        self._listeners[stream] = person
        stream.opening = _frame("start", max(self._changed.get(team, self._started) for team in ("", *person.teams)))

    async def _follow(self) -> None:
        woken, idle, due = asyncio.Event(), 0, time.monotonic() + REFRESH
        stop = self._control.bus.listen(woken.set)
        try:
            while (self._listeners or idle < LINGER) and self._control.phase == "ready":
                woken.clear()
                with contextlib.suppress(Unavailable):  # the position stays, so nothing is missed
                    self._announce(await read_changes(self._control, self._position))
                if time.monotonic() >= due:
                    self._send({"": True}, self._milliseconds())
                    due = time.monotonic() + REFRESH
                idle = 0 if self._listeners else idle + 1
                await asyncio.sleep(PAUSE)
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(MAX_PAUSE - PAUSE):
                        await woken.wait()
        finally:
            stop()
            for stream in self._listeners:
                stream.close()

    def _announce(self, changes: live_store.Changes) -> None:
        self._position, at = changes.position, self._milliseconds()
        self._changed.update(dict.fromkeys(changes.teams, at))
        self._send(changes.teams, at)

    def _send(self, teams: Mapping[str, bool], at: int) -> None:
        for stream, person in list(self._listeners.items()):
            if self._control.streams.get(stream.client_id) is None:
                del self._listeners[stream]
            elif own := [is_state for team, is_state in teams.items() if not team or team in person.teams]:
                stream.offer(0, _frame("state" if any(own) else "progress", at))

    def _milliseconds(self) -> int:
        return int(self._control.clock().timestamp() * 1000)


@router.get("/live")
async def stream_changes(visit: AsVisit, person: AsPerson, peer: Peer) -> Response:
    """Send an event ``change`` whenever something has changed in one of the person's teams."""
    control, app, owner = visit.control, visit.request.app.state, f"console:{person.id}"
    position, _ = await read_changes(control)
    if control.streams.owned(owner) >= PER_PERSON:
        raise RateLimited("Too many of your consoles are open; close one.", retry_after=60)
    if not hasattr(app, "watcher") or app.watcher.task.done():
        app.watcher = Watcher(control, position)
    stream = control.streams.open(peer, owner, None)
    control.streams.share(stream, owner, (), ())
    app.watcher.add(stream, person)
    return StreamResponse(control.streams, stream, partial(is_still_authorized, visit.request, person))


def _frame(scope: str, at: int) -> bytes:
    return f'event: change\ndata: {{"scope":"{scope}","at":{at}}}\n\n'.encode()
