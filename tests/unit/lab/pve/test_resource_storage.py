"""The list of everything, and the storages in it."""

import pytest

from nanny_ops.lab.pve.state.storage import Storage, Volume
from tests.unit.lab.pve.pretended import AUDITOR, asking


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
