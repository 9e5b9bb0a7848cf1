"""Stored batches become rollouts that have ended, and their open tasks go on."""

from datetime import datetime

import pytest
from alembic import command
from sqlalchemy import MetaData

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.orders import leases, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.protocol.operation import Ack
from nanny_ops.protocol.patch import PatchRequest
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import PERSON, TEAM

BEFORE = "0067"
SKIPPED = {"target": "lxc:102", "name": "db1", "node": "pve1", "why": "stopped", "reason": "The guest is stopped."}
REQUEST = {"order": {"mode": "apply", "exclude": ["vim"]}, "select": {"tags": ["web"]}, "exclude": {}, "warnings": []}


def upgrade_with(database: Database, tasks: list[str], events: list[str], cancelled_at: int | None = None) -> None:
    """Store a batch of these tasks, an empty batch and a notification target in the earlier schema, and upgrade."""
    with database.engine.begin() as connection:
        config, tables = schema._config(), MetaData()
        config.attributes["connection"] = connection
        command.downgrade(config, BEFORE)
        tables.reflect(connection, only=["patch_batches", "operations", "notification_targets"])
        batches, operations = tables.tables["patch_batches"], tables.tables["operations"]
        common = {"team_id": TEAM, "request": REQUEST, "skipped": [SKIPPED], "created_by": PERSON.id, "created_at": 5}
        connection.execute(batches.insert().values(id="batch-1", placed=3, cancelled_at=cancelled_at, **common))
        connection.execute(batches.insert().values(id="batch-0", placed=0, **common))
        connection.execute(operations.update().where(operations.c.id.in_(tasks)).values(batch_id="batch-1"))
        target = dict.fromkeys(("name", "type", "address", "sealed", "claim", "last_error"), "x")
        target |= dict.fromkeys(("created_at", "last_seq", "not_before"), 0)
        target |= {"id": "hook", "team_id": TEAM, "rules": ["all"], "events": events, "enabled": True}
        connection.execute(tables.tables["notification_targets"].insert().values(target))
    schema.upgrade(database)


def place(database: Database, now: datetime, agent_id: str, vmid: str, **ended: object) -> str:
    request = PatchRequest(agent_id=agent_id, vmid=vmid, mode="apply")
    key = database.write_now(lambda tx: order_service.place(tx, PERSON, "patch", request, "", now))[0].id
    if ended:
        database.write_now(lambda tx: order_store.change(tx, key, finished_at=now, **ended))
    return key


@pytest.mark.parametrize(("cancelled_at", "end"), [(None, ("completed", "partial")), (9, ("aborted", "cancelled"))])
def test_a_batch_becomes_an_ended_rollout_and_its_open_task_begins(
    database: Database, now: datetime, cancelled_at: int | None, end: tuple[str, str]
) -> None:
    cluster_site.build(database, now)
    good = place(database, now, "a2", "101", status="completed", outcome="ok")
    bad = place(database, now, "a2", "", status="failed", outcome="script_failed", reason="Exit code 1.")
    waiting = place(database, now, "a1", "100")
    upgrade_with(database, [good, bad, waiting], [], cancelled_at)

    rollout = database.read_now(lambda tx: rollout_view.get(tx, PERSON, "batch-1"))
    assert (rollout.state, rollout.outcome) == end
    assert (rollout.request.policy.exclude, rollout.request.select.tags) == (["vim"], ["web"])
    targets, _ = database.read_now(lambda tx: rollout_view.targets(tx, PERSON, "batch-1", 9, 0, records=True))
    assert {target.target: (target.state, target.orders.get("patch")) for target in targets} == {
        "lxc:101": ("succeeded", good),
        "host": ("failed", bad),
        "lxc:100": ("skipped", None),
    }
    for key in ("batch-0", "batch-1"):
        plan = database.read_now(lambda tx, key=key: rollout_view.plan(tx, PERSON, key, now))
        assert [one.name for one in plan.skipped] == ["db1"]
    tasks = database.read_now(lambda tx: order_store.get_many(tx, [good, bad, waiting]))
    assert [tasks[key].parent_id for key in (good, bad, waiting)] == ["batch-1", "batch-1", None]
    agent, ack = HostAgent("a1", TEAM, "pve1"), Ack(state="running", claim="c")
    database.write_now(lambda tx: leases.acknowledge(tx, agent, waiting, ack, now))
    assert database.read_now(lambda tx: order_store.find(tx, waiting)).status == "running"


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (["batch.*"], ["rollout.created", "rollout.aborting"]),
        (["patch.ended", "batch.placed", "rollout.created"], ["patch.ended", "rollout.created"]),
        (["*", "backup.*"], ["*", "backup.*"]),
    ],
)
def test_a_subscription_to_batches_gets_the_events_of_rollouts(
    database: Database, now: datetime, before: list[str], after: list[str]
) -> None:
    cluster_site.build(database, now)
    upgrade_with(database, [], before)
    assert database.read_now(lambda tx: notification_store.get(tx, "hook")).events == after
