"""The storage that the control plane chooses for a backup."""

from dataclasses import replace
from datetime import datetime
from types import SimpleNamespace
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.fleet.store import storage_store
from nanny_ops.control.fleet.store.storage_store import Storage
from nanny_ops.control.snapshots import backup_storage, forecast_protection
from nanny_ops.control.snapshots.backup_storage import choose
from nanny_ops.protocol.agents.policy import JobToken
from nanny_ops.protocol.text.clock import EPOCH
from tests.unit.control.cluster_site import TEAM, guest

GIB = 1024**3
DISK = {"rootfs": "zfs:subvol-100-disk-0,size=20G"}


def storage(name: str, used: int, now: Any = 0, **more: Any) -> Storage:
    usual = Storage(name, TEAM, "c1", "c1", "pve1", name, "dir", "available", False, "iso,backup", 0, 0, "a1", now, now)
    return replace(usual, **{"used": used * GIB, "total": 100 * GIB} | more)


@pytest.mark.parametrize(
    ("config", "storages", "chosen"),
    [
        (DISK, [storage("local", 50), storage("nas", 10)], "nas"),
        (DISK, [storage("pbs", 50, kind="pbs"), storage("nas", 10)], "pbs"),
        (DISK | {"backup": {"last_volume": "local:backup/x"}}, [storage("local", 50), storage("nas", 10)], "local"),
        (DISK, [storage("local", 61)], ""),
        (DISK | {"backup": {"last_size": GIB}}, [storage("local", 61)], "local"),
        (DISK, [storage("a", 0, content="images"), storage("b", 0, status="unknown"), storage("c", 0, total=None)], ""),
    ],
)
def test_choose_picks_the_best_backup_storage(config: dict[str, Any], storages: list[Storage], chosen: str) -> None:
    assert choose(config, {item.name: item for item in storages}, None) == chosen


def test_choose_prefers_a_storage_that_the_token_can_write_to() -> None:
    token = JobToken(state="known", privileges={"/storage/local": ["Datastore.AllocateSpace"]})
    assert choose(DISK, {"local": storage("local", 50), "nas": storage("nas", 10)}, token) == "local"


def test_the_agent_gets_the_name_of_a_storage(fleet: TestClient, now: datetime) -> None:
    order = {"agent_id": "a1", "vmid": 100, "mode": "apply", "protect": "prefer-snapshot", "backup_storage": "@auto"}
    assert fleet.post("/api/patches", json=order).json()["backup_storage"] == ""
    fleet.app.state.control.database.write_now(lambda tx: storage_store.put(tx, [storage("nas", 10, now)], []))
    assert fleet.post("/api/patches", json=order).json()["backup_storage"] == "nas"


def test_without_pvestatd_a_guest_still_gets_a_backup_and_the_forecast_names_the_cause() -> None:
    silent = {name: storage(name, 0, status="unknown", total=None) for name in ("local", "archive")}
    assert choose(DISK, silent, None) == "archive"
    [remark] = forecast_protection.of_disks(
        {"scsi0": "local:100/a.qcow2", "scsi1": "archive:100/b.qcow2"}, silent, bind_snapshots=False
    ).remarks
    assert "pvestatd" in remark


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("nodes", "served", "chosen"),
    [
        pytest.param([], [], "local", id="no node"),
        pytest.param([(None, None)], [], "local", id="server unread"),
        pytest.param([(None, None), (["other", "nas"], None)], [], "nas", id="read by a second node"),
        pytest.param([(["nas"], EPOCH)], [], "local", id="read by a node that is gone"),
        pytest.param([(["nas"], None)], ["other", "nas"], "local", id="served by the guest"),
    ],
)
def test_no_backup_goes_to_a_storage_that_the_guest_may_serve_itself(
    monkeypatch: pytest.MonkeyPatch, nodes: list[tuple], served: list[str], chosen: str
) -> None:
    rows = {("pve1", one.name): one for one in (storage("local", 50), storage("nas", 10, kind="nfs"))}
    rows["pve2", "far"] = storage("far", 0)
    reports = {
        index: SimpleNamespace(body={"remote_storages": names and [{"name": one} for one in names]}, gone_at=gone_at)
        for index, (names, gone_at) in enumerate(nodes)
    }
    monkeypatch.setattr(storage_store, "of_scope", lambda *_: rows)
    monkeypatch.setattr(backup_storage.inventory_store, "nodes_of", lambda *_: reports)
    monkeypatch.setattr(backup_storage.storage_server, "served_by", lambda *_: SimpleNamespace(storages=served))
    monkeypatch.setattr(backup_storage.policies, "get_policy", lambda *_: None)
    tx, web = SimpleNamespace(found=lambda _key, read: read()), guest(100, "web1", "pve1", 0, body=DISK)
    assert [backup_storage.of_guest(tx, None, web, wanted) for wanted in ("nas", "@auto", "")] == [chosen, chosen, ""]
