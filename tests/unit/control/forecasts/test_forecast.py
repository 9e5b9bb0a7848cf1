"""What will not work is said before the night, in the same words everywhere."""

from dataclasses import asdict, replace
from typing import Any

import pytest
from sqlalchemy import update

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables import proxmox as proxmox_tables
from nanny_ops.control.fleet import selection, usage
from nanny_ops.control.fleet.store import inventory_store, storage_store
from nanny_ops.control.forecasts import forecast
from nanny_ops.control.forecasts.forecast import BACKUP_INSTEAD
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.schedules import forecast as schedule_forecast
from nanny_ops.control.scripts import scripts
from nanny_ops.control.scripts.store import script_store
from nanny_ops.control.snapshots.forecast_protection import NOT_PATCHED, UNPROTECTED
from nanny_ops.control.snapshots.forecast_rollback import NO_ROLLBACK
from nanny_ops.protocol.agents.policy import JOB_PRIVILEGES, JobToken, PolicyReport
from nanny_ops.protocol.pve.inventory import GuestUsage, InventoryReport, NodeUsage
from nanny_ops.protocol.pve.protection import StorageSetup
from nanny_ops.protocol.rollout import PlannedTarget
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.text.clock import EPOCH, from_micros
from tests.fakes.simulated_fleet import PERSON, TEAM, request
from tests.unit.control.schedules.site import ScheduledFleet

PREFER = {"mode": "apply", "protect": "prefer-snapshot"}
INSTEAD = PREFER | {"backup_storage": "nas"}
ROOT = {"rootfs": "pool:subvol-100-disk-0"}
BOUND = ROOT | {"mp0": "/mnt/share,mp=/srv"}
GIB = 1 << 30
MISSING = JobToken(state="missing")


def token(*without: str) -> JobToken:
    held = [name for name in JOB_PRIVILEGES if name not in without]
    return JobToken(state="known", privileges={"/vms": held, "/storage": held})


def tell(fleet: ScheduledFleet, **fields: Any) -> None:
    """Report a policy of pve1, by default one with which everything works."""
    usual = PolicyReport(file="/policy.toml", operations=["patch", "reboot", "prune"], job_token=token())
    agent = HostAgent("pve1", TEAM, "pve1")
    fleet.database.write_now(lambda tx: policies.ingest(tx, agent, replace(usual, **fields), fleet.now))


@pytest.fixture
def node(night: ScheduledFleet) -> ScheduledFleet:
    rows = [
        storage_store.Storage(
            name, TEAM, "lab", "lab", "pve1", name, kind, "available", False, content, 0, size, "pve1", EPOCH, EPOCH
        )
        for name, kind, content, size in (
            ("pool", "zfspool", "rootdir", 2**40),
            ("full", "zfspool", "rootdir", 2**20),
            ("nas", "nfs", "backup,rootdir", 2**40),
        )
    ]
    night.database.write_now(lambda tx: storage_store.put(tx, rows, []))
    night.report("web1", body=ROOT)
    night.report("web2", body={"rootfs": "pool:subvol-101-disk-0"})
    set_up(night)
    tell(night)
    return night


def warnings(fleet: ScheduledFleet) -> list[str]:
    shown = fleet.show()
    return fleet.database.read_now(lambda tx: schedule_forecast.of_schedule(tx, shown, fleet.now))


def planned(fleet: ScheduledFleet, **fields: Any) -> PlannedTarget:
    wanted = request(select={"names": ["web1"]}, **fields)
    return fleet.database.read_now(lambda tx: rollout_kind.preview(tx, PERSON, wanted, fleet.now)).rings[0].targets[0]


def test_a_schedule_warns_as_soon_as_its_node_changes(node: ScheduledFleet) -> None:
    node.add(policy=PREFER, reboot="if-required")
    assert warnings(node) == []
    tell(node, operations=["patch", "investigation"], job_token=MISSING)
    no_token, no_reboot = warnings(node)
    assert no_token.startswith("web1, web2: Its node has no API token for jobs")
    assert no_token.endswith(UNPROTECTED)
    assert no_reboot.endswith('Add "reboot" to operations in /policy.toml.')
    target = planned(node, policy=PREFER, reboot="if-required")
    assert [f"web1, web2: {text}" for text in (target.protection_gap, target.warning)] == [no_token, no_reboot]
    assert target.protection == "none"


@pytest.mark.parametrize(
    ("reported", "terms", "says"),
    [
        ({"job_token": None}, {"policy": PREFER}, "privileges of jobs on pve1 are unknown"),
        ({"job_token": token("VM.Snapshot")}, {"policy": PREFER}, "lacks VM.Snapshot"),
        ({"job_token": MISSING}, {"policy": PREFER | {"protect": "require-backup"}}, NOT_PATCHED),
        (
            {"job_token": token("VM.PowerMgmt")},
            {"policy": PREFER | {"probes": [{"kind": "tcp", "port": 80}]}},
            "rollback",
        ),
        ({"operations": ["patch"]}, {"policy": PREFER}, "does not allow prune"),
        ({"modes": ["dry-run"]}, {}, "does not allow the mode apply"),
        ({"targets": ["100"]}, {}, "web2: The local policy of pve1 does not allow the target 101"),
        ({"times": ["mon-fri 02:00-06:00"], "time_zone": "UTC"}, {}, "nothing begin on Sat 2026-01-31 at 03:00"),
        ({"times": ["02:00-06:00"]}, {}, "zone is unknown"),
        ({"signatures": "offline"}, {}, "requires 1 offline signature"),
        ({}, {"offline": True}, "offline_windows"),
        ({}, {"maintenance": {}, "select": {"kinds": ["host"]}}, "does not allow drain"),
        ({}, {"policy": {"mode": "apply", "backup_storage": "nas"}}, "has no effect"),
    ],
)
def test_forecast_warns_when_a_node_would_refuse_the_job(
    node: ScheduledFleet, reported: dict[str, Any], terms: dict[str, Any], says: str
) -> None:
    node.add(**terms)
    tell(node, **reported)
    (warning,) = warnings(node)
    assert says in warning


def test_policy_times_are_checked_in_the_node_time_zone_against_the_window(node: ScheduledFleet) -> None:
    node.report("pve1", body={"timezone": "Europe/Berlin"})
    tell(node, times=["04:00-06:00"])
    assert planned(node, window="night").warning == ""
    assert "at 03:00" in planned(node).warning


def test_a_policy_that_was_never_reported_is_unknown(night: ScheduledFleet) -> None:
    assert "policy of pve1 is unknown" in planned(night, reboot="always").warning


def test_a_virtual_machine_needs_the_token_for_any_patch(node: ScheduledFleet) -> None:
    node.report("web1", kind="qemu", body={"guest_agent": {"os_id": "debian"}})
    tell(node, job_token=MISSING)
    assert "virtual machine cannot be patched" in planned(node).warning


def test_forecast_counts_on_a_vm_whose_system_was_never_read(node: ScheduledFleet) -> None:
    node.report("web1", kind="qemu", ostype="l26", status="stopped", body={"agent": "1"})
    node.add(select={"os": ["redhat"]}, policy=PREFER | {"start_stopped": True})
    assert warnings(node) == [schedule_forecast.ONLY_UNREAD]


def test_forecast_warns_when_the_selection_became_empty(node: ScheduledFleet) -> None:
    node.add(select={"names": ["web1"]})
    node.report("web1", gone_at=from_micros(1))
    assert warnings(node) == [schedule_forecast.NO_TARGET]


@pytest.mark.parametrize(
    ("body", "terms", "protection", "says"),
    [
        (ROOT, INSTEAD, "snapshot", ""),
        (BOUND, PREFER, "none", f"mp0 is a bind mount or a device, which has no snapshots. {UNPROTECTED}"),
        (BOUND, INSTEAD, "backup", "The data of mp0 (/srv) is not in the backup."),
        (BOUND, INSTEAD | {"backup_storage": "pool"}, "none", "The storage pool takes no backups."),
        (BOUND, INSTEAD | {"backup_storage": "naz"}, "none", "Its node reports no storage naz."),
        (BOUND, INSTEAD | {"protect": "require-snapshot"}, "none", NOT_PATCHED),
        ({"rootfs": "nas:100/disk.raw"}, PREFER, "none", "has no snapshots of raw volumes"),
        ({"rootfs": "full:subvol-100-disk-0"}, PREFER, "none", "less than the 1 GiB"),
        ({"rootfs": "full:subvol-100-disk-0"}, INSTEAD, "none", f"1 GiB free that a patch needs. {NOT_PATCHED}"),
        ({"rootfs": "full:subvol-100-disk-0"}, PREFER | {"protect": "none"}, "none", NOT_PATCHED),
        (ROOT | {"ha_state": "freeze"}, PREFER, "none", "arm-ha"),
        (ROOT | {"ha_state": "freeze"}, PREFER | {"rollback": "never"}, "snapshot", ""),
        (ROOT | {"ha_state": "started"}, PREFER, "snapshot", ""),
        (ROOT | {"features": "nesting=1,fuse=1"}, PREFER, "snapshot", "The container may use FUSE"),
    ],
)
def test_forecast_protection_depends_on_the_guest_storages(
    node: ScheduledFleet, body: dict[str, str], terms: dict[str, str], protection: str, says: str
) -> None:
    node.report("web1", body=body)
    target = planned(node, policy=terms)
    text = target.protection_gap + target.warning
    assert target.protection == protection
    assert says in text if says else not text


@pytest.mark.parametrize(
    ("allowed", "body", "protection", "names_command"),
    [
        (True, BOUND, "snapshot", False),
        (False, BOUND, "backup", True),
        (None, BOUND, "backup", False),
        (False, BOUND | {"rootfs": "nas:100/disk.raw"}, "backup", False),
    ],
)
def test_the_plan_names_the_command_for_bind_snapshots_where_that_helps(
    node: ScheduledFleet, allowed: bool | None, body: dict[str, str], protection: str, names_command: bool
) -> None:
    tell(node, bind_snapshots=allowed)
    node.report("web1", body=body)
    target = planned(node, policy=INSTEAD)
    assert (target.protection, "'nanny-agent allow bind-snapshots'" in target.warning) == (protection, names_command)


def test_agent_is_requeried_only_for_problems_fixable_on_the_node(node: ScheduledFleet) -> None:
    node.add(policy=PREFER)
    node.report("web1", body=BOUND)
    for job_token, asked in ((token(), set()), (MISSING, {"pve1"}), (token("VM.Snapshot"), {"pve1"})):
        tell(node, job_token=job_token)
        with query_service.recording() as noted:
            assert warnings(node)
        assert set(noted.forbidden) == asked


def test_a_list_of_warnings_is_bounded(node: ScheduledFleet) -> None:
    node.add_cluster("big", [f"big{number}" for number in range(25)], {f"app{number}": "web" for number in range(25)})
    node.add(reboot="always")
    assert warnings(node)[forecast.MAX_WARNINGS :] == ["5 more warnings."]


def test_the_hash_follows_the_disks_and_not_the_token(node: ScheduledFleet) -> None:
    def digest() -> str:
        return node.database.read_now(
            lambda tx: rollout_kind.preview(tx, PERSON, request(policy=PREFER), node.now)
        ).hash

    approved = digest()
    tell(node, job_token=MISSING)
    assert digest() == approved
    node.report("web1", body=BOUND)
    assert digest() != approved


def test_the_forecast_says_that_a_pinned_earlier_script_is_used(node: ScheduledFleet) -> None:
    present = node.database.read_now(lambda tx: scripts.for_families(tx, ["debian"]))
    node.database.write_now(lambda tx: script_store.add(tx, replace(present, id="apt-1", sha256="1" * 64)))
    tell(node, scripts=["1" * 64])
    warning = planned(node).warning
    assert "pins an earlier version of the script apt" in warning, warning
    assert present.sha256 in warning, warning


def set_up(fleet: ScheduledFleet, *rows: dict[str, Any], **more: Any) -> None:
    """Report rows of ``/storage`` as the agent of pve1 does."""
    nas = {"name": "nas", "server": "192.0.2.90", "addresses": ["192.0.2.90"], "takes_backups": True}
    setups = [asdict(StorageSetup.of(row)) for row in rows]
    fleet.report("pve1", body={"storage_setups": setups, "remote_storages": [nas], **more})


def make_vm(fleet: ScheduledFleet, name: str, disk: str) -> None:
    fleet.report(name, kind="qemu", body={"guest_agent": {"os_id": "debian"}, "scsi0": disk})


@pytest.mark.parametrize(
    ("sparse", "size", "protection"), [(0, 1010, "none"), (0, 900, "snapshot"), (1, 1010, "snapshot")]
)
def test_a_thick_pool_needs_room_for_the_disks_of_a_vm(
    node: ScheduledFleet, sparse: int, size: int, protection: str
) -> None:
    set_up(node, {"storage": "pool", "type": "zfspool", "sparse": sparse})
    make_vm(node, "web1", f"pool:vm-100-disk-0,size={size}G")
    target = planned(node, policy=PREFER)
    assert target.protection == protection
    assert ("less than the 1030 GiB" in target.protection_gap) == (protection == "none")


@pytest.mark.parametrize(("used", "protection"), [(3_350_410, "none"), (500_000, "snapshot")])
def test_the_forecast_knows_the_metadata_of_a_thin_pool(node: ScheduledFleet, used: int, protection: str) -> None:
    pool = {"storage": "pool", "name": "pve/data", "metadata_size": 4 << 20, "metadata_used": used}
    set_up(node, {"storage": "pool", "type": "lvmthin"}, thin_pools=[pool])
    target = planned(node, policy=PREFER)
    assert target.protection == protection
    assert ("lvextend --poolmetadatasize" in target.protection_gap) == (protection == "none")


def test_the_forecast_warns_of_a_tool_whose_zfs_snapshots_would_prevent_the_rollback(node: ScheduledFleet) -> None:
    set_up(node, {"storage": "pool", "type": "zfspool", "sparse": 1}, zfs_snapshot_series={"100": ["autosnap_*"]})
    for name in ("web1", "web2"):
        make_vm(node, name, f"pool:vm-{name}-disk-0,size=6G")
    node.add(policy=PREFER)
    (warning,) = warnings(node)
    assert warning.startswith("web1: Another tool takes ZFS snapshots of the guest's disks (autosnap_*). Any newer")


@pytest.mark.parametrize("source", ["pool:subvol-100-disk-0", "/pool/subvol-100-disk-0/photos"])
def test_the_plan_names_a_volume_that_another_guest_uses(node: ScheduledFleet, source: str) -> None:
    node.report("web2", body={"rootfs": "pool:subvol-101-disk-0", "mp0": f"{source},mp=/data"})
    warning = planned(node, policy=PREFER).warning
    assert warning == f"A rollback would also discard data of web2 (101) on pool:subvol-100-disk-0. {NO_ROLLBACK}"
    assert not planned(node, policy=PREFER | {"rollback": "never"}).warning


@pytest.mark.parametrize(
    ("option", "terms", "says"),
    [("", INSTEAD, "would lack mp0"), (",backup=1", PREFER, "No storage"), (",backup=1", INSTEAD, "")],
)
def test_the_plan_names_a_guest_whose_state_cannot_be_kept(
    node: ScheduledFleet, option: str, terms: dict[str, Any], says: str
) -> None:
    node.report("web1", body=ROOT | {"mp0": f"nas:100/vm-100-disk-0.qcow2,mp=/data{option}"})
    warning = planned(node, policy={"backup_storage": ""} | terms).warning
    assert (says in warning, warning.endswith(NO_ROLLBACK)) == (True, bool(says))


def test_the_snapshots_of_the_other_guests_count_on_a_thick_pool(node: ScheduledFleet) -> None:
    set_up(node, {"storage": "pool", "type": "zfspool"})
    for name in ("web1", "web2"):
        make_vm(node, name, f"pool:vm-{name}-disk-0,size=600G")
    node.add(policy=PREFER)
    assert warnings(node) == [
        "web2: The snapshots of the other guests may leave no space for this guest's snapshot on pool of pve1."
    ]


@pytest.mark.parametrize(("size", "chain", "warns"), [(500, 0, True), (20, 0, False), (500, 1, False)])
def test_a_large_qcow2_disk_on_a_share_is_a_warning(node: ScheduledFleet, size: int, chain: int, warns: bool) -> None:
    set_up(node, {"storage": "nas", "type": "nfs", "snapshot-as-volume-chain": chain})
    make_vm(node, "web1", f"nas:100/vm-100-disk-0.qcow2,size={size}G")
    target = planned(node, policy=PREFER)
    assert target.protection == "snapshot"
    assert ("freeze for minutes" in target.warning) == warns


@pytest.mark.parametrize(
    ("kind", "tmpdir", "last_backup", "protection", "says"),
    [
        ("pbs", False, False, "none", "root file system of pve1 has less than the 61 GiB"),
        ("pbs", False, True, "backup", "A recent backup is used instead."),
        ("pbs", True, False, "backup", ""),
        ("nfs", False, False, "backup", ""),
        ("dir", False, False, "backup", "depending on the file system of nas"),
    ],
)
def test_the_temporary_copy_of_a_container_needs_room(
    node: ScheduledFleet, kind: str, tmpdir: bool, last_backup: bool, protection: str, says: str
) -> None:
    used = InventoryReport(
        at="",
        node="pve1",
        usage=[GuestUsage(vmid=100, kind="lxc", node="pve1", status="running", disk=60 * GIB)],
        node_usage=[NodeUsage(node="pve1", status="online", disk=70 * GIB, maxdisk=100 * GIB)],
    )

    def write(tx: Tx) -> None:
        for name, value in (("pool", "lvm"), ("nas", kind)):
            table = proxmox_tables.storages
            tx.connection.execute(update(table).where(table.c.name == name).values(kind=value))
        reporter = inventory_store.reporter(tx, "pve1")
        assert reporter is not None
        inventory_store.put_reporter(tx, replace(reporter, usage=usage.packed(used, lambda _: True)), known=True)

    node.database.write_now(write)
    set_up(node, vzdump_tmpdir=tmpdir)
    node.report("web1", body=ROOT | {"backup": {"last_at": node.now.timestamp() if last_backup else 0}})
    target = planned(node, policy=INSTEAD)
    text = target.protection_gap + target.warning
    assert target.protection == protection
    assert says in text if says else not text


def test_a_thick_zfs_volume_counts_with_the_claim_that_its_node_reports(node: ScheduledFleet) -> None:
    set_up(node, {"storage": "pool", "type": "zfspool"}, zfs_snapshot_claims={"pool:vm-100-disk-0": 30 * GIB})
    make_vm(node, "web1", "pool:base-900-disk-0/vm-100-disk-0,size=1010G")
    assert planned(node, policy=PREFER).protection == "snapshot"


def test_a_plan_names_pending_changes(node: ScheduledFleet) -> None:
    node.report("web1", body=ROOT | {"pending_changes": ["cores: 4"]})
    assert "(cores: 4); a reboot applies them, and a rollback" in planned(node, policy=PREFER, reboot="always").warning
    assert "(cores: 4); a rollback discards them" in planned(node, policy=PREFER, reboot="never").warning


def test_the_forecast_of_a_review_says_that_a_raw_disk_gets_a_backup(node: ScheduledFleet) -> None:
    make_vm(node, "web1", "nas:100/vm-100-disk-0.raw,size=8G")
    work = forecast.Work(request(policy=INSTEAD).policy, [node.now])

    def read(tx: Tx) -> list[str]:
        targets = selection.choose(tx, TEAM, Select(names=["web1"]), Select(), start_stopped=False).targets
        return forecast.Forecast(tx, TEAM, work, targets, node.now).warnings(backups=True)

    assert [text for text in node.database.read_now(read) if text.endswith(BACKUP_INSTEAD)]
