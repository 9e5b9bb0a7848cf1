"""A node that fails again and again rests: rollouts wait, single orders do not, and one trial ends it."""

import shutil
from collections.abc import Iterator
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import audit_store, team_store
from nanny_ops.control.db.database import Database, sqlite_url
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.orders import breaker, lifecycle
from nanny_ops.control.orders.store import order_store
from nanny_ops.errors import Forbidden, NotFound
from nanny_ops.protocol.operation import Outcome, Status
from tests.unit.control.orders.test_capacity import began, claimed
from tests.unit.control.orders.test_leases import FAR, OPERATOR, VIEWER, Plane, filled

PAUSE = breaker.Pause().pause


@pytest.fixture
def plane(tmp_path: Path, empty_store: Path, now: datetime) -> Iterator[Plane]:
    shutil.copyfile(empty_store, tmp_path / empty_store.name)
    database = Database(sqlite_url(tmp_path))
    yield filled(database, now)
    database.close()


def of_rollout(plane: Plane, number: int) -> str:
    """Place an order of a rollout on the node that stands alone."""
    placed = plane.place(FAR, f"lxc:{number}")
    plane.database.write_now(lambda tx: order_store.change(tx, placed, parent_id="rollout-1"))
    return placed


def fail(plane: Plane, outcome: Outcome = Outcome.AGENT_ERROR) -> None:
    """Let an order begin and fail."""
    placed = plane.place(FAR, "lxc:999")
    assert began(plane, placed, FAR)
    plane.database.write_now(
        lambda tx: lifecycle.move(
            tx, plane.row(placed), Status.FAILED, plane.now, outcome=outcome.value, reason="r", held_until=None
        )
    )


def test_after_failures_in_a_row_rollouts_wait_and_single_orders_do_not(plane: Plane) -> None:
    for _ in range(2):
        fail(plane)
    waiting = of_rollout(plane, 1)
    fail(plane)
    assert not began(plane, waiting, FAR)
    assert "failed 3 times in a row, most recently with agent_error: r; the node is paused" in plane.row(waiting).reason
    assert began(plane, plane.place(FAR, "lxc:2"), FAR)


@pytest.mark.parametrize("outcome", [Outcome.SCRIPT_FAILED, Outcome.REFUSED, Outcome.OK])
def test_non_node_outcome_resets_the_breaker_count(plane: Plane, outcome: Outcome) -> None:
    for one in (Outcome.AGENT_ERROR, Outcome.AGENT_ERROR, outcome, Outcome.AGENT_ERROR):
        fail(plane, one)
    assert began(plane, of_rollout(plane, 1), FAR)


def test_one_trial_order_after_the_pause_closes_or_reopens_the_breaker(plane: Plane) -> None:
    for _ in range(3):
        fail(plane)
    first, second = of_rollout(plane, 1), of_rollout(plane, 2)
    plane.now += PAUSE
    assert began(plane, first, FAR)
    assert not began(plane, second, FAR)
    assert "another task is tried" in plane.row(second).reason
    claimed(plane, first, FAR)
    assert began(plane, second, FAR)
    claimed(plane, second, FAR)
    for _ in range(4):
        fail(plane)
    plane.now += PAUSE - timedelta(seconds=1)
    assert not began(plane, of_rollout(plane, 3), FAR)


def test_operator_can_resume_a_paused_node(plane: Plane) -> None:
    for _ in range(3):
        fail(plane)
    waiting = of_rollout(plane, 1)
    shown = plane.database.read_now(lambda tx: breaker.paused_nodes(tx, [FAR.id], breaker.Pause(), plane.now))
    assert (shown[FAR.id].failures, shown[FAR.id].trial) == (3, False)
    with pytest.raises(Forbidden):
        plane.database.write_now(lambda tx: breaker.resume(tx, VIEWER, FAR.id, plane.now))
    with pytest.raises(NotFound):
        plane.database.write_now(lambda tx: breaker.resume(tx, _stranger(), FAR.id, plane.now))
    for _ in range(2):
        plane.database.write_now(lambda tx: breaker.resume(tx, OPERATOR, FAR.id, plane.now))
    assert began(plane, waiting, FAR)
    assert plane.database.read_now(lambda tx: breaker.paused_nodes(tx, [FAR.id], breaker.Pause(), plane.now)) == {}


def _stranger() -> Person:
    return Person("user-9", "s@example.com", "s", False, {"team-other": "operator"})


def test_breaker_row_belongs_to_the_team_of_its_agent(plane: Plane) -> None:
    fail(plane)
    found = plane.database.read_now(lambda tx: breaker.breaker_store.get(tx, FAR.id))
    assert found is not None
    assert (found.team_id, found.failures) == (team_store.DEFAULT, 1)


def told(plane: Plane) -> list[tuple[str, str, str]]:
    """Return what people were told of nodes that rest: kind, object, and who ended it."""
    found = plane.database.read_now(
        lambda tx: event_store.after(tx, 0, 999, subject=fleet_events.subject(team_store.DEFAULT))
    )
    rows = [(one.kind, one.payload["record"]) for one in found]
    return [(kind, record["object"], record["detail"].get("by", "")) for kind, record in rows if kind != "patch.ended"]


def swept(plane: Plane) -> int:
    return len(plane.database.write_now(lambda tx: breaker.sweep(tx, breaker.Pause(), plane.now)))


def test_node_pause_and_resume_each_emit_one_event(plane: Plane) -> None:
    for _ in range(2):
        fail(plane)
    assert (swept(plane), told(plane)) == (0, [])
    fail(plane)
    assert [swept(plane), swept(plane)] == [1, 0]
    assert plane.database.read_now(breaker.breaker_store.open_count) == 1
    fail(plane)
    assert swept(plane) == 0, "a trial that failed is no new rest"
    plane.database.write_now(lambda tx: breaker.resume(tx, OPERATOR, FAR.id, plane.now))
    node = "node/far"
    assert told(plane) == [("node.resting", node, ""), ("node.resumed", node, OPERATOR.id)]
    for _ in range(3):
        fail(plane)
    assert swept(plane) == 1
    good = plane.place(FAR, "lxc:5")
    assert began(plane, good, FAR)
    claimed(plane, good, FAR)
    assert told(plane)[2:] == [("node.resting", node, ""), ("node.resumed", node, good)]
    assert plane.database.read_now(breaker.breaker_store.open_count) == 0
    asked = audit_store.Filter(teams=None, action="agent.rest")
    assert plane.database.read_now(lambda tx: audit_store.page(tx, asked, 9, 0))[1] == 2
