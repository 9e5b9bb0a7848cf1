"""How the state of a guest is kept on each kind of storage, and when a rollback is refused for lack of a way."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.errors import ProxmoxError
from nanny_ops.lab.pve.state.storage import Storage
from nanny_ops.machine.procedure import protection, rollback
from nanny_ops.machine.procedure.kept_state import patch_job
from nanny_ops.machine.procedure.snapshot_record import KEPT_STATES, Record, Records
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.protocol.kept_state import LIFETIME
from nanny_ops.protocol.prune import Doomed
from nanny_ops.protocol.snapshot import backup_name
from tests.fakes.kept_state_node import Node

pytestmark = pytest.mark.safeguard
THIN, ON_ZFS = "thin:vm-101-disk-0", "zfs:subvol-101-disk-1"
CHANGES = ("vzshutdown", "vzsnapshot", "vzdump", "vzrollback", "vzstart")


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


def patched(node: Node, **volumes: str) -> None:
    node.add(101, **volumes)
    node.take_snapshot(101)


def changes(node: Node) -> list[str]:
    """Return the tasks after the snapshot of the patch."""
    return [kind.removeprefix("vz") for kind, _, _ in node.pve.done(*CHANGES)][1:]


def test_the_guest_is_shut_down_before_its_state_is_kept(node: Node) -> None:
    patched(node, rootfs=THIN)
    result = node.roll_back(101)
    (state,) = result.kept_states
    assert (result.outcome, changes(node)) == ("ok", ["shutdown", "snapshot", "rollback", "start"])
    assert state.name in result.reason
    assert state.name in node.pve.state.guests[101].snapshots


def test_two_kinds_of_storage_need_a_backup_which_the_token_can_make_and_remove(node: Node) -> None:
    patched(node, rootfs=THIN, mp0=f"{ON_ZFS},backup=1")
    (state,) = node.roll_back(101, backup_storage="local").kept_states
    assert (state.method, changes(node)) == ("backup", ["shutdown", "dump", "rollback", "start"])
    assert "--onboot 0" in state.open_command
    assert "start" not in state.open_command
    doomed = Doomed(name=backup_name(state.name), operation_id="rollback-1", volume=state.name)
    assert [one.outcome for one in node.prune(101, doomed).removals] == ["removed"]


@pytest.mark.parametrize(("storage", "says"), [("", "No storage is available"), ("local", "A backup would lack mp0")])
@pytest.mark.parametrize("is_unattended", [True, False])
def test_a_guest_whose_state_cannot_be_kept_is_not_touched(
    node: Node, storage: str, says: str, is_unattended: bool
) -> None:
    patched(node, rootfs=THIN, mp0=ON_ZFS)
    result = node.roll_back(101, backup_storage=storage, is_unattended=is_unattended)
    assert (result.outcome, changes(node)) == ("refused", [])
    assert says in result.reason


def test_a_job_gives_up_such_a_rollback_at_once(node: Node) -> None:
    patched(node, rootfs=THIN, mp0=ON_ZFS)
    began = node.pve.time
    with pytest.raises(StepFailed, match="cannot be kept"):
        rollback.roll_back(node.patch(101))
    assert changes(node) == []
    assert node.pve.time - began < rollback.PAUSE


def test_such_a_guest_can_still_be_downgraded(node: Node) -> None:
    patched(node, rootfs=THIN, mp0=ON_ZFS)
    found = patch_job.obstacles(node.patch(101))
    assert (bool(found.not_kept), found.not_kept_before_downgrade) == (True, "")
    assert (node.keep_before_downgrade(101).method, changes(node)) == ("snapshot", ["snapshot"])


def test_the_guest_runs_again_unchanged_if_the_copy_fails_after_the_shutdown(node: Node) -> None:
    def refuse(method: str, path: str) -> None:
        if method == "POST" and path.endswith("/snapshot"):
            raise ProxmoxError("No space left on device.")

    patched(node, rootfs=THIN)
    node.pve.before_request = refuse
    result = node.roll_back(101)
    assert (result.outcome, result.kept_states, changes(node)) == ("refused", [], ["shutdown", "start"])


@pytest.mark.parametrize("source", ["thin:vm-101-disk-1", "/dev/mapper/pve-vm--101--disk--1"])
def test_a_volume_of_another_guest_is_rolled_back_only_on_request_while_that_is_stopped(
    node: Node, source: str
) -> None:
    patched(node, rootfs=THIN, mp0="thin:vm-101-disk-1")
    node.add(102, mp0=source)
    assert "guest 102 on thin:vm-101-disk-1" in patch_job.obstacles(node.patch(101)).shared_volume
    assert node.roll_back(101).outcome == "refused"
    node.pve.stop(102)
    assert (node.roll_back(101, is_unattended=True).outcome, changes(node)) == ("refused", [])
    assert node.roll_back(101).outcome == "ok"


@pytest.mark.parametrize(
    ("storage", "kind", "disk", "reader"),
    [
        (Storage("tank2", "rbd", shared=True), "lxc", "vm-101-disk-0", "rbd map"),
        (Storage("tank2", "rbd", shared=True, options={"monhost": "192.0.2.9"}), "lxc", "vm-101-disk-0", "pct clone"),
        (Storage("tank2", "lvmthin"), "qemu", "vm-101-disk-0", "guestmount --ro"),
        (Storage("tank2", "dir"), "qemu", "101/vm-101-disk-0.qcow2", "qemu-img convert"),
    ],
)
def test_no_command_starts_a_guest(node: Node, storage: Storage, kind: str, disk: str, reader: str) -> None:
    node.pve.state.storages["tank2"] = storage
    node.add(101, kind, **{"rootfs" if kind == "lxc" else "scsi0": f"tank2:{disk}"})
    node.take_snapshot(101)
    result = node.roll_back(101)
    assert result.outcome == "ok", result.reason
    (state,) = result.kept_states
    assert reader in state.open_command
    assert "start" not in state.open_command + state.close_command


@pytest.mark.parametrize(
    ("age", "stays"), [(LIFETIME.total_seconds() - 600, True), (LIFETIME.total_seconds() + 1, False)]
)
def test_a_later_patch_removes_a_kept_state_only_after_its_time(node: Node, age: float, stays: bool) -> None:
    patched(node, rootfs=THIN)
    (state,) = node.roll_back(101).kept_states
    node.pve.time += age
    context = node.patch(101, 2)
    strict = replace(context.plan, keep_snapshots=1, keep_snapshot_hours=1)
    protection.release(replace(context, plan=strict), needless=False)
    assert (state.name in node.pve.state.guests[101].snapshots) is stays
    assert state.name not in context.journal.facts.strays


def test_the_snapshot_of_a_stream_stays_until_the_stream_goes(node: Node, tmp_path: Path) -> None:
    patched(node, rootfs=THIN)
    name = "nanny-kept-1-zfs"
    (folder := tmp_path / "nanny-kept" / name).mkdir(parents=True)
    record = Record(vmid=101, name=name, job_id="rollback-1", made=1, base="nanny-1", folders=[str(folder)])
    Records(node.jobs, KEPT_STATES).add(record)
    base = Doomed(name="nanny-1", operation_id="patch-1")
    of_other = node.prune(101, base, Doomed(name=name, operation_id="rollback-2"))
    assert [one.outcome for one in of_other.removals] == ["refused", "left"]
    assert node.prune(101, base, Doomed(name=name, operation_id="rollback-1")).outcome == "ok"
    assert not folder.exists()
