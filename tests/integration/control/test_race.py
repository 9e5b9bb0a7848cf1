"""Two control planes on one PostgreSQL ask at the same moment: no bound is passed, and no order is begun twice."""

import asyncio
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, TypeVar

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet.store import inventory_store, storage_store
from nanny_ops.control.fleet.store.storage_store import Storage
from nanny_ops.control.holds import hold_admin
from nanny_ops.control.orders import breaker, leases, lifecycle, relocation
from nanny_ops.control.orders.breaker import Pause
from nanny_ops.control.orders.capacity import Bounds
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.scripts import scripts
from nanny_ops.errors import NannyError
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.operation import Ack, Outcome, Status
from nanny_ops.protocol.text.clock import EPOCH
from tests.support.processes import TIME_LIMIT
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.conftest import emptied
from tests.unit.control.orders.test_lifecycle import order
from tests.unit.control.sqlite_store import NOW

pytestmark = [pytest.mark.postgres, pytest.mark.rows("R5")]
T = TypeVar("T")
A1, A2 = HostAgent("a1", TEAM, "pve1"), HostAgent("a2", TEAM, "pve2")
#: How often what hangs on the moment is tried.
ROUNDS = 25


class Planes:
    """Two control planes' stores on one database, with cluster_site's cluster in it."""

    def __init__(self, url: str) -> None:
        self.both = (Database(url), Database(url))
        self.one = self.both[0]
        self.number = 0

    def place(self, target: str, agent: HostAgent = A1, **more: Any) -> str:
        """Order a patch; each is a second younger than the one before."""
        self.number += 1
        made = order(NOW + timedelta(seconds=self.number), f"patch-{self.number}", agent)
        vmid = int(target.partition(":")[2]) if ":" in target else None
        asked = {**made.request, **more.pop("request", {})}
        row = replace(made, target=target, vmid=vmid, request=asked, expires_at=NOW + timedelta(days=9), **more)
        self.one.write_now(lambda tx: lifecycle.create(tx, row))
        return row.id

    def row(self, key: str) -> StoredOrder:
        found = self.one.read_now(lambda tx: order_store.find(tx, key))
        assert found is not None
        return found

    def at_once(self, *works: Callable[[Tx], T]) -> list[T | NannyError]:
        """Do works in threads of their own that begin at the same moment, by turns on both planes."""
        gate = threading.Barrier(len(works))

        def run(place: int, work: Callable[[Tx], T]) -> T | NannyError:
            gate.wait(TIME_LIMIT)
            try:
                return self.both[place % 2].write_now(work)
            except NannyError as error:
                return error

        with ThreadPoolExecutor(len(works)) as pool:
            return list(pool.map(run, range(len(works)), works))


@pytest.fixture(scope="module")
def address(postgres_url: str) -> str:
    return postgres_url


@pytest.fixture
def planes(address: str) -> Iterator[Planes]:
    made = Planes(emptied(address))
    schema.upgrade(made.one)
    made.one.write_now(lambda tx: team_store.ensure_default(tx, NOW))
    cluster_site.build(made.one, NOW)
    yield made
    for one in made.both:
        one.close()


def asks(key: str, bounds: Bounds, agent: HostAgent = A1, claim: str = "", now: datetime = NOW) -> Callable[[Tx], bool]:
    """Return a work that asks to begin an order and tells whether it may."""
    ack = Ack(state="running", claim=claim or f"claim-{key}", amends=True)

    def work(tx: Tx) -> bool:
        reply = leases.acknowledge(tx, agent, key, ack, now, bounds)
        return reply.answer is not None and reply.answer.proceed

    return work


def ends(planes: Planes, key: str, outcome: Outcome = Outcome.OK) -> Callable[[Tx], None]:
    def work(tx: Tx) -> None:
        row = order_store.find(tx, key)
        assert row is not None
        to = Status.COMPLETED if outcome is Outcome.OK else Status.FAILED
        leases.release(tx, lifecycle.move(tx, row, to, NOW, outcome=outcome.value), NOW)

    return work


def running(planes: Planes, keys: Sequence[str]) -> list[str]:
    return [key for key in keys if planes.row(key).status == "running"]


async def ask_all(planes: Planes, works: Sequence[Callable[[Tx], bool]]) -> None:
    """Ask as requests do: through both writers, which let several share a commit."""
    await asyncio.gather(*(planes.both[place % 2].write(work) for place, work in enumerate(works)))


@pytest.mark.parametrize(
    ("bounds", "most", "spread"),
    [
        (Bounds(node=3, storage=99, cluster=99), 3, False),
        (Bounds(node=99, storage=99, cluster=4), 4, True),
        (Bounds(node=99, storage=2, cluster=99), 2, True),
    ],
    ids=["node", "cluster", "storage"],
)
async def test_concurrent_starts_respect_limits_and_starve_no_order(
    planes: Planes, bounds: Bounds, most: int, *, spread: bool
) -> None:
    protect = {"protect": "require-snapshot"}
    homes = {number: A2 if spread and number % 2 else A1 for number in range(16)}
    _shared_storage(planes, homes)
    keys = {planes.place(f"lxc:{200 + n}", agent, request=protect): agent for n, agent in homes.items()}
    for one in planes.both:
        one.start()
    ended: list[str] = []
    for _ in range(len(keys)):
        open_ones = [key for key in keys if key not in ended]
        if not open_ones:
            break
        await ask_all(planes, [asks(key, bounds, keys[key]) for key in open_ones])
        now = running(planes, open_ones)
        assert 0 < len(now) <= most
        await ask_all(planes, [ends(planes, key) for key in now])  # type: ignore[misc]
        ended += now
    assert set(ended) == set(keys)


def test_race_admits_one_order_per_target_and_one_claim_per_order(planes: Planes) -> None:
    wide = Bounds(99, 99, 99)
    for round_ in range(ROUNDS):
        keys = [planes.place(f"lxc:{300 + round_}") for _ in range(3)]
        planes.at_once(*(asks(key, wide) for key in keys))
        assert len(running(planes, keys)) == 1
        single = planes.place(f"lxc:{400 + round_}")
        got = planes.at_once(*(asks(single, wide, claim=f"claim-{number}") for number in range(3)))
        assert sorted(got, key=bool) == [False, False, True]


def test_concurrent_failures_all_count_and_one_trial_follows_the_pause(planes: Planes) -> None:
    wide, pause = Bounds(99, 99, 99, Pause(3)), Pause().pause
    keys = [planes.place(f"lxc:{500 + number}") for number in range(6)]
    planes.at_once(*(asks(key, wide) for key in keys))
    planes.at_once(*(ends(planes, key, Outcome.AGENT_ERROR) for key in keys))
    found = planes.one.read_now(lambda tx: breaker.breaker_store.get(tx, A1.id))
    assert found is not None
    assert found.failures == len(keys)
    told = planes.at_once(*(lambda tx: len(breaker.sweep(tx, Pause(3), NOW)) for _ in range(4)))
    assert sum(one for one in told if isinstance(one, int)) == 1
    waiting = [planes.place(f"lxc:{600 + number}", parent_id="rollout-1") for number in range(5)]
    planes.at_once(*(asks(key, wide, now=NOW + pause) for key in waiting))
    assert len(running(planes, waiting)) == 1


def test_migration_racing_a_start_moves_the_order_only_if_still_pending(planes: Planes) -> None:
    def move(tx: Tx) -> bool:
        inventory_store.mark_guests(tx, ["guest-100"], node="pve2")
        return bool(relocation.sweep(tx, NOW))

    homes = set()
    script = planes.one.read_now(lambda tx: scripts.for_families(tx, ["debian"]))
    for _ in range(ROUNDS):
        planes.one.write_now(lambda tx: inventory_store.mark_guests(tx, ["guest-100"], node="pve1"))
        key = planes.place("lxc:100", script_id=script.id)
        granted, _ = planes.at_once(asks(key, Bounds()), move)
        planes.one.write_now(lambda tx: relocation.sweep(tx, NOW))
        row = planes.row(key)
        began = granted is True
        assert (row.agent_id, row.status) == (("a1", "running") if began else ("a2", "pending")), granted
        homes.add(row.agent_id)
        planes.one.write_now(lambda tx, row=row: leases.release(tx, lifecycle.cancel(tx, row, "r", NOW), NOW))
    assert homes <= {"a1", "a2"}


def test_hold_racing_an_order_start_is_applied_or_reported_as_late(planes: Planes) -> None:
    for number in range(ROUNDS):
        key, package = planes.place(f"lxc:{700 + number}"), f"p{number}"
        asked = ExceptionRequest(package=package, reason="r")

        def hold(tx: Tx, asked: ExceptionRequest = asked) -> bool:
            reach = hold_admin.reach(tx, hold_admin.add(tx, PERSON, asked, NOW)[0], NOW)
            return any(one.operation_id == key for one in reach.running)  # noqa: B023

        _, late = planes.at_once(asks(key, Bounds(99, 99, 99)), hold)
        names = {one["name"] for one in planes.row(key).request.get("holds", ())}
        assert (package in names) is not late


def test_cancel_racing_a_result_keeps_the_real_outcome(planes: Planes) -> None:
    for number in range(ROUNDS):
        key = planes.place(f"lxc:{800 + number}")
        planes.one.write_now(asks(key, Bounds(99, 99, 99)))

        def finish(tx: Tx, key: str = key) -> bool:
            row = order_store.of_agent(tx, key, A1.id)
            assert row is not None
            leases.release(tx, lifecycle.move(tx, row, Status.COMPLETED, NOW, outcome="ok"), NOW)
            return True

        def cancel(tx: Tx, key: str = key) -> bool:
            row = order_store.get(tx, key, "patch", [TEAM])
            assert row is not None
            return row.status == Status.RUNNING and bool(lifecycle.cancel(tx, row, "r", NOW))

        planes.at_once(finish, cancel)
        assert (planes.row(key).status, planes.row(key).outcome) == ("completed", "ok")


def _shared_storage(planes: Planes, homes: dict[int, HostAgent]) -> None:
    """Put the guests that are ordered for on one storage, each on its agent's node."""
    body = {"rootfs": "shared:vm-disk-0,size=8G", "node": "pve1"}
    guests = [cluster_site.guest(200 + n, "ct", agent.hostname, NOW, body=body) for n, agent in homes.items()]
    seen = Storage(
        "s", TEAM, "c1", "c1", "pve1", "shared", "zfspool", "available", True, "rootdir", 0, 1, "a1", EPOCH, EPOCH
    )
    planes.one.write_now(lambda tx: (inventory_store.add_guests(tx, guests), storage_store.put(tx, [seen], [])))
