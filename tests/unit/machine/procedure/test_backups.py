"""The node removes only its own backups of that very guest, and relies only on a backup that can be restored."""

from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import protection
from nanny_ops.machine.procedure.job_context import Skip
from nanny_ops.machine.procedure.kept_state import keeping, method
from nanny_ops.machine.procedure.snapshot_record import BACKUPS, Record, Records
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.protocol import kept_state
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.pve.volume import MIN_FREE_BYTES
from nanny_ops.protocol.snapshot import backup_name, backup_note
from tests.fakes.guest_node import GuestNode
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard

OURS, THEIRS, NO_NOTE = {"notes": backup_note("patch-1")}, {"notes": "before the move"}, {}


@dataclass
class BackupNode(GuestNode):
    """A node whose storage ``store`` limits the protected backups of a guest."""

    most: int = 3
    room: int = 1 << 40

    def add(self, *backups: dict[str, Any]) -> None:
        """Add protected backups, the oldest first; their volumes are ``store:0`` and so on."""
        for number, fields in enumerate(backups):
            usual = {"volid": f"store:{number}", "vmid": self.vmid, "size": 5, "ctime": number, "protected": 1}
            self.backups.insert(0, usual | fields)

    def get(self, path: str, /, **parameters: Any) -> Any:
        if path == "storage":
            return [*super().get(path), {"storage": "store", "type": "dir", "max-protected-backups": self.most}]
        if path.endswith("/store/status"):
            return {"active": 1, "avail": self.room}
        return super().get(path, **parameters)

    def put(self, path: str, /, **parameters: Any) -> None:
        self._backup(path).update(parameters)

    def delete(self, path: str, /, **parameters: Any) -> str:
        self._called("DELETE", path)
        assert not self._backup(path)["protected"], "Proxmox VE removes no protected backup"
        return self._task("imgdel", lambda: self.backups.remove(self._backup(path)))

    def removed(self) -> list[int]:
        return [int(path.rpartition(":")[2]) for method, path in self.calls if method == "DELETE"]

    def _backup(self, path: str) -> dict[str, Any]:
        return next(entry for entry in self.backups if path.endswith(entry["volid"]))


def record(folder: Path, volume: str) -> Records:
    records = Records(folder / "jobs", BACKUPS)
    records.add(Record(vmid=101, name=backup_name(volume), job_id="patch-1", made=0))
    return records


def patch(folder: Path, node: BackupNode, **plan: Any) -> Outcome:
    usual = {"protect": "require-backup", "backup_storage": "store"}
    return Play(folder, Plan(**usual | plan), node).workflow().run().outcome


@pytest.mark.parametrize(
    ("most", "backups", "removed"),
    [
        pytest.param(3, [OURS, OURS, OURS], [1], id="the oldest stays"),
        pytest.param(2, [OURS, OURS, OURS], [1, 2], id="two too many"),
        pytest.param(4, [OURS, OURS, OURS], [], id="room for one"),
        pytest.param(6, [OURS, OURS, OURS], [], id="much room"),
        pytest.param(-1, [OURS, OURS, OURS], [], id="no limit"),
        pytest.param(3, [OURS, THEIRS, OURS], [2], id="the admin's"),
        pytest.param(3, [OURS, NO_NOTE, OURS], [2], id="unknown"),
        pytest.param(2, [OURS, OURS, THEIRS], [], id="in vain"),
        pytest.param(3, [OURS, OURS, OURS | {"protected": 0}], [], id="unprotected"),
        pytest.param(3, [OURS, OURS, OURS | {"vmid": 102}], [], id="another guest's"),
        pytest.param(3, [OURS, OURS, OURS | {"subtype": "qemu"}], [], id="a VM's"),
    ],
)
def test_a_new_backup_displaces_as_few_of_ours_as_it_must(
    tmp_path: Path, most: int, backups: list, removed: list[int]
) -> None:
    node = BackupNode(most=most)
    node.add(*backups)
    assert patch(tmp_path, node) is Outcome.OK
    assert node.removed() == removed


@pytest.mark.parametrize(("second", "removed"), [(NO_NOTE, [1]), (THEIRS, [2])])
def test_a_recorded_backup_is_ours_until_the_admin_writes_a_note(
    tmp_path: Path, second: dict, removed: list[int]
) -> None:
    node, records = BackupNode(), record(tmp_path, "store:1")
    node.add(OURS, second, OURS)
    patch(tmp_path, node)
    assert node.removed() == removed
    assert (backup_name("store:1") in [one.name for one in records.of(101)]) is (second is THEIRS)


def test_an_order_that_keeps_backups_removes_none_and_records_none(tmp_path: Path) -> None:
    node = BackupNode()
    node.add(OURS, OURS, OURS)
    assert patch(tmp_path, node, keep_backups=True) is Outcome.OK
    assert node.removed() == []
    assert Records(tmp_path / "jobs", BACKUPS).of(101) == []


def test_a_full_storage_gets_no_backup_and_loses_none(tmp_path: Path) -> None:
    node = BackupNode(room=1)
    node.add(OURS, OURS, OURS)
    assert patch(tmp_path, node) is Outcome.UNPROTECTED
    assert len(node.backups) == 3


@pytest.mark.parametrize(("size", "outcome"), [(1, Outcome.UNPROTECTED), (5, Outcome.OK)])
def test_an_unfinished_backup_protects_no_patch(tmp_path: Path, size: int, outcome: Outcome) -> None:
    node = BackupNode()
    node.add({"format": "pbs-ct", "size": size, "ctime": node.clock()})
    assert patch(tmp_path, node, backup_storage="") is outcome


@pytest.mark.parametrize(("room", "outcome"), [(MIN_FREE_BYTES, Outcome.OK), (MIN_FREE_BYTES - 1, Outcome.UNPROTECTED)])
def test_a_backup_needs_no_more_than_the_minimum_of_room(tmp_path: Path, room: int, outcome: Outcome) -> None:
    assert patch(tmp_path, BackupNode(room=room)) is outcome


@pytest.mark.parametrize(("age", "outcome"), [(3600, Outcome.OK), (3601, Outcome.UNPROTECTED)])
def test_a_backup_protects_a_patch_up_to_its_maximum_age(tmp_path: Path, age: int, outcome: Outcome) -> None:
    node = BackupNode()
    node.add({"ctime": node.clock() - age})
    assert patch(tmp_path, node, backup_storage="", backup_max_age_hours=1) is outcome


@pytest.mark.parametrize("missing", ["", "size", "ctime", "vmid"])
def test_a_backup_without_size_time_or_guest_does_not_protect_a_patch(tmp_path: Path, missing: str) -> None:
    node = BackupNode()
    node.add({"ctime": int(node.clock())})
    node.backups[0].pop(missing, None)
    outcome = patch(tmp_path, node, backup_storage="", backup_max_age_hours=24)
    assert outcome is (Outcome.UNPROTECTED if missing else Outcome.OK)


@pytest.mark.parametrize(("backups", "removed"), [([THEIRS, OURS, OURS], []), ([OURS, OURS, OURS], [1])])
def test_a_kept_state_of_a_later_job_never_replaces_the_backup_of_the_last_patch(
    tmp_path: Path, backups: list[dict[str, Any]], removed: list[int]
) -> None:
    node = BackupNode()
    node.add(*backups)
    context = Play(tmp_path, Plan(), node).context()
    site = method.Site(pve=context.pve, root=context.root, base="")
    keeper = keeping.Keeper(site=site, journal=context.journal, jobs_dir=tmp_path / "jobs", job_id="undo-1", now=0)
    plan = method.Plan(method="backup", guest=context.pve.find(), volumes={}, storages={}, backup_storage="store")
    keeping.keep(keeper, plan, "downgrade")
    assert node.removed() == removed


def test_no_needed_backup_makes_room_for_a_patch_or_for_a_later_kept_state(tmp_path: Path) -> None:
    node = BackupNode(most=4)
    node.add(OURS, OURS, OURS, OURS)
    record(tmp_path, "store:1")
    assert patch(tmp_path, node, needed_copies=[backup_name("store:1")]) is Outcome.OK
    assert node.removed() == [2]
    node.backups[-1].update(OURS, protected=1)
    context = Play(tmp_path / "later", Plan(), node).context()
    site = method.Site(pve=context.pve, root=context.root, base="")
    keeper = keeping.Keeper(site=site, journal=context.journal, jobs_dir=tmp_path / "jobs", job_id="undo-1", now=0)
    plan = method.Plan(method="backup", guest=context.pve.find(), volumes={}, storages={}, backup_storage="store")
    keeping.keep(keeper, plan, "downgrade")
    assert node.removed() == [2, 3]


KEPT = {"notes": kept_state.description("rollback-1", "rollback")}


def protected_by(folder: Path, node: GuestNode, **plan: Any) -> str:
    """Return the volume of the backup on which a patch relies; empty if it has none."""
    context = Play(folder, Plan(**{"protect": "require-backup"} | plan), node).context()
    with suppress(StepFailed, Skip):
        protection.protect(context)
    return context.journal.facts.protection.name


@pytest.mark.parametrize(("backups", "removed"), [([OURS, KEPT, OURS], [2]), ([KEPT, OURS, KEPT], [])])
def test_the_backup_of_a_kept_state_makes_no_room_for_a_patch(tmp_path: Path, backups: list, removed: list) -> None:
    node = BackupNode()
    node.add(*backups)
    protected_by(tmp_path, node, backup_storage="store")
    assert node.removed() == removed


def test_a_record_of_another_guest_does_not_make_a_backup_ours(tmp_path: Path) -> None:
    node = BackupNode()
    node.add(OURS, NO_NOTE, OURS)
    Records(tmp_path / "jobs", BACKUPS).add(Record(vmid=102, name=backup_name("store:1"), job_id="patch-1", made=0))
    protected_by(tmp_path, node, backup_storage="store")
    assert node.removed() == [2]


def test_the_records_follow_the_backups_that_the_last_order_names_as_needed(tmp_path: Path) -> None:
    node, records, names = BackupNode(), Records(tmp_path / "jobs", BACKUPS), ["nanny-a", "nanny-b", "nanny-c"]
    for name, was_needed in zip(names, (True, True, False), strict=True):
        records.add(Record(vmid=101, name=name, job_id="patch-1", made=0, pinned=was_needed))
    protected_by(tmp_path, node, backup_storage="store", needed_copies=names[1:])
    assert [one.name for one in records.of(101) if one.pinned] == names[1:]


@dataclass
class TwoStorages(GuestNode):
    """The storages a and b each have one backup, and that on b is newer; None stands for one that is offline."""

    listed: dict[str, dict[str, Any] | None] = field(default_factory=dict)

    def get(self, path: str, /, **parameters: Any) -> Any:
        if path == "nodes/pve1/storage":
            return [{"storage": name} for name in "ab"]
        if not path.endswith("/content"):
            return super().get(path, **parameters)
        name = path.split("/")[-2]
        if (fields := self.listed.get(name, {})) is None:
            raise ProxmoxError(f"storage '{name}' is not online")
        return [{"volid": f"{name}:0", "vmid": 101, "size": 5, "ctime": self.clock() - 60 * (name == "a")} | fields]


@pytest.mark.parametrize(
    ("listed", "served", "volume"),
    [
        pytest.param({}, [], "b:0", id="the newest"),
        pytest.param({"b": OURS}, [], "b:0", id="that of a patch"),
        pytest.param({"b": KEPT}, [], "a:0", id="a kept state"),
        pytest.param({"a": KEPT, "b": KEPT}, [], "", id="only kept states"),
        pytest.param({"b": {"ctime": 0}}, [], "a:0", id="an old one on the last storage"),
        pytest.param({"a": None}, [], "b:0", id="the first is offline"),
        pytest.param({"a": None, "b": None}, [], "", id="all are offline"),
        pytest.param({}, ["a"], "b:0", id="it serves the first"),
        pytest.param({}, ["c", "b"], "a:0", id="it serves the second"),
    ],
)
def test_a_patch_relies_on_the_newest_backup_of_a_sound_guest_that_could_be_restored(
    tmp_path: Path, listed: dict, served: list[str], volume: str
) -> None:
    assert protected_by(tmp_path, TwoStorages(listed=listed), served_storages=served, backup_max_age_hours=1) == volume


def test_an_older_backup_does_not_pass_for_one_that_vzdump_has_not_written(tmp_path: Path) -> None:
    node = BackupNode()
    node.add(OURS)
    node._back_up = lambda _: None
    assert protected_by(tmp_path, node, backup_storage="store") == ""
    assert Records(tmp_path / "jobs", BACKUPS).of(101) == []
