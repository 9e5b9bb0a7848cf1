"""Disks and pools of nodes: a thin pool by its recording, the rest by the schema only."""

from nanny_ops.lab.pve.state.node import Disk, ZfsPool
from nanny_ops.lab.pve.state.storage import Storage
from tests.recorded.thin_pool import STATUS, THIN_POOLS
from tests.unit.lab.pve.pretended import asking

WORN = Disk("/dev/nvme0n1", "nvme", 1 << 40, health="PASSED", wearout=7, used="ZFS", attributes=(("Media Errors", 3),))
OLD = Disk("/dev/sda", "hdd", 1 << 41, health="FAILED", rpm=7200, attributes=(("Reallocated_Sector_Ct", 812),))


def test_disk_endpoints_report_smart_health_and_wearout() -> None:
    asked = asking()
    asked.api.cluster.nodes["pve1"].disks = (WORN, OLD)
    rows = {row["devpath"]: row for row in asked.get("/nodes/pve1/disks/list")}
    assert (rows["/dev/nvme0n1"]["wearout"], rows["/dev/sda"]["wearout"]) == (7, "N/A")
    smart = asked.get("/nodes/pve1/disks/smart?disk=/dev/sda")
    assert (smart["health"], smart["attributes"][0]["raw"]) == ("FAILED", "812")
    assert "Media Errors: 3" in asked.get("/nodes/pve1/disks/smart?disk=/dev/nvme0n1")["text"]
    assert asked.get("/nodes/pve1/disks/smart?disk=/dev/sda&healthonly=1") == {"health": "FAILED"}
    assert asked.refusal("GET", "/nodes/pve1/disks/smart?disk=/dev/sdz")[0] == 500


def test_a_thin_pool_answers_and_refuses_as_recorded() -> None:
    asked = asking("9.2")
    pool = Storage("local-lvm", "lvmthin", content=("rootdir", "images"), usage={"pve1": (3 << 30, 167_503_724)})
    asked.api.cluster.storages[pool.name] = pool
    assert not pool.refuses_thin_volume("pve1")
    pool.metadata["pve1"] = (4 << 20, 3_350_410)
    assert asked.get("/nodes/pve1/disks/lvmthin") == THIN_POOLS
    assert asked.get("/nodes/pve1/storage/local-lvm/status") == STATUS
    assert "thin pool pve/data is too low (79.88% >= 75.00%)" in pool.thin_warning("pve1")


def test_zfs_endpoints_report_pools_and_health() -> None:
    asked = asking()
    asked.api.cluster.nodes["pve1"].zfs = (ZfsPool("tank", health="DEGRADED"),)
    assert [row["health"] for row in asked.get("/nodes/pve1/disks/zfs")] == ["DEGRADED"]
    assert asked.get("/nodes/pve1/disks/zfs/tank")["children"][0]["name"] == "tank"
    assert asked.refusal("GET", "/nodes/pve1/disks/zfs/none")[0] == 500
