"""The gate reads only what belongs to the team and the cluster that it asks for."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.gate import exclusion as guest_exclusion
from nanny_ops.control.gate import store as gate_store
from nanny_ops.control.orders.store import order_store
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import TEAM, guest
from tests.unit.control.gate.stored_order import order

pytestmark = [pytest.mark.safeguard, pytest.mark.usefixtures("hosts")]


@pytest.fixture
def hosts(database: Database, now: datetime) -> None:
    """Beside the cluster, the team has the host ``far``, and another team has the host ``foreign``."""

    def write(tx: Tx) -> None:
        team_store.add(tx, "other", "other", now)
        first = agent_store.find(tx, "a1")
        agent_store.add(tx, replace(first, id="revoked", hostname="revoked", status="revoked"))
        for key, team_id in (("far", TEAM), ("foreign", "other")):
            agent_store.add(tx, replace(first, id=key, hostname=key, team_id=team_id, cluster_pk=None))
            own = guest(100, key, key, now, id=key, team_id=team_id, scope=key, cluster_pk=None, tags="web")
            inventory_store.add_guests(tx, [own])

    cluster_site.build(database, now)
    database.write_now(write)


def add(database: Database, now: datetime, **orders: tuple[str, dict[str, Any]]) -> None:
    rows = [order(kind, now, id=key, **fields) for key, (kind, fields) in orders.items()]
    database.write_now(lambda tx: [order_store.add(tx, row) for row in rows])


def test_a_scope_has_only_the_present_guests_and_active_hosts_of_the_team(database: Database) -> None:
    def read(tx: Tx, scope: str) -> tuple[list[str], list[int]]:
        agents = sorted(one.agent.id for one in gate_store.hosts(tx, TEAM, scope))
        return agents, sorted(one.vmid for one in gate_store.guests_of(tx, TEAM, scope))

    found = database.read_now(lambda tx: [read(tx, scope) for scope in ("c1", "far", "foreign")])
    assert found == [(["a1", "a2"], [100, 101, 102, 105, 106, 107, 108]), (["far"], [100]), ([], [])]
    assert sorted(database.read_now(lambda tx: gate_store.scopes_with_tag(tx, TEAM, "web"))) == ["c1", "far"]


def test_a_target_is_in_change_only_while_an_order_of_its_team_holds_it(database: Database, now: datetime) -> None:
    held = {"held_until": now + timedelta(minutes=1)}
    add(
        database,
        now,
        namesake=("patch", held | {"agent_id": "far"}),
        node=("reboot", held | {"target": "host", "vmid": None}),
        scan=("patch", held | {"request": {"mode": "dry-run"}}),
        released=("patch", {"held_until": now}),
        foreign=("patch", held | {"agent_id": "foreign", "team_id": "other"}),
    )
    found = database.read_now(lambda tx: gate_store.targets_in_change(tx, TEAM, now))
    assert found == {("far", "lxc:100"): "patch", ("c1", "host:a1"): "reboot"}


def test_only_an_open_maintenance_of_the_team_holds_a_cluster(database: Database, now: datetime) -> None:
    def of(scope: str, **fields: Any) -> dict[str, Any]:
        return {"agent_id": None, "target": "fleet", "result": {"scope": scope, "state": "running"}} | fields

    add(
        database,
        now,
        own=("maintenance", of("c1")),
        ended=("maintenance", of("far", status="completed")),
        rollout=("rollout", of("far")),
        foreign=("maintenance", of("foreign", team_id="other")),
    )
    assert database.read_now(lambda tx: gate_store.maintenance_states(tx, TEAM)) == {"c1": "running"}


def test_an_exclusion_concerns_the_open_patches_of_its_guest_on_any_node(database: Database, now: datetime) -> None:
    add(
        database,
        now,
        here=("patch", {}),
        moved=("patch", {"agent_id": "a2", "status": "pending"}),
        namesake=("patch", {"agent_id": "far"}),
        neighbour=("patch", {"vmid": 101, "target": "lxc:101"}),
        scan=("patch", {"request": {"mode": "dry-run"}}),
        ended=("patch", {"status": "completed"}),
    )
    found = database.read_now(lambda tx: guest_exclusion.open_patches(tx, proxmox_store.known_guest(tx, "c1", 100)))
    assert [one.id for one in found] == ["here", "moved"]
