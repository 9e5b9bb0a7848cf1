"""Guests that /cluster/resources does not list as running are looked up on their node."""

import json
from pathlib import Path
from typing import Any

from nanny_ops.machine.proxmox.sections import DAY
from tests.fakes.proxmox import Recorded, order
from tests.unit.machine.proxmox.test_reader import Clock, body, reader_of

#: The rows of a genuine cluster while pvestatd was stopped on one node.
WITHOUT_PVESTATD = json.loads((Path(__file__).parents[3] / "recorded" / "pve-9.2-without-pvestatd.json").read_text())


def without_status(vmid: int) -> Recorded:
    """Return an API that lists one container as it would without pvestatd."""
    api = Recorded()
    recorded = next(row for row in WITHOUT_PVESTATD if row["type"] == "lxc")
    rows: list[dict[str, Any]] = [row for row in api.answers["cluster/resources"] if row.get("vmid") != vmid]
    api.answers["cluster/resources"] = [*rows, recorded | {"node": "pve1", "vmid": vmid, "id": f"lxc/{vmid}"}]
    return api


def test_without_pvestatd_the_node_tells_the_status() -> None:
    api = without_status(101)
    api.answers["nodes/pve1/lxc"] = [{"vmid": 101, "status": "running", "name": "web", "uptime": 40, "cpus": 2}]
    assert body(reader_of(api).read(order()).values, "lxc", 101)["status"] == "running"


def test_if_the_node_does_not_tell_either_the_status_stays_unknown() -> None:
    guest = body(reader_of(without_status(101)).read(order()).values, "lxc", 101)
    assert guest["status"] == "unknown"
    assert guest["template"] is None


def test_a_guest_that_has_just_started_is_running_before_pvestatd_says_so() -> None:
    api = Recorded()
    api.answers["nodes/pve1/lxc"] = [{"vmid": "103", "status": "running"}]
    assert body(reader_of(api).read(order()).values, "lxc", 103)["status"] == "running"


def test_an_urgent_reading_leaves_slow_data_to_the_next_one() -> None:
    api = Recorded()
    clock = Clock()
    reader = reader_of(api, clock)
    reader.read(order())
    api.take_asked()
    clock.at += DAY
    reader.read(order(is_urgent=True))
    urgent = api.take_asked()
    assert "nodes/pve1/disks/list" not in urgent
    assert "cluster/ha/status/current" in urgent
    reader.read(order())
    assert "nodes/pve1/disks/list" in api.take_asked()


def test_without_pvestatd_the_node_tells_which_storages_are_active() -> None:
    api = Recorded()
    others = [row for row in api.answers["cluster/resources"] if row["type"] != "storage"]
    recorded = [row for row in WITHOUT_PVESTATD if row["type"] == "storage" and row["status"] == "unknown"]
    api.answers["cluster/resources"] = [*others, *(row | {"node": "pve1"} for row in recorded)]
    api.answers["nodes/pve1/storage"] = [
        {"storage": "local", "active": 1, "used": 5, "total": 9},
        {"storage": "local-btrfs", "active": 0, "used": 0, "total": 0},
    ]
    found = {row["storage"]: (row["status"], row["total"]) for row in reader_of(api).read(order()).values["storages"]}
    assert found == {"local": ("available", 9), "local-btrfs": ("unknown", None)}
