"""A guest that serves a storage is recognized, and its patch spares what other guests have on it."""

from dataclasses import asdict, replace
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import node_storage, storage_server
from nanny_ops.control.fleet.store import storage_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.gate.rules import Rule
from nanny_ops.control.orders import order_kind
from nanny_ops.control.patching.kind import KIND
from nanny_ops.control.release_upgrades import upgrade
from nanny_ops.control.rollouts import target as rollout_target
from nanny_ops.errors import Conflict
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.patch_order import ANY_STORAGE
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.pve.node import RemoteStorage
from nanny_ops.protocol.release_upgrade import ReleaseUpgradeRequest
from tests.fakes.simulated_fleet import PERSON, TEAM, SimulatedFleet
from tests.unit.control.rollouts.test_name_server import plan
from tests.unit.control.rollouts.test_verification import BROKEN, HEALTHY, TERMS

pytestmark = pytest.mark.safeguard
ADDRESS = "192.0.2.9"
LOCAL = {"rootfs": "local:disk"}
PBS = RemoteStorage(name="pbs", server="backup.example", addresses=[ADDRESS], takes_backups=True)
NFS = RemoteStorage(name="nfs", server=ADDRESS, addresses=[ADDRESS], takes_disks=True)
OUTSIDE = RemoteStorage(name="nas", server="db.example", addresses=["192.0.2.90"], takes_backups=True, takes_disks=True)
DB = {"select": {"names": ["db"]}}


def serve(sim: SimulatedFleet, *storages: RemoteStorage, **body: Any) -> None:
    """Give db the address, wiki a disk on ``nfs``, and mail one on an outside NAS."""
    bodies = {"db": LOCAL | {"addresses": [ADDRESS]} | body, "wiki": {"rootfs": "nfs:1"}, "mail": {"rootfs": "nas:1"}}
    for machine in sim.by_vmid.values():
        sim.report(machine.name, body=bodies.get(machine.name, LOCAL))
    sim.report("pve2", body={"remote_storages": [asdict(storage) for storage in (OUTSIDE, *storages)]})


def served(sim: SimulatedFleet, name: str = "db") -> tuple[list[str], list[str]]:
    machine = sim.machines[name]
    found = sim.database.read_now(lambda tx: storage_server.served_by(tx, machine.cluster, machine.vmid))
    return found.storages, [guest.name for guest in (*found.running, *found.unread)]


@pytest.mark.parametrize(
    ("storages", "expected"),
    [
        ([PBS, NFS], (["nfs", "pbs"], ["wiki"])),
        ([PBS], (["pbs"], [])),
        ([], ([], [])),
        ([replace(NFS, name="iso", takes_disks=False), replace(NFS, name="empty")], ([], [])),
        ([replace(PBS, server="DB.example", addresses=None)], (["pbs"], [])),
        ([replace(PBS, addresses=None)], ([], [])),
        ([replace(OUTSIDE, addresses=None)], ([], [])),
    ],
)
def test_which_storages_a_guest_serves(sim: SimulatedFleet, storages: list[RemoteStorage], expected: tuple) -> None:
    serve(sim, *storages)
    assert served(sim) == expected
    assert served(sim, "mail") == served(sim, "pve1") == ([], [])


@pytest.mark.parametrize(
    ("wiki", "expected"),
    [
        ({"status": "stopped"}, (["nfs"], [])),
        ({"status": "unknown"}, (["nfs"], ["wiki"])),
        ({"body": {}}, (["nfs"], ["wiki"])),
        ({"body": LOCAL | {"mp0": "/mnt/pve/nfs/media,mp=/media"}}, (["nfs"], ["wiki"])),
        ({"body": {"sockets": 1, "ide2": "nfs:iso/a.iso,media=cdrom", "unused0": "nfs:1"}}, ([], [])),
    ],
)
def test_which_guests_have_disks_on_it(sim: SimulatedFleet, wiki: dict, expected: tuple) -> None:
    serve(sim, NFS)
    sim.report("wiki", **wiki)
    assert served(sim) == expected


def test_a_guest_without_a_known_address_is_recognized_by_its_name(sim: SimulatedFleet) -> None:
    serve(sim, PBS, addresses=None)
    assert served(sim) == (["nas"], ["mail"])


def test_the_same_address_in_another_cluster_or_in_a_stopped_copy_serves_nothing(sim: SimulatedFleet) -> None:
    sim.add_cluster("far", ["far1"], {"twin": ""})
    serve(sim, PBS)
    sim.report("twin", body={"addresses": [ADDRESS]})
    sim.report("mail", body={"net0": f"ip={ADDRESS}/24"}, status="stopped")
    assert served(sim, "twin") == served(sim, "mail") == ([], [])
    sim.report("db", status="stopped")
    assert served(sim) == (["pbs"], [])


@pytest.mark.parametrize(("status", "is_rebooted"), [("running", False), ("stopped", True)])
def test_it_is_not_rebooted_under_running_disks(sim: SimulatedFleet, status: str, is_rebooted: bool) -> None:
    serve(sim, NFS, PBS)
    sim.report("wiki", status=status)
    planned = plan(sim, **DB, reboot="always")
    key = sim.start(select={"names": ["db", "mail"]}, reboot="always")
    sim.run()
    assert sorted(sim.begun("reboot")) == (["db", "mail"] if is_rebooted else ["mail"])
    for text in (" ".join(plan_words.brief(planned)), " ".join(planned.warnings()), sim.targets(key)["db"].reason):
        assert ("The guest serves the disks of running guests: wiki." in text) != is_rebooted


def test_its_reboot_is_left_if_a_backup_has_begun_during_the_patch(sim: SimulatedFleet) -> None:
    serve(sim, PBS)
    sim.machines["db"].reported = HEALTHY | {"incoming_backup": "A backup is writing."}
    key = sim.start(**DB, reboot="always")
    sim.run()
    assert sim.targets(key)["db"].reason == "Patched, but not rebooted. A backup is writing."
    assert not sim.targets(key)["db"].verdict.reason("not_watched")


@pytest.mark.parametrize(("storages", "rebooted"), [([PBS], []), ([], ["db"])])
def test_a_late_reboot_does_not_rely_on_what_the_patch_saw(sim: SimulatedFleet, storages: list, rebooted: list) -> None:
    serve(sim, *storages)
    sim.start(**DB, reboot="always")
    sim.run(30)
    sim.report("db", lock="backup")
    sim.run((rollout_target.NO_BACKUP_FOR + timedelta(minutes=2)).total_seconds())
    sim.report("db", lock=None)
    sim.run()
    assert (sim.begun(), sim.begun("reboot")) == (["db"], rebooted)


@pytest.mark.parametrize(("refusals", "is_left"), [(1, False), (20, True)])
def test_its_reboot_waits_only_for_a_short_backup(sim: SimulatedFleet, refusals: int, is_left: bool) -> None:
    serve(sim, PBS)
    sim.machines["db"].prevented = {"reboot": [("blocked", "locked")] * refusals}
    key = sim.start(**DB, reboot="always")
    sim.run()
    first = next(job.order for job in sim.jobs if job.order.kind == "reboot")
    assert order_kind.find("reboot").to_record(first).served_storages == ["pbs"]
    assert sim.targets(key)["db"].reason.startswith("Patched, but not rebooted.") is is_left
    assert (sim.targets(key)["db"].state == "succeeded") is not is_left


def test_a_rollout_outwaits_a_backup_that_the_job_has_met(sim: SimulatedFleet) -> None:
    serve(sim, PBS)
    sim.machines["db"].prevented = {"apply": [("blocked", "locked")] * 8}
    key = sim.start(**DB)
    sim.run()
    assert sim.targets(key)["db"].state == "succeeded"


@pytest.mark.parametrize(("storages", "rolled_back"), [([PBS], []), ([], ["db"])])
def test_it_is_not_rolled_back_after_its_reboot(sim: SimulatedFleet, storages: list, rolled_back: list) -> None:
    serve(sim, *storages)
    db = sim.machines["db"]
    db.protection = Protection(kind="snapshot", name="nanny-1", ours=True, kept=True)
    db.reported, db.probed = HEALTHY, BROKEN
    key = sim.start(**TERMS)
    sim.run()
    assert bool(sim.targets(key)["db"].verdict.reason("serves_storage")) == bool(storages)
    assert (sim.begun("reboot"), sim.begun("rollback")) == (["db"], rolled_back)


@pytest.mark.parametrize("wanted", [ANY_STORAGE, "pbs"])
@pytest.mark.parametrize("other", ["nas", ""])
def test_it_is_never_backed_up_into_itself(sim: SimulatedFleet, wanted: str, other: str) -> None:
    serve(sim, PBS, backup={"last_volume": "pbs:backup/1", "last_at": sim.now.timestamp()})
    scope, usage = sim.machines["db"].cluster, ("available", True, "backup", 0, 2**40)
    rows = [
        storage_store.Storage(node + name, TEAM, scope, scope, node, name, name, *usage, node, sim.now, sim.now)
        for node in {machine.node for machine in sim.by_vmid.values()}
        for name in filter(None, ("pbs", other))
    ]
    sim.database.write_now(lambda tx: storage_store.put(tx, rows, []))
    policy = {"mode": "apply", "protect": "require-backup", "backup_storage": wanted}
    assert plan(sim, **DB, policy=policy).rings[0].targets[0].protection == ("backup" if other else "none")
    sim.start(select={"names": ["db", "mail"]}, policy=policy)
    sim.run()
    chosen = {job.machine.name: KIND.to_record(job.order).backup_storage for job in sim.jobs}
    assert chosen == {"db": other, "mail": "pbs"}


def test_the_task_names_the_storages_that_its_guest_serves(sim: SimulatedFleet) -> None:
    serve(sim, PBS)
    sim.start(**DB)
    sim.run()
    sent = KIND.to_record(sim.jobs[0].order)
    assert (sent.served_storages, sent.rollback, sent.backup_max_age_hours) == (["pbs"], "auto", 24)


def test_it_is_no_canary_and_an_unresolved_name_is_told(sim: SimulatedFleet) -> None:
    serve(sim, NFS, replace(PBS, addresses=None))
    (canary,) = plan(sim, select={"names": ["db", "mail"]}, rings=[{"canary": True}]).rings[0].targets
    assert canary.name == "mail"
    assert "No node could resolve backup.example" in canary.warning


def test_a_release_upgrade_needs_the_guests_on_it_stopped(sim: SimulatedFleet) -> None:
    serve(sim, NFS)
    db = sim.machines["db"]
    request = ReleaseUpgradeRequest(agent_id=db.node, vmid=db.vmid, rollback="never")
    with pytest.raises(Conflict, match="running guests: wiki"):
        sim.database.write_now(lambda tx: upgrade.place(tx, PERSON, request, "", sim.now))
    sim.report("wiki", status="stopped")
    with pytest.raises(Conflict, match="--rollback never"):
        upgrade._spare_storages(storage_server.Served(["nfs"]), replace(request, rollback="auto"))
    upgrade._spare_storages(storage_server.Served(), replace(request, rollback="auto"))
    assert sim.database.write_now(lambda tx: upgrade.place(tx, PERSON, request, "", sim.now))[1]


def test_a_client_that_was_last_seen_stopped_counts_while_nobody_reports_it(sim: SimulatedFleet) -> None:
    serve(sim, NFS)
    sim.report("wiki", status="stopped", unknown_since=sim.now)
    assert served(sim) == (["nfs"], ["wiki"])


def test_a_server_is_not_rebooted_while_the_disks_of_a_running_guest_are_unknown(sim: SimulatedFleet) -> None:
    def objections(tx: Tx) -> list[Rule]:
        fleet = Availability(tx, TEAM, [], sim.now)
        db = fleet.find(TargetId("lab", f"lxc:{sim.machines['db'].vmid}"))
        return [objection.rule for objection in fleet.reboot_objections(db)]

    serve(sim, NFS)
    sim.report("wiki", body={})
    assert sim.database.read_now(objections) == [Rule.UNSAFE_REBOOT]
    sim.report("wiki", status="stopped")
    assert sim.database.read_now(objections) == []


@pytest.mark.parametrize(("status", "is_refused"), [("unknown", True), ("paused", True), ("stopped", False)])
def test_a_node_is_not_rebooted_unless_the_server_on_it_is_stopped(
    sim: SimulatedFleet, status: str, is_refused: bool
) -> None:
    serve(sim, NFS)
    sim.report("db", status=status)
    node = sim.machines["db"].node
    sim.report("wiki", node=next(name for name in ("pve1", "pve2") if name != node))
    objection = sim.database.read_now(lambda tx: node_storage.reboot_objection(tx, agent_store.find(tx, node)))
    assert bool(objection) is is_refused


def test_a_running_server_counts_though_a_running_copy_has_its_address(sim: SimulatedFleet) -> None:
    serve(sim, PBS)
    sim.report("mail", body=LOCAL | {"addresses": [ADDRESS]})
    assert served(sim) == served(sim, "mail") == (["pbs"], [])
