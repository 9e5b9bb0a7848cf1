"""A stream has every volume or fails, and only the snapshots from which streams were written are destroyed."""

from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from nanny_ops.errors import MachineError, ProxmoxError
from nanny_ops.machine.proxmox import zfs, zfs_stream
from nanny_ops.machine.proxmox.zfs_stream import Source
from nanny_ops.machine.run import ProcessResult
from tests.unit.machine.procedure.stage import ended

pytestmark = pytest.mark.safeguard
NAME = "nanny-kept-2-zfs"
DATASETS = ("tank/vm-101-disk-0", "tank/vm-101-disk-1", "fast/vm-101-disk-2")
OTHERS = ("nanny-1", "nanny-kept-1", "nanny-1-zfs", "nightly-zfs")


@dataclass
class Pools:
    """Each dataset has the snapshots :data:`OTHERS`; ``last_send`` is the end of the stream of the last one."""

    snapshots: dict[str, list[str]] = field(default_factory=lambda: {name: list(OTHERS) for name in DATASETS})
    taken: list[list[str]] = field(default_factory=list)
    last_send: ProcessResult | MachineError = field(default_factory=lambda: ended(0))

    def run(self, argv: list[str], **_: object) -> ProcessResult:
        if argv[1] == "snapshot":
            self.taken.append(argv[2:])
        for dataset, name in (word.split("@") for word in argv[2:]):
            (list.append if argv[1] == "snapshot" else list.remove)(self.snapshots[dataset], name)
        return ended(0)

    def send(self, argv: list[str], *, stdout: Path, stderr: Path, **_: object) -> ProcessResult:
        stdout.write_text(" ".join(argv[-3:]))
        stderr.touch()
        end = self.last_send if argv[-1].startswith(DATASETS[-1]) else ended(0)
        if isinstance(end, MachineError):
            raise end
        return replace(end, argv=tuple(argv))

    def list_snapshots(self, dataset: str) -> list[zfs.ZfsSnapshot]:
        return [zfs.ZfsSnapshot(dataset, name, 0) for name in self.snapshots[dataset]]


@pytest.fixture
def pools(monkeypatch: pytest.MonkeyPatch) -> Pools:
    made = Pools()
    monkeypatch.setattr(zfs_stream, "run", made.run)
    monkeypatch.setattr(zfs_stream, "run_to_files", made.send)
    monkeypatch.setattr(zfs, "list_snapshots", made.list_snapshots)
    return made


def test_each_volume_gets_its_own_stream_and_keeps_all_other_snapshots(pools: Pools, tmp_path: Path) -> None:
    pools.snapshots[DATASETS[1]].append("nanny-kept-1-zfs")  # of a killed job
    zfs_stream.save([Source(dataset, tmp_path) for dataset in DATASETS], "nanny-1", NAME)
    folder = tmp_path / zfs_stream.FOLDER / NAME
    assert {file.name: file.read_text() for file in folder.iterdir()} == {
        f"vm-101-disk-{number}.zfs": f"-i {dataset}@nanny-1 {dataset}@{NAME}" for number, dataset in enumerate(DATASETS)
    }
    assert pools.taken == [[f"{dataset}@{NAME}" for dataset in part] for part in (DATASETS[:2], DATASETS[2:])]
    assert pools.snapshots == Pools().snapshots
    assert [one.stat().st_mode & 0o777 for one in (folder, folder.parent)] == [0o700, 0o700]


@pytest.mark.parametrize(
    "end",
    [ended(1), ended(None), ended(0, write_error="No space left on device"), MachineError("zfs is missing.")],
    ids=["error", "timeout", "full disk", "no program"],
)
def test_a_failed_stream_of_the_last_volume_fails_the_state_and_leaves_no_snapshot(
    pools: Pools, tmp_path: Path, end: ProcessResult | MachineError
) -> None:
    pools.last_send = end
    with pytest.raises(ProxmoxError):
        zfs_stream.save([Source(dataset, tmp_path) for dataset in DATASETS], "nanny-1", NAME)
    assert (tmp_path / zfs_stream.FOLDER / NAME / zfs_stream.LOG).exists()
    assert pools.snapshots == Pools().snapshots


@pytest.mark.parametrize(
    ("path", "is_folder"),
    [
        (f"/tank/nanny-kept/{NAME}", True),
        (f"tank/nanny-kept/{NAME}", False),
        (f"/tank/photos/{NAME}", False),
        (f"/tank/nanny-kept/{NAME}/photos", False),
        ("/tank/nanny-kept/photos", False),
        ("/tank/nanny-kept/..", False),
        ("/tank/nanny-kept", False),
        ("", False),
    ],
)
def test_only_the_folder_of_a_kept_state_is_taken_for_one(path: str, is_folder: bool) -> None:
    assert zfs_stream.is_folder(Path(path)) is is_folder
