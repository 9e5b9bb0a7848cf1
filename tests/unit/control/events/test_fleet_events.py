"""What becomes an event, once, and what does not."""

from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from tests.unit.control.fleet.site import Site


@pytest.fixture
def site(database: Database, now: datetime) -> Site:
    site = Site(database, now, ["pve1", "pve2"])
    site.add(101, "pve1", extra={"memory_mb": 512, "rootfs": "local:101/d.raw,size=8G", "lock": "", "template": False})
    site.add(201, "pve2", kind="qemu", extra={"scsi0": "local:201/d.qcow2,size=10G"})
    site.all_say()
    assert site.events() == []
    return site


@pytest.mark.parametrize(
    ("fields", "extra", "told"),
    [
        ({"status": "stopped"}, {}, ["guest.stopped"]),
        ({"status": "paused"}, {}, []),
        ({"node": "pve2"}, {}, ["guest.migrated"]),
        ({}, {"name": "other"}, ["guest.renamed"]),
        ({}, {"memory_mb": 1024}, ["guest.resized"]),
        ({}, {"rootfs": "local:101/d.raw,size=9G"}, ["guest.resized"]),
        ({}, {"memory_mb": None}, []),
        ({}, {"lock": "backup"}, ["guest.locked"]),
        ({}, {"lock": None}, []),
        ({}, {"template": True}, ["guest.template"]),
        ({}, {"description": "new"}, []),
        ({"kind": "qemu"}, {}, ["guest.destroyed", "guest.created"]),
    ],
)
def test_guest_change_emits_its_events_once(
    site: Site, fields: dict[str, Any], extra: dict[str, Any], told: list[str]
) -> None:
    guest = site.guests[101]
    for name, value in fields.items():
        setattr(guest, name, value)
    guest.extra |= extra
    for _ in range(2):
        site.all_say()
    assert sorted(kind for kind, _ in site.events()) == sorted(told)


def test_an_unlocked_guest_says_which_lock_is_gone(site: Site) -> None:
    for lock in ("backup", ""):
        site.guests[101].extra["lock"] = lock
        site.all_say()
    found = site.database.read_now(lambda tx: event_store.after(tx, 0, 10))
    assert [(one.kind, one.payload["record"]["detail"]) for one in found] == [
        ("guest.locked", {"lock": "backup"}),
        ("guest.unlocked", {"lock": "backup"}),
    ]


def test_event_record_identifies_the_guest_and_the_change(site: Site) -> None:
    site.guests[201].extra["scsi0"] = "local:201/d.qcow2,size=20G"
    site.all_say()
    [event] = site.database.read_now(lambda tx: event_store.after(tx, 0, 10))
    record = event.payload["record"]
    expected = {"object": "qemu/201", "name": "g201", "node": "pve2", "cluster_name": "lab", "kind": "guest.resized"}
    assert {key: record[key] for key in expected} == expected
    assert record["detail"] == {"scsi0": {"from": "10G", "to": "20G"}}
    assert (event.topic, event.subject) == (fleet_events.TOPIC, fleet_events.subject(event.team_id))


def test_guest_created_and_destroyed_events_are_emitted(site: Site) -> None:
    site.add(102, "pve1")
    site.all_say()
    site.guests.pop(101)
    site.all_say()
    site.add(101, "pve1")
    site.all_say()
    assert site.events() == [("guest.created", "lxc/102"), ("guest.destroyed", "lxc/101"), ("guest.created", "lxc/101")]


def test_first_report_of_a_cluster_emits_no_created_events(database: Database, now: datetime) -> None:
    """Neither where all is told at once, nor where the list comes first and the guests with their own agents."""
    site = Site(database, now, ["pve1", "pve2"])
    for vmid in range(100, 160):
        site.add(vmid, "pve1" if vmid % 2 else "pve2")
    body = site.report("pve1")
    site.says("pve1", {**body, "lxc": [one for one in body["lxc"] if one["node"] == "pve1"]})
    site.says("pve2")
    assert len(site.stored()) == 60
    site.add(160, "pve2")
    site.all_say()
    assert site.events() == [("guest.created", "lxc/160")]


def test_node_joined_and_left_events_are_emitted(site: Site) -> None:
    site.nodes.append("pve3")
    site.says("pve1")
    site.nodes.remove("pve3")
    site.says("pve1")
    assert site.events() == [("node.joined", "node/pve3"), ("node.left", "node/pve3")]
    assert site.stored_nodes()["pve1"].gone_at is None


def test_an_incomplete_list_of_nodes_loses_none(site: Site) -> None:
    body = site.report("pve1")
    site.says("pve1", {**body, "members": None, "nodes": [], "node_usage": body["node_usage"][:1]})
    assert site.events() == []


def test_every_kind_is_described() -> None:
    assert all(text and "." in kind for kind, text in fleet_events.KINDS.items())


def test_the_end_of_each_kind_of_task_is_a_documented_event():
    assert set(fleet_events.ENDS) <= fleet_events.KINDS.keys()
