"""Updates: one at a time for an agent, and ended by the agent's first word."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent, Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agent_updates import agent_update
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, sqlite_url
from nanny_ops.control.orders import leases, lifecycle, order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.scripts.store import release_store
from nanny_ops.errors import Conflict, Fenced, Forbidden, NotFound
from nanny_ops.protocol.agents.dialect import NANNYAGENT
from nanny_ops.protocol.operation import Ack
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.update import UpdateRequest, UpdateResult
from tests.unit.control.sqlite_store import with_store

AGENT = HostAgent("agent-1", team_store.DEFAULT, "pve1")
OLD = HostAgent("agent-2", team_store.DEFAULT, "pve2", dialect=NANNYAGENT)
PERSON = Person("user-1", "op@example.com", "op", False, {team_store.DEFAULT: "operator"})
VIEWER = Person("user-2", "viewer@example.com", "viewer", False, {team_store.DEFAULT: "viewer"})
RELEASE = "nanny-agent-2.0-0123456789abcdef"


class Plane:
    """A store with an agent of each dialect and one release."""

    def __init__(self, database: Database, now: datetime) -> None:
        self.database, self.now = database, now

    def place(self, person: Person = PERSON, agent: HostAgent = AGENT, **asked: Any) -> StoredOrder:
        request = UpdateRequest(agent_id=agent.id, **asked)
        return self.database.write_now(lambda tx: order_service.place(tx, person, "update", request, "", self.now))[0]

    def begin(self, operation: StoredOrder) -> leases.Reply:
        ack = Ack(state="running", claim="c1")
        return self.database.write_now(lambda tx: leases.acknowledge(tx, AGENT, operation.id, ack, self.now))

    def report(self, operation: StoredOrder, **said: Any) -> tuple[StoredOrder, bool]:
        result = UpdateResult(**{"outcome": "ok", "claim": "c1", **said})
        return self.database.write_now(
            lambda tx: order_service.end(tx, AGENT, operation.id, result, self.now, "update")
        )


@pytest.fixture
def plane(tmp_path: Path, now: datetime) -> Iterator[Plane]:
    database = Database(sqlite_url(with_store(tmp_path)))
    database.write_now(lambda tx: team_store.ensure_default(tx, now))
    for who in (AGENT, OLD):
        row = agent_store.Agent(
            who.id, who.team_id, who.hostname, "debian", "debian", "1", "", "6", "linux", [], "active", EPOCH
        )
        database.write_now(lambda tx, row=row, who=who: agent_store.add(tx, replace(row, dialect=who.dialect)))
    release = release_store.Release(RELEASE, team_store.DEFAULT, "2.0", "0" * 64, 5, "user-1", now)
    database.write_now(lambda tx: release_store.add(tx, release, [b"bytes"]))
    yield Plane(database, now)
    database.close()


def test_update_order_names_the_newest_release_and_keeps_the_first_result(plane: Plane) -> None:
    placed = plane.place()
    record = plane.database.read_now(lambda tx: lifecycle.open_for(tx, [AGENT.id])[0])[0]
    assert record.topic == "update_operations"
    assert record.record["release_id"] == RELEASE
    assert record.record["url"] == f"/api/releases/{RELEASE}/archive"
    with pytest.raises(Conflict):
        plane.place()
    plane.begin(placed)
    with pytest.raises(Fenced):
        plane.report(placed, claim="another")
    ended, new = plane.report(placed, outcome="rolled_back", reason="it did not come up", version="1.0")
    assert (new, ended.status, ended.outcome) == (True, "failed", "rolled_back")
    again, new = plane.report(placed)
    assert (new, again.outcome) == (False, "rolled_back")
    assert agent_update.KIND.to_response(again).running_version == "1.0"
    assert plane.place(force=True).request["force"]


def test_update_rejects_viewers_old_agents_and_unknown_ids(plane: Plane) -> None:
    with pytest.raises(Forbidden):
        plane.place(VIEWER)
    with pytest.raises(Conflict):
        plane.place(agent=OLD)
    with pytest.raises(NotFound):
        plane.place(release_id="none")
    with pytest.raises(NotFound):
        plane.place(agent=HostAgent("nobody", team_store.DEFAULT, "x"))


def test_update_can_be_cancelled_only_before_it_starts(plane: Plane) -> None:
    placed = plane.place()
    withdrawn, new = plane.database.write_now(
        lambda tx: order_service.cancel(tx, PERSON, placed.id, plane.now, "update")
    )
    assert (new, withdrawn.status) == (True, "cancelled")
    begun = plane.place()
    plane.begin(begun)
    with pytest.raises(Conflict):
        plane.database.write_now(lambda tx: order_service.cancel(tx, PERSON, begun.id, plane.now, "update"))
