"""An order session writes a claim down before anything is asked, keeps a lease alive, and never stops a script."""

import asyncio
from collections.abc import Callable, Coroutine, Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest

from nanny_ops.agent.order import Deferred, Order, State, Withdrawn
from nanny_ops.agent.order_session import OrderSession
from nanny_ops.agent.spool import Spool
from nanny_ops.errors import DiskFull, Unreachable
from tests.fakes.control_plane import LEASE, NOON, FakeControlPlane, make_context, patch_record, refuse
from tests.fakes.machine_client import FakeMachineClient

Work = Callable[[OrderSession], Coroutine[Any, Any, None]]


class Room:
    """One order in its session."""

    def __init__(self, tmp_path: Path) -> None:
        self.plane, self.machine = FakeControlPlane(), FakeMachineClient(tmp_path)
        self.plane.add(patch_record())
        self.spool = Spool(tmp_path / "spool.db", cap=1)
        self.spool.accept(Order(id="op-1", kind="patch", record=patch_record()))
        self.now, self.claims, self.naps = NOON, iter("abcdef"), list[float]()

    @property
    def order(self) -> Order:
        found = self.spool.find("op-1")
        assert found is not None
        return found

    def sit(self, work: Work) -> None:
        async def nap(seconds: float) -> None:
            self.naps.append(seconds)
            await asyncio.sleep(0)

        async def go() -> None:
            context = make_context(self.plane, self.machine, now=lambda: self.now, sleep=nap)
            session = OrderSession(self.order, context, self.spool, asyncio.Event(), lambda: next(self.claims))
            try:
                await work(session)
            finally:
                await context.client.close()

        asyncio.run(go())


@pytest.fixture
def room(tmp_path: Path) -> Iterator[Room]:
    made = Room(tmp_path)
    yield made
    made.spool.close()


def lost(_request: httpx.Request) -> httpx.Response:
    raise httpx.ConnectError("gone")


def test_the_claim_is_written_before_it_is_sent_and_stays_the_same(room: Room) -> None:
    seen: list[tuple[str, State]] = []

    def before(_request: httpx.Request) -> None:
        seen.append((room.order.claim, room.order.state))

    room.plane.rules.append(before)
    for _ in range(2):
        room.sit(lambda session: session.begin())
    assert seen == [("a", State.BEGINNING)] * 2
    assert room.plane.claims == {"op-1": "a"}
    assert (room.order.claim, room.order.lease) == ("a", LEASE)


def test_a_claim_that_cannot_be_written_is_not_sent(room: Room) -> None:
    class Full(Spool):
        def claim(self, order_id: str, claim: str, lease: int = 0) -> None:
            raise DiskFull

    room.spool.close()
    room.spool = Full(room.spool.path, cap=1)
    with pytest.raises(DiskFull):
        room.sit(lambda session: session.begin())
    assert room.plane.requests == []


def test_deferred_begin_carries_the_retry_delay(room: Room) -> None:
    room.plane.claims["op-1"] = "another machine's"
    with pytest.raises(Deferred) as deferred:
        room.sit(lambda session: session.begin())
    assert deferred.value.seconds == 7


@pytest.mark.parametrize(("told", "kept"), [(["a", "b"], ["a", "b"]), ([], []), (None, ["a"])])
def test_begin_response_replaces_the_exclusions_of_the_order(
    room: Room, told: list[str] | None, kept: list[str]
) -> None:
    room.spool.amend("op-1", patch_record(exclude=["a"]))
    room.plane.exclude = told
    room.sit(lambda session: session.begin())
    assert room.order.record == patch_record(exclude=kept)


def test_begin_response_gives_a_check_the_state_before_its_patch(room: Room) -> None:
    room.plane.before_patch = {"baseline": "abcd"}

    async def begin(session: OrderSession) -> None:
        await session.begin()
        assert session.order.before_patch.baseline == "abcd"

    room.sit(begin)


def test_423_from_a_proxy_is_an_error_not_a_deferral(room: Room) -> None:
    room.plane.rules.append(lambda _request: httpx.Response(423, content=b"<html>"))
    with pytest.raises(Exception, match="423"):
        room.sit(lambda session: session.begin())


def test_a_lease_that_lapsed_on_its_way_is_asked_for_again(room: Room) -> None:
    delays = [timedelta(minutes=3), timedelta(0)]

    def slow(_request: httpx.Request) -> None:
        room.now += delays.pop(0)

    room.plane.rules.append(slow)
    room.sit(lambda session: session.begin())
    assert delays == []
    delays += [timedelta(minutes=3)] * 3
    with pytest.raises(Unreachable):
        room.sit(lambda session: session.begin())


def test_claimed_order_repeats_its_ack_even_when_cancelled(room: Room) -> None:
    """Its answer may have been lost: the control plane holds the target until it hears that nothing was begun."""
    room.spool.claim("op-1", "a")
    room.plane.operations["op-1"]["status"] = "cancelled"

    async def cancelled(session: OrderSession) -> None:
        session.cancelled.set()
        await session.begin()

    with pytest.raises(Withdrawn, match="cancelled"):
        room.sit(cancelled)
    assert room.plane.requests == [("POST", "/api/operations/op-1/ack")]


def test_the_lease_is_renewed_and_a_cancel_learned(room: Room) -> None:
    async def work(session: OrderSession) -> None:
        await session.begin()
        async with session.held():
            while len(room.plane.requests) < 4:
                await asyncio.sleep(0)
            assert not session.cancelled.is_set()
            room.plane.operations["op-1"]["status"] = "cancelled"
            async with asyncio.timeout(60):
                await session.cancelled.wait()

    room.sit(work)
    assert {path for _, path in room.plane.requests[1:]} == {"/api/operations/op-1/renew"}
    assert set(room.naps) == {40.0}


@pytest.mark.parametrize("answer", [lost, lambda _request: refuse(409, "fenced"), lambda _request: refuse(500)])
def test_lease_renewal_errors_do_not_cancel_the_work(room: Room, answer: Any) -> None:
    async def work(session: OrderSession) -> None:
        await session.begin()
        room.plane.rules.append(answer)
        async with session.held():
            while len(room.plane.requests) < 4:
                await asyncio.sleep(0)
        assert not session.cancelled.is_set()

    room.sit(work)


def test_a_job_that_is_found_again_under_a_claim_learns_its_lease(room: Room) -> None:
    room.plane.claims["op-1"] = "from the job"

    async def work(session: OrderSession) -> None:
        session.adopt("from the job")
        async with session.held():
            while session.order.lease != LEASE:
                await asyncio.sleep(0)

    room.sit(work)
    assert (room.order.claim, room.order.lease) == ("from the job", LEASE)
