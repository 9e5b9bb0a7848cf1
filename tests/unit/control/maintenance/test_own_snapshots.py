"""Guests on local disks are patched, and then their node: which snapshots go, and what the two schedules say."""

from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import asdict, replace
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import insert, update

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Database, Tx, sqlite_url
from nanny_ops.control.db.tables.account import runtime_settings
from nanny_ops.control.db.tables.rollout import rollout_targets
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.known_regression import KnownRegression
from nanny_ops.control.failures.target_damage import Damage
from nanny_ops.control.fleet.store import (
    inventory_store,
    patch_status_store,
    proxmox_store,
    snapshot_store,
    storage_store,
)
from nanny_ops.control.maintenance import own_snapshots, step
from nanny_ops.control.maintenance import plan as maintenance_plan
from nanny_ops.control.maintenance.run import MaintenanceRun
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import NEVER, StoredOrder
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.schedules import preview as schedule_preview
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.schedules import view as schedule_view
from nanny_ops.control.settings import Settings
from nanny_ops.control.windows import window_service
from nanny_ops.protocol.drain import ClusterReading, DrainDisk
from nanny_ops.protocol.maintenance import GuestPlacement, MaintenanceNode, MaintenanceOptions
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.prune import PruneResult, Removal
from nanny_ops.protocol.regression import CRASHED, Regression, SuspectedUpdate
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.simulated_cluster import GIB, SimulatedCluster
from tests.fakes.simulated_fleet import Job
from tests.support import careful
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.maintenance.site import Nodes
from tests.unit.control.maintenance.stored_step import at_step
from tests.unit.control.rollouts.site import WATCHED, watch_all
from tests.unit.control.schedules.site import ScheduledFleet, schedule_request, window_request
from tests.unit.control.sqlite_store import NOW, with_store

SNAPSHOT = "nanny-saturday"
LATER = NOW + timedelta(hours=1)
MOVING: dict[str, Any] = {"with_local_disks": True, "restart_containers": True}
REMOVING = MOVING | {"remove_snapshots": True}
PROTECTED = {"mode": "apply", "protect": "prefer-snapshot"}


class LocalCluster(SimulatedCluster):
    def read(self, node: str) -> ClusterReading:
        reading = super().read(node)
        return replace(reading, peers=[replace(peer, storages={"thin": 100 * GIB}) for peer in reading.peers])


class Week(Nodes, ScheduledFleet):
    """The container web1 has a local disk on pve1."""

    def __init__(self, database: Database) -> None:
        super().__init__(database, NOW)
        self.cluster = LocalCluster(self.cluster.nodes, self.cluster.guests)
        self.removal_fails = False

    def set_disk(self, snapshots: list[str], storage_type: str = "lvmthin") -> None:
        disk = DrainDisk(volume="thin:vm-100-disk-0", storage="thin", size=GIB, shared=False, snapshots=snapshots)
        self.cluster.unusual[100] = {"kind": "lxc", "disks": [replace(disk, storage_type=storage_type)]}

    def patch_guest(self, **terms: Any) -> None:
        self.machines["web1"].protection = Protection(kind="snapshot", name=SNAPSHOT, made_at=stamp(NOW), ours=True)
        self.start(all=False, select={"vmids": [100]}, **{"policy": PROTECTED} | terms)
        self.run(120)
        self.set_disk([SNAPSHOT])

    def finish(self, tx: Tx, job: Job) -> None:
        if job.kind != "prune":
            super().finish(tx, job)
            return
        result = PruneResult(outcome="agent_error", reason="lvremove failed.", claim="c")
        if not self.removal_fails:
            self.set_disk([])
            result = PruneResult(outcome="ok", removals=[Removal(name=SNAPSHOT, outcome="removed")], claim="c")
        order_service.end(tx, HostAgent("pve1", TEAM, "pve1"), job.order.id, result, self.now)

    def schedule_both(self, options: dict[str, Any], day: str = "sun", kind: str = "lvmthin", **policy: Any) -> None:
        place = ("thin", TEAM, "main", "main", "pve1", "thin")
        storage = storage_store.Storage(
            *place, kind, "available", kind == "rbd", "rootdir", 0, 99 * GIB, "pve1", NOW, NOW
        )
        self.database.write_now(lambda tx: storage_store.put(tx, [storage], []))
        self.report("web1", body={"rootfs": "thin:vm-100-disk-0,size=1G"})
        for name in ("sat", day):
            self.call(window_service.create, window_request(name=name, cron=f"0 3 * * {name}"))
        self.add(name="guests", window="sat", select={"vmids": [100]}, policy=PROTECTED | policy)
        self.add(name="nodes", window=day, select={"kinds": ["host"]}, maintenance=options)

    def said_by(self, name: str) -> str:
        """Return the warnings and the brief preview of a schedule."""

        def read(tx: Tx) -> list[str]:
            stored = schedule_service.visible(tx, PERSON, name)
            shown = schedule_view.with_forecast(tx, schedule_view.to_response(tx, stored, NOW), NOW)
            return [*(shown.warnings or ()), *schedule_preview.describe(tx, stored, shown, NOW)[1]]

        return "\n".join(self.database.read_now(read))


@pytest.fixture
def week(tmp_path: Path) -> Iterator[Week]:
    with closing(Database(sqlite_url(with_store(tmp_path)))) as database:
        database.start()
        yield Week(database)


def test_snapshot_of_a_good_patch_is_removed_and_reported(week: Week) -> None:
    week.patch_guest()
    week.patch("pve1", **REMOVING)
    ended = week.after()
    assert ended.outcome == "ok"
    assert week.begun("prune") == ["web1"]
    sentence = f"Removed the snapshot {SNAPSHOT} of web1 (100), so that the guest could be migrated."
    assert ended.nodes[0].notes == [sentence]
    told = week.database.read_now(
        lambda tx: report_service.build(tx, report_subject.get(tx, PERSON, week.key, week.now), Settings(), week.now)
    )
    assert sentence in [item.name for section in told.summary for item in section.items]


def test_maintenance_waits_for_a_patch_whose_snapshot_is_in_use(week: Week) -> None:
    week.machines["web1"].seconds = 200
    week.patch_guest()
    week.patch("pve1", **REMOVING)
    assert week.after().outcome == "ok"


def test_plan_names_the_snapshot_and_removes_nothing(week: Week) -> None:
    week.patch_guest()
    week.patch("pve1", policy={"mode": "dry-run"}, **REMOVING)
    assert f"{SNAPSHOT} of guest 100 would be removed" in week.after().nodes[0].notes[0]
    assert week.begun("prune") == []


def test_maintenance_without_the_option_names_it(week: Week) -> None:
    week.patch_guest()
    week.patch("pve1", **MOVING)
    assert "with --remove-snapshots" in week.after().reason
    assert week.begun("prune") == []


def with_history(**fields: Any) -> Callable[[Tx], None]:
    def write(tx: Tx) -> None:
        status = patch_status_store.find(tx, "main", "lxc:100")
        assert status is not None
        failure_history.put(tx, status, failure_history.FailureHistory(broken_at=LATER, **fields))

    return write


def with_regression(*, is_weak: bool) -> Callable[[Tx], None]:
    signal, suspects = "error_line" if is_weak else "service", [SuspectedUpdate(name="nginx", why="unit")]
    ended = "" if is_weak else CRASHED
    symptom = Regression(key="k", signal=signal, subject="nginx.service", how_ended=ended, suspects=suspects)
    return with_history(regressions=[KnownRegression(symptom=symptom, found_at=LATER, last_seen_at=LATER)])


def with_row(**fields: Any) -> Callable[[Tx], None]:
    return lambda tx: snapshot_store.put(
        tx, replace(snapshot_store.of_guests(tx, "main", [100])[0], **fields), known=True
    )


def switch_off(tx: Tx) -> None:
    tx.connection.execute(insert(runtime_settings).values(name="snapshot_prune", value="off"))


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (with_history(damage=Damage(order_id="p", text="nginx is down.")), "known to work again"),
        (with_regression(is_weak=False), "a failure after its patch is open"),
        (with_regression(is_weak=True), "a failure after its patch is open"),
        (with_history(has_failed=True, is_half_installed=True), "known to work again"),
        (with_row(expires_at=None), "a patch that had problems"),
        (with_row(state="foreign"), "No finished patch"),
        (switch_off, "snapshot_prune is off"),
    ],
)
def test_snapshot_that_may_be_needed_stays(week: Week, change: Callable[[Tx], None], reason: str) -> None:
    week.patch_guest()
    week.database.write_now(change)
    week.patch("pve1", **REMOVING)
    assert reason in week.after().reason
    assert week.begun("prune") == []


@pytest.mark.parametrize(
    ("state", "history", "outcome"),
    [
        pytest.param("rolled_back", {}, "ok", id="rolled back"),
        pytest.param("kept", {"restored_at": NOW + timedelta(hours=1)}, "ok", id="repaired"),
        pytest.param("kept", {"restored_at": NOW - timedelta(days=7)}, "blocked", id="repaired before the patch"),
        pytest.param("rolled_back", {"loss": Damage(order_id="p", text="nginx is down.")}, "blocked", id="loss stays"),
    ],
)
def test_snapshot_of_a_failed_patch_goes_once_the_guest_works(
    week: Week, state: str, history: dict[str, Any], outcome: str
) -> None:
    week.patch_guest()
    week.database.write_now(with_row(state=state, expires_at=None))
    week.database.write_now(with_history(has_failed=True, **history))
    week.patch("pve1", **REMOVING)
    assert week.after().outcome == outcome


def test_snapshot_without_expiry_goes_if_its_patch_has_left_the_guest_healthy(week: Week) -> None:
    watch_all(week)
    week.patch_guest(policy=WATCHED)
    week.database.write_now(with_row(expires_at=None))
    week.patch("pve1", **REMOVING)
    assert week.after().outcome == "ok"


def test_snapshot_stays_until_the_recheck_of_its_patch(week: Week) -> None:
    watch_all(week)
    week.patch_guest(policy=WATCHED, recheck_minutes=10)
    week.patch("pve1", **REMOVING)
    week.run(400)
    assert week.begun("prune") == []
    assert week.after().outcome == "ok"


def test_regression_found_after_the_plan_keeps_the_snapshot(week: Week) -> None:
    week.patch_guest()
    week.patch("pve1", **REMOVING)
    week.reach("check")
    week.database.write_now(with_regression(is_weak=False))
    assert week.after().state == "halted"
    assert week.begun("prune") == []


@pytest.mark.parametrize(
    ("change", "outcome"),
    [
        pytest.param(lambda week: week.set_disk([SNAPSHOT], "zfspool"), "ok", id="moves with it"),
        pytest.param(lambda week: week.set_disk([SNAPSHOT, "mine"]), "blocked", id="admin's snapshot"),
        pytest.param(lambda week: week.cluster.unusual[100].update(local_resources=["dev0"]), "blocked", id="device"),
        pytest.param(
            lambda week: vars(week.machines["pve1"]).update(packages={}, reboot_required=False),
            "nothing_to_do",
            id="node is up to date",
        ),
    ],
)
def test_snapshot_stays_if_it_is_not_the_obstacle(week: Week, change: Callable[[Week], None], outcome: str) -> None:
    week.patch_guest()
    change(week)
    week.patch("pve1", **REMOVING)
    assert week.after().outcome == outcome
    assert week.begun("prune") == []


def test_failed_removal_halts_and_is_repeated_by_a_resume(week: Week) -> None:
    week.patch_guest()
    week.removal_fails = True
    week.patch("pve1", **REMOVING)
    assert "lvremove failed." in week.after().reason
    assert week.begun("prune") == ["web1"]
    week.removal_fails = False
    week.do("resume")
    assert week.after().outcome == "ok"


@pytest.mark.parametrize("name", ["guests", "nodes"])
def test_both_schedules_name_the_clash_until_the_removal_of_snapshots_ends_it(week: Week, name: str) -> None:
    week.schedule_both(MOVING)
    assert "nanny-ops schedule change nodes --remove-snapshots" in week.said_by(name)
    stored = asdict(week.show("nodes"))
    stored["maintenance"]["remove_snapshots"] = True
    week.call(schedule_service.change, "nodes", schedule_request(**stored))
    said = week.said_by(name)
    assert "The schedule nodes removes the snapshots that the schedule guests takes of web1" in said
    assert "--remove-snapshots" not in said


@pytest.mark.parametrize(
    "terms",
    [{"day": "wed"}, {"kind": "rbd"}, {"kind": "zfspool"}, {"snapshot_keep": 0}, {"snapshot_max_age_hours": 12}],
)
def test_schedules_that_do_not_clash_get_no_warning(week: Week, terms: dict[str, Any]) -> None:
    week.schedule_both(MOVING, **terms)
    assert "--remove-snapshots" not in week.said_by("nodes")


@pytest.mark.parametrize(("given", "removes"), [({}, True), ({"remove_snapshots": False}, False)])
def test_careful_schedule_removes_snapshots_unless_told_not_to(given: dict[str, bool], removes: bool) -> None:
    assert careful.schedule({"maintenance": given})["maintenance"] == {"remove_snapshots": removes}


EARLIER = "nanny-earlier"
OF_WEB1: dict[str, Any] = {"team_id": TEAM, "scope": "main", "target": "lxc:100", "vmid": 100, "agent_id": "pve1"}
OF_WEB1 |= {"kind": "snapshot", "state": "kept", "expires_at": NEVER}
HEALTHY: dict[str, Any] = {"watch": {"result": "healthy"}}


def store_snapshots(week: Week, *, report: dict[str, Any] | None = None, **patch: Any) -> None:
    """Store two good patches of web1 with their snapshots; the arguments describe the later patch."""

    def write(tx: Tx) -> None:
        for name, fields, body in ((SNAPSHOT, patch, report), (EARLIER, {}, None)):
            at = NOW - timedelta(hours=name == EARLIER)
            order = StoredOrder(name, TEAM, "pve1", "patch", "completed", "lxc:100", PROTECTED, "u", at, at, at)
            order_store.add(tx, order := replace(order, vmid=100, **fields))
            patch_store.add_report(tx, order, body or {})
            row = {"id": name, "name": name, "operation_id": name, "state_at": at, "created_at": at, "made_at": at}
            snapshot_store.put(tx, snapshot_store.Snapshot(**OF_WEB1, **row), known=False)
        patch_status_store.put(tx, patch_status_store.PatchStatus(scope="main", target="lxc:100", team_id=TEAM))

    week.database.write_now(write)


def with_later_row(**fields: Any) -> Callable[[Tx], None]:
    return lambda tx: snapshot_store.put(tx, replace(snapshot_store.find(tx, SNAPSHOT, [TEAM]), **fields), known=True)


def may_remove(week: Week, *others: str) -> bool:
    """Return whether a plan would remove the snapshots of web1, and check that the order follows the same rules."""
    names = [EARLIER, SNAPSHOT, *others]
    placement = GuestPlacement(vmid=100, kind="lxc", name="web1", method="restart", snapshots_to_remove=names)
    week.set_disk(names)
    chosen = at_step(week, lambda run, node: own_snapshots.choose(run, node, week.cluster.read("pve1")))
    order = at_step(week, lambda run, node: own_snapshots.draft(run, node, placement, NEVER))
    assert (order is not None) is (100 in chosen.removable)
    return order is not None


@pytest.mark.safeguard
def test_no_snapshot_is_removed_if_a_further_one_is_not_from_a_known_patch(week: Week) -> None:
    store_snapshots(week)
    assert may_remove(week)
    assert not may_remove(week, "mine")
    assert not may_remove(week, "nanny-strange")


@pytest.mark.safeguard
def test_no_snapshot_is_removed_while_the_guest_may_need_it_or_removals_are_off(week: Week) -> None:
    store_snapshots(week)
    for change, is_removed in (
        (with_history(damage=Damage(order_id="p", text="nginx is down.")), False),
        (with_regression(is_weak=True), False),
        (with_history(has_failed=True, is_half_installed=True), False),
        (with_history(), True),
        (switch_off, False),
    ):
        week.database.write_now(change)
        assert may_remove(week) is is_removed


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("report", "repaired_after_days", "is_removed"),
    [
        ({}, -7, False),
        ({}, 1, True),
        (HEALTHY, -7, True),
        ({"watch": {"result": "degraded"}}, -7, False),
        (HEALTHY | {"interrupted": {"what": "libc6", "repaired": False}}, -7, False),
    ],
)
def test_no_snapshot_is_removed_after_a_failed_patch_until_the_guest_was_found_healthy(
    week: Week, report: dict[str, Any], repaired_after_days: int, is_removed: bool
) -> None:
    store_snapshots(week, report=report)
    week.database.write_now(with_later_row(expires_at=None))
    week.database.write_now(with_history(has_failed=True, restored_at=NOW + timedelta(days=repaired_after_days)))
    assert may_remove(week) is is_removed


@pytest.mark.safeguard
def test_the_snapshot_of_a_release_upgrade_is_removed_only_after_its_rollback(week: Week) -> None:
    store_snapshots(week, request=PROTECTED | {"release_upgrade": {"to": "13"}})
    assert not may_remove(week)
    week.database.write_now(with_later_row(state="rolled_back"))
    assert may_remove(week)


@pytest.mark.safeguard
def test_no_snapshot_is_removed_while_its_rollout_has_yet_to_finish_with_the_guest(week: Week) -> None:
    store_snapshots(week, parent_id=week.start(all=False, select={"vmids": [100]}, policy=PROTECTED))
    for state, is_removed in (("pending", False), ("running", False), ("succeeded", True)):
        week.database.write_now(
            lambda tx, state=state: tx.connection.execute(update(rollout_targets), {"state": state})
        )
        assert may_remove(week) is is_removed


@pytest.mark.safeguard
def test_no_snapshot_is_removed_after_a_failed_removal_or_beside_a_kept_state(week: Week) -> None:
    def after_removal(run: MaintenanceRun, node: MaintenanceNode, **fields: Any) -> bool:
        step._handle_removal(run, node, replace(run.order, kind="prune", **fields))
        return 100 in own_snapshots.choose(run, node, week.cluster.read("pve1")).removable

    store_snapshots(week)
    week.set_disk([EARLIER, SNAPSHOT])
    for vmid, outcome, is_removed in ((100, "ok", True), (100, "partial", False), (101, "partial", True)):
        assert at_step(week, partial(after_removal, vmid=vmid, outcome=outcome)) is is_removed
    week.database.write_now(with_later_row(name="nanny-kept-1"))
    week.set_disk([EARLIER, "nanny-kept-1"])
    assert at_step(week, partial(after_removal, outcome="ok")) is False


@pytest.mark.safeguard
def test_a_plan_awaits_the_recheck_of_any_patch_whose_snapshot_it_would_remove(week: Week) -> None:
    rollout = week.start(all=False, select={"vmids": [100]}, policy=WATCHED, recheck_minutes=10)
    store_snapshots(week, parent_id=rollout)
    week.run(1)

    def awaits(*names: str) -> bool:
        placement = GuestPlacement(vmid=100, kind="lxc", name="web1", method="restart", snapshots_to_remove=[*names])
        return at_step(week, own_snapshots.awaits_recheck, guests=[placement])

    assert [awaits(EARLIER), awaits(EARLIER, SNAPSHOT)] == [False, True]
    week.database.write_now(lambda tx: order_store.change(tx, rollout, status="completed"))
    assert not awaits(EARLIER, SNAPSHOT)


@pytest.mark.safeguard
def test_the_advised_removal_names_a_guest_whose_vmid_and_name_another_cluster_has_too(week: Week) -> None:
    twin = cluster_site.guest(100, "web1", "pve1", NOW, id="twin", scope="other", cluster_pk=None, reported_by="pve1")
    week.database.write_now(lambda tx: inventory_store.add_guests(tx, [twin]))
    own = week.database.read_now(lambda tx: proxmox_store.known_guest(tx, "main", 100))
    for names in ([SNAPSHOT], [SNAPSHOT, "mine"]):
        week.set_disk(names)
        reading = week.cluster.read("pve1")
        chosen = at_step(week, partial(own_snapshots.choose, reading=reading))
        (placement,), _ = maintenance_plan.place(reading, MaintenanceOptions(**MOVING), own=chosen)
        assert f"snapshot prune --guest {own.id} --keep 0" in placement.reason
