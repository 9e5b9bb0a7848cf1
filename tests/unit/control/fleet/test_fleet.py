"""What people see of a thing says who told it, when, and whether the teller is still there."""

from collections.abc import Callable
from dataclasses import fields
from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet import fleet
from nanny_ops.control.fleet.exposition import exposition
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.fleet.store.storage_store import StorageFilter
from nanny_ops.control.fleet.store.task_store import TaskFilter
from nanny_ops.errors import NotFound
from nanny_ops.protocol.agents.enrollment import OFFLINE_AFTER
from nanny_ops.protocol.views import fleet as wire
from tests.unit.control.fleet.site import Site

WHO = Person("user-1", "a@example.com", "a", False, {team_store.DEFAULT: "viewer"})


@pytest.fixture
def told(database: Database, now: datetime) -> Database:
    at = now
    row = agent_store.Agent(
        "agent-1", team_store.DEFAULT, "pve1", "debian", "debian", "1", "192.0.2.1", "6.8", "linux", [], "active", at,
        last_seen=at,
    )  # fmt: skip
    node = proxmox_store.Node(
        "node-1", team_store.DEFAULT, "agent-1", None, "pve1", "", 1, "8", {"x": [1]}, "agent-1", at, at
    )
    database.write_now(lambda tx: (agent_store.add(tx, row), proxmox_store.put(tx, node, known=False)))
    return database


@pytest.mark.parametrize(("silence", "stale"), [(0, False), (OFFLINE_AFTER, False), (OFFLINE_AFTER + 1, True)])
def test_node_is_stale_when_its_agent_is_offline(told: Database, now: datetime, silence: int, stale: bool) -> None:
    later = now + timedelta(seconds=silence)
    seen = told.read_now(lambda tx: fleet.nodes(tx, WHO, 50, 0, "", "", later)).items[0]
    assert (seen["stale"], seen["freshness_seconds"]) == (stale, silence)
    assert (seen["agent_id"], seen["agent_hostname"]) == ("agent-1", "pve1")


def test_node_is_stale_when_its_agent_is_revoked(told: Database, now: datetime) -> None:
    told.write_now(lambda tx: agent_store.change(tx, "agent-1", status="revoked"))
    assert told.read_now(lambda tx: fleet.node(tx, WHO, "node-1", now))["stale"] is True


def test_node_detail_includes_the_raw_report(told: Database, now: datetime) -> None:
    assert told.read_now(lambda tx: fleet.node(tx, WHO, "node-1", now))["reported"] == {"x": [1]}
    with pytest.raises(NotFound, match="node-2"):
        told.read_now(lambda tx: fleet.node(tx, WHO, "node-2", now))


def test_records_name_every_field_that_is_shown(database: Database, now: datetime) -> None:
    """A field that its record does not name would be missing from the answer."""
    site = Site(database, now, nodes=("pve1",))
    site.add(101, "pve1")
    storage = {"storage": "tank", "node": "pve1", "type": "zfspool", "status": "available"}
    task = {
        "upid": "UPID:pve1:1",
        "node": "pve1",
        "kind": "vzdump",
        "id": "101",
        "start": int(now.timestamp()),
        "status": "failed",
    }
    site.says("pve1", site.report("pve1", storages=[storage], tasks=[task]))

    def first(tx: Tx, look: Callable[..., fleet.Page], *filters: object) -> str:
        return str(look(tx, WHO, 50, 0, *filters, now).items[0]["id"])

    shown: dict[type, dict[str, Any]] = {
        wire.ClusterDetail: database.read_now(lambda tx: fleet.cluster(tx, WHO, first(tx, fleet.clusters, ""), now)),
        wire.NodeDetail: database.read_now(lambda tx: fleet.node(tx, WHO, first(tx, fleet.nodes, "", ""), now)),
        wire.GuestDetail: database.read_now(lambda tx: fleet.guest(tx, WHO, site.stored()[101].id, now)),
        wire.StorageDetail: database.read_now(
            lambda tx: fleet.storage(tx, WHO, first(tx, fleet.storages, StorageFilter()), now)
        ),
        wire.TaskDetail: database.read_now(lambda tx: fleet.task(tx, WHO, first(tx, fleet.tasks, TaskFilter()), now)),
    }
    shown[wire.GuestDetail] |= dict.fromkeys(["condition", "story", "patch_times"])  # the route adds these
    for record, values in shown.items():
        assert {one.name for one in fields(record)} == values.keys(), record.__name__


@pytest.mark.rows("F17", "PVE-15")
def test_token_problems_attach_to_the_cluster_and_node_problems_to_its_guests(
    database: Database, now: datetime
) -> None:
    site = Site(database, now, nodes=("pve1",))
    site.add(101, "pve1")
    bad = [("rights", "", "forbidden"), ("guests", "", "forbidden"), ("guest.backup", "pve1", "failed")]
    lines = [{"section": section, "object": thing, "state": state} for section, thing, state in bad]
    good = [{"section": section, "object": "", "state": "ok"} for section in ("guest.backup", "guest.agent")]
    site.says("pve1", site.report("pve1", facts=[*lines, *good]))

    def known(shown: dict[str, object]) -> dict[str, str]:
        return {one["section"]: one["state"] for one in shown["known"]}  # type: ignore[attr-defined]

    guest = site.stored()[101]
    told = database.read_now(lambda tx: fleet.cluster(tx, WHO, str(guest.cluster_pk), site.now))
    assert known(told) == {"rights": "forbidden", "guests": "forbidden"}
    of_guest = known(database.read_now(lambda tx: fleet.guest(tx, WHO, guest.id, site.now)))
    assert of_guest == {"rights": "forbidden", "guests": "forbidden", "guest.backup": "failed"}, "and no guest agent"
    listed = database.read_now(
        lambda tx: fleet.guests(tx, WHO, 50, 0, proxmox_store.GuestFilter(fact="forbidden"), site.now)
    )
    assert listed.items[0]["trouble"] == {"forbidden": 2, "failed": 1}
    stale = proxmox_store.GuestFilter(fact="stale")
    assert database.read_now(lambda tx: fleet.guests(tx, WHO, 50, 0, stale, site.now)).total == 0


def test_unknown_node_or_cluster_filter_lists_the_known_ones(told: Database, now: datetime) -> None:
    def guests(**wanted: str) -> int:
        return told.read_now(lambda tx: fleet.guests(tx, WHO, 50, 0, proxmox_store.GuestFilter(**wanted), now)).total

    with pytest.raises(NotFound, match=r"no node 'nope'. There are: pve1\."):
        guests(node="nope")
    with pytest.raises(NotFound, match=r"no cluster 'nope'. There are: none\."):
        guests(cluster="nope")
    with pytest.raises(NotFound, match="nope"):
        told.read_now(lambda tx: fleet.list_for_export(tx, WHO, "nope", now))
    assert guests(node="pve1") == 0


def test_the_export_has_the_report_and_the_usage_of_each_guest(database: Database, now: datetime) -> None:
    site = Site(database, now, nodes=("pve1",))
    site.add(102, "pve1", extra={"template": 1})
    site.add(101, "pve1", extra={"onboot": 1, "tags": "b;a"})
    site.says("pve1")
    text = database.read_now(lambda tx: exposition(fleet.list_for_export(tx, WHO, "lab", site.now))).decode()
    labels = 'id="lxc/101",cluster="lab"'
    assert f'pve_guest_info{{{labels},node="pve1",name="g101",type="lxc",template="0",tags="a;b"}} 1' in text
    assert 'name="g102",type="lxc",template="1"' in text
    assert f'pve_onboot_status{{{labels},node="pve1",type="lxc"}} 1' in text
    assert f"pve_memory_usage_bytes{{{labels}}} 201" in text
