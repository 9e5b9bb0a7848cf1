"""Each table says whether its rows go with an agent, and all of a team's rows end with it."""

from nanny_ops.control.accounts.store import team_store as teams
from nanny_ops.control.admin.store import team_content_store as store
from nanny_ops.control.agents.store import agent_store as agents
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.schema import METADATA
from nanny_ops.control.db.tables.core import events, packages
from nanny_ops.control.orders.store import order_store as operations
from nanny_ops.control.orders.store.order_store import Operation

#: By one of these a row is known to be of an agent's machine.
KNOWN_BY = frozenset({"agent_id", "operation_id", "order_id", "scope"})


def test_every_table_goes_with_an_agent_or_stays() -> None:
    owned = {name: table for name, table in METADATA.tables.items() if "team_id" in table.c}
    assert set(owned) >= store.UNMOVED_TABLES
    for name, table in owned.items():
        if name not in store.UNMOVED_TABLES | {"agents", "clusters", "events", "package_exceptions"}:
            assert KNOWN_BY & set(table.c.keys()), f"say in team_content whether '{name}' goes with an agent"


def test_a_team_is_dropped_alone(database: Database) -> None:
    def step(tx: Tx) -> list[str]:
        teams.ensure_default(tx, 0)
        teams.add(tx, "team-1", "one", 0)
        for team_id in (teams.DEFAULT, "team-1"):
            row = {"team_id": team_id, "topic": "t", "subject": "s", "kind": "k", "payload": {}, "at": 0}
            tx.connection.execute(events.insert().values(row))
        store.drop(tx, "team-1")
        return list(tx.connection.execute(events.select()).scalars())

    assert len(database.write_now(step)) == 1
    assert database.read_now(teams.every) == [teams.DEFAULT]


def test_what_a_former_identity_found_out_outlives_its_team(database: Database) -> None:
    """A machine that was enrolled again knows packages by orders of its former agent."""

    def step(tx: Tx) -> list[tuple[str, str]]:
        teams.ensure_default(tx, 0)
        teams.add(tx, "team-1", "one", 0)
        for name in ("former", "heir"):
            agents.add(tx, Agent(name, "team-1", "pve1", "", "", "", "", "", "linux", [], "active", 0))
        order = Operation("patch-1", "team-1", "former", "patch", "completed", "host", {}, "user-1", 0, 0, 0)
        operations.add(tx, order)
        told = {"installed": "1", "candidate": "2", "operation_id": order.id, "seen_at": 0, "team_id": "team-1"}
        tx.connection.execute(packages.insert().values(agent_id="heir", target="host", name="tzdata", **told))
        store.move(tx, ["heir"], None, "team-1", teams.DEFAULT)
        store.drop(tx, "team-1")
        return [(row.name, row.operation_id) for row in tx.connection.execute(packages.select())]

    assert database.write_now(step) == [("tzdata", "patch-1")]
    found = database.read_now(lambda tx: operations.get(tx, "patch-1", "patch", [teams.DEFAULT]))
    assert found is not None
    assert found.agent_id == "heir"
