"""Each kind of guest has one answer to what keeps it current, and one that is left alone is never up to date."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.assistant import fleet_checks
from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet import left_alone, patch_metrics, patch_status, selection
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.evidence_store import Evidence
from nanny_ops.control.orders import order_service
from nanny_ops.control.scripts import scripts
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status import scheduled_scan
from nanny_ops.errors import NoScriptForTarget
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.views.updates import UpkeepRow
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import PERSON, TEAM, SimulatedFleet

sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
SILENT = {"guest_agent": {"running": False}}
CHECKED_AS_DEBIAN = {"system": {"id": "debian", "version": "12"}}


def says(os_id: str, name: str = "", kernel: str = "6.12.0") -> dict[str, Any]:
    return {"guest_agent": {"running": True, "os_id": os_id, "os": name, "kernel": kernel}}


def kept_by(kind: str, ostype: str, reported: dict[str, Any], checked: dict[str, Any]) -> str:
    found = left_alone.of(Evidence(kind, ostype, reported, checked))
    return found.kept_by if found else ""


@pytest.mark.parametrize(
    ("ostype", "reported", "checked", "expected"),
    [
        *((name, {}, {}, "") for name in ("debian", "devuan", "ubuntu", "centos", "fedora", "opensuse", "alpine")),
        ("archlinux", {}, {}, ""),
        ("", {}, {}, ""),
        *((name, {}, {}, "own_tools") for name in ("gentoo", "nixos", "openeuler", "unmanaged")),
        ("unmanaged", {}, CHECKED_AS_DEBIAN, ""),
        ("nixos", {}, CHECKED_AS_DEBIAN, "own_tools"),
        ("alpine", {}, {"appliance": "openwrt"}, "own_tools"),
        ("debian", {"has_entrypoint": True}, CHECKED_AS_DEBIAN, "new_image"),
        ("unmanaged", {"has_entrypoint": True}, {}, "new_image"),
        ("alpine", {"net0": "name=eth0,host-managed=1,type=veth"}, {}, ""),
        ("alpine", {"net0": "name=eth0,host-managed=1,type=veth", "has_entrypoint": False}, {}, ""),
    ],
)
def test_what_keeps_a_container_current(
    ostype: str, reported: dict[str, Any], checked: dict[str, Any], expected: str
) -> None:
    assert kept_by("lxc", ostype, reported, checked) == expected


@pytest.mark.parametrize(
    ("ostype", "reported", "checked", "expected"),
    [
        ("l26", says("debian"), {}, ""),
        ("win11", says("fedora", "Fedora Linux 42 (Server Edition)"), {}, ""),
        ("l26", says("haos"), CHECKED_AS_DEBIAN, "own_tools"),
        *(("l26", says(name), {}, "own_tools") for name in ("openwrt", "talos", "flatcar", "opensuse-microos", "amzn")),
        ("l26", says("debian", kernel="6.12.15-production+truenas"), CHECKED_AS_DEBIAN, "own_tools"),
        ("l26", says("debian", kernel="5.4.234-amd64-vyos"), {}, "own_tools"),
        ("l26", says("fedora", "Fedora CoreOS 42.20250901.3.0"), {}, "own_tools"),
        ("l26", says("centos"), {"appliance": "rpm-ostree"}, "own_tools"),
        ("other", says("", kernel="14.3-RELEASE-p2"), CHECKED_AS_DEBIAN, "own_tools"),
        ("other", says(""), {}, "own_tools"),
        *((name, {}, {}, "own_tools") for name in ("wxp", "w2k", "w2k8", "wvista", "win7", "win11", "solaris")),
        ("l26", SILENT, {}, "no_guest_agent"),
        ("other", {"agent": "0"}, {}, "no_guest_agent"),
        ("l26", {"agent": ""}, {}, "no_guest_agent"),
        pytest.param("l26", {"agent": "enabled=1"}, {}, "", id="not read yet, or the token may not"),
        pytest.param("l26", SILENT, CHECKED_AS_DEBIAN, "", id="its guest agent has worked before"),
    ],
)
def test_what_keeps_a_virtual_machine_current(
    ostype: str, reported: dict[str, Any], checked: dict[str, Any], expected: str
) -> None:
    assert kept_by("qemu", ostype, reported, checked) == expected


@pytest.fixture
def sim(database: Database, now: datetime) -> SimulatedFleet:
    made = SimulatedFleet(database, now)
    made.add_cluster("c", ["pve1"], {"nas": "canary", "web": "", "wiki": ""})
    return made


def row_of(sim: SimulatedFleet, name: str) -> UpkeepRow:
    wanted = patch_status.TargetFilter()
    rows, _ = sim.database.read_now(lambda tx: patch_status.page(tx, PERSON, wanted, 100, 0, sim.now))
    return next(row for row in rows if row.name == name)


def check(sim: SimulatedFleet, **policy: str) -> None:
    sim.start(policy={"mode": "dry-run", **policy})
    sim.run(600)


def turn_out_an_appliance(sim: SimulatedFleet) -> None:
    sim.machines["nas"].outcome = "unsupported"
    sim.machines["nas"].reported = {"appliance": "truenas", "end": "appliance"}


def test_a_container_from_an_image_is_not_up_to_date_by_an_earlier_check(sim: SimulatedFleet) -> None:
    sim.machines["web"].packages = {}
    check(sim)
    assert row_of(sim, "web").state == "up_to_date"
    sim.report("web", body={"has_entrypoint": True})
    assert row_of(sim, "web").state == "unknown"
    assert row_of(sim, "web").kept_by == "new_image"


def test_the_updates_of_an_earlier_check_go_for_a_container_from_an_image(sim: SimulatedFleet) -> None:
    check(sim)
    sim.report("web", body={"has_entrypoint": True})
    row = row_of(sim, "web")
    sim.database.write_now(lambda tx: left_alone.forget_updates(tx, "c", {row.guest_id or "": row.target}))
    pending = sim.database.read_now(lambda tx: patch_status_store.pending(tx, PERSON.teams))
    assert ("c", row.target) not in pending
    assert ("c", row_of(sim, "wiki").target) in pending


@sqlite
def test_prometheus_does_not_call_an_appliance_unknown(sim: SimulatedFleet) -> None:
    sim.report("web", ostype="gentoo")
    assert b'state="left_alone"' in patch_metrics.exposition([row_of(sim, "web")])
    assert b'state="unknown"' in patch_metrics.exposition([row_of(sim, "wiki")])


@sqlite
def test_a_named_script_patches_a_guest_that_is_otherwise_left_alone(sim: SimulatedFleet) -> None:
    script_id = sim.database.read_now(lambda tx: scripts.for_families(tx, ["debian"])).id
    sim.report("web", ostype="gentoo")
    check(sim, script_id=script_id)
    assert row_of(sim, "web").state == "pending"
    assert row_of(sim, "web").kept_by == ""


@sqlite
def test_a_canary_that_turns_out_an_appliance_is_replaced_and_halts_nothing(sim: SimulatedFleet) -> None:
    check(sim)
    turn_out_an_appliance(sim)
    key = sim.start(rings=[{"canary": True}])
    sim.run()
    targets = sim.targets(key)
    assert sim.get(key).state == "completed"
    assert sim.begun()[0] == "nas"
    assert targets["nas"].verdict.level == "skipped"
    assert targets[sim.begun()[1]].ring == 0
    assert row_of(sim, "nas").kept_by == "own_tools"


@sqlite
def test_only_the_daily_check_asks_an_appliance_again(sim: SimulatedFleet) -> None:
    turn_out_an_appliance(sim)
    sim.start()
    sim.run()
    request = PatchRequest(agent_id="pve1", mode="dry-run", vmid="100")
    with pytest.raises(NoScriptForTarget) as caught:
        sim.database.write_now(lambda tx: order_service.place(tx, PERSON, "patch", request, "", sim.now))
    assert caught.value.details["kept_by"] == "own_tools"
    daily = replace(PERSON, id=scheduled_scan.SCAN_AUTHOR)
    sim.database.write_now(lambda tx: order_service.place(tx, daily, "patch", request, "", sim.now))
    sim.run(600)
    assert row_of(sim, "nas").kept_by == ""


@sqlite
def test_a_new_guest_with_the_vmid_of_an_appliance_is_none(sim: SimulatedFleet) -> None:
    turn_out_an_appliance(sim)
    sim.start()
    sim.run()
    sim.database.write_now(lambda tx: fleet_installed.forget(tx, "c", "lxc:100"))
    assert row_of(sim, "nas").kept_by == ""


@sqlite
def test_a_selection_by_updates_names_what_keeps_a_guest_current(sim: SimulatedFleet) -> None:
    sim.report("nas", ostype="unmanaged")
    check(sim)
    chosen = sim.database.read_now(
        lambda tx: selection.choose(tx, TEAM, Select(updates="any"), Select(), start_stopped=False)
    )
    assert [item.kept_by for item in chosen.skipped] == ["own_tools"]


@sqlite
def test_neither_an_appliance_nor_an_excluded_guest_is_in_no_schedule(database: Database, now: datetime) -> None:
    fleet = PackagedFleet(database, now, {"router": [], "lab": [], "web": []}, lab="manual")
    fleet.report("router", ostype="unmanaged")

    def unscheduled() -> list[str]:
        found = database.read_now(lambda tx: list(fleet_checks.run(FleetView(tx, PERSON, Settings(), now), TEAM)))
        return [item.name for item in found if item.kind == "no_schedule" and item.detail]

    assert unscheduled() == ["lab (101)", "web (102)"]
    fleet.schedule(exclude={"tags": ["manual"]})
    assert unscheduled() == []


@sqlite
def test_a_restricted_guest_agent_is_a_finding_until_a_dry_run_passes(sim: SimulatedFleet, now: datetime) -> None:
    def findings() -> list[str]:
        found = sim.database.read_now(lambda tx: list(fleet_checks.run(FleetView(tx, PERSON, Settings(), now), TEAM)))
        return [item.name for item in found if item.kind == "restricted_agent" and item.detail]

    sim.report("nas", kind="qemu", body=says("rocky"))
    nas = sim.machines["nas"]
    nas.outcome, nas.reported = "no_guest_agent", {"end": "agent_restricted"}
    for _ in range(2):
        key = sim.start()
        sim.run(1200)
        assert sim.get(key).state == "completed"
    assert sim.begun().count("nas") == 1
    assert row_of(sim, "nas").kept_by == "restricted_agent"
    assert findings() == ["nas (100)"]
    check(sim)
    assert row_of(sim, "nas").kept_by == ""
    assert findings() == []


def test_a_guest_that_cron_patches_lacks_no_schedule_until_that_ceases(database: Database, now: datetime) -> None:
    fleet = PackagedFleet(database, now, {"lab": [], "web": []})
    for name, mode in (("web", "apply"), ("lab", "dry-run")):
        fleet.start(careful=True, all=False, select={"names": [name]}, policy={"mode": mode}, recheck_minutes=0)
        fleet.run(120)

    def unscheduled(days: int) -> list[str]:
        placed_at = now - timedelta(days=days)
        database.write_now(lambda tx: tx.connection.execute(operations.update().values(created_at=placed_at)))
        found = database.read_now(lambda tx: list(fleet_checks.run(FleetView(tx, PERSON, Settings(), now), TEAM)))
        return [item.name for item in found if item.kind == "no_schedule" and item.detail]

    assert [unscheduled(31), unscheduled(36)] == [["lab (100)"], ["lab (100)", "web (101)"]]
