"""The list of everything, and the storages in it."""

from typing import Any

import pytest

from nanny_ops.lab.pve.state.storage import Storage, Volume
from tests.unit.lab.pve.pretended import AUDITOR, asking
from tests.unit.machine.proxmox.test_live_status import WITHOUT_PVESTATD


def test_storage_knows_its_nodes_and_snapshot_support() -> None:
    assert Storage("btr", "btrfs", nodes=("pve1",)).on("pve1")
    assert not Storage("btr", "btrfs", nodes=("pve1",)).on("pve2")
    assert Storage("btr", "btrfs").snapshots
    assert not Storage("local").snapshots


def test_every_node_shows_its_own_storage() -> None:
    rows = asking().get("/cluster/resources?type=storage")
    assert {row["id"] for row in rows} == {"storage/pve1/local", "storage/pve2/local"}


@pytest.mark.rows("PVE-15")
def test_auditor_gets_an_empty_backup_list_instead_of_an_error() -> None:
    asked = asking()
    lying = Volume("local:backup/vzdump-lxc-101-x.tar.zst", "backup", "tar.zst", 1, 1, vmid=101)
    asked.api.cluster.storages["local"].volumes["pve1"] = [lying]
    path = "/nodes/pve1/storage/local/content?content=backup"
    assert [row["subtype"] for row in asked.get(path)] == ["lxc"]
    assert asked.get(path, AUDITOR) == []


def test_storage_restricted_to_other_nodes_is_listed_as_disabled() -> None:
    asked = asking()
    asked.api.cluster.storages["btr"] = Storage("btr", "btrfs", nodes=("pve1",))
    rows = {row["storage"]: row for row in asked.get("/nodes/pve2/storage")}
    assert rows["btr"]["enabled"] == 0
    assert "used_fraction" not in rows["btr"]
    assert [row["storage"] for row in asked.get("/nodes/pve2/storage?enabled=1")] == ["local"]


def test_without_pvestatd_the_rows_of_a_node_are_those_of_a_genuine_one() -> None:
    def shapes(rows: list[dict[str, Any]]) -> dict[str, set[str]]:
        unknown = [row for row in rows if row.get("status") == "unknown" and row["type"] in ("lxc", "node", "storage")]
        return {row["type"]: set(row) - {"tags", "lock", "pool", "hastate"} for row in unknown}

    asked = asking()
    asked.api.cluster.nodes["pve1"].stopped.add("pvestatd")
    assert shapes(asked.get("/cluster/resources")) == shapes(WITHOUT_PVESTATD)
    assert asked.get("/nodes/pve1/lxc/101/status/current")["status"] != "unknown"
