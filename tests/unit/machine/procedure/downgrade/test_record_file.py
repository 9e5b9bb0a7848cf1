"""The copy of the record follows a guest through its cluster, and no trouble with it harms a patch."""

import errno
import os
import threading
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from nanny_ops.machine.procedure import access
from nanny_ops.machine.procedure.downgrade import record_file
from nanny_ops.machine.system import atomic_file
from tests.unit.machine.procedure.downgrade.apt_guest import AptGuest

pytestmark = pytest.mark.safeguard


@pytest.fixture(autouse=True)
def shared(guest: AptGuest) -> Path:
    (guest.pmxcfs / "priv").mkdir(parents=True)
    (guest.pmxcfs / ".members").write_text('{"cluster": {"quorate": 1}}')
    return guest.pmxcfs / record_file.SHARED_FOLDER


def test_the_record_follows_a_guest_through_its_cluster(guest: AptGuest, tmp_path: Path) -> None:
    guest.patch("2")
    guest.patch("3")
    guest.node_dir = tmp_path / "other"
    assert guest.downgrade().outcome == "ok"
    guest.node_dir = tmp_path  # whose own copy would allow a second step
    assert guest.downgrade().outcome == "refused"


def test_a_read_only_cluster_file_system_leaves_the_record_on_its_node(
    guest: AptGuest, shared: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write = atomic_file.replace

    def refuse(path: Path, content: bytes) -> None:
        if path.parent == shared:
            raise OSError(errno.EACCES, "Permission denied")
        write(path, content)

    monkeypatch.setattr(atomic_file, "replace", refuse)
    assert guest.patch("2").outcome == "ok"
    assert "Permission denied" in " ".join(guest.report.notes)
    assert guest.downgrade().outcome == "ok"


def test_a_cluster_file_system_that_hangs_holds_no_patch_up(
    guest: AptGuest, shared: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write, has_ended = record_file.write, threading.Event()
    monkeypatch.setattr(record_file, "SECONDS", 0.05)
    monkeypatch.setattr(
        record_file, "write", lambda path, content: has_ended.wait() if path.parent == shared else write(path, content)
    )
    result = guest.patch("2")
    has_ended.set()
    assert result.outcome == "ok"
    assert "does not answer" in " ".join(guest.report.notes)


def test_the_copies_of_all_guests_have_a_limit(guest: AptGuest, shared: Path) -> None:
    shared.mkdir()
    with (shared / "999").open("wb") as other:
        other.truncate(record_file.MAX_ALL_SHARED)
    guest.patch("2")
    assert [path.name for path in shared.iterdir()] == ["999"]
    assert guest.downgrade().outcome == "ok"


@pytest.mark.parametrize("is_installed", [False, True])
def test_only_an_installed_agent_writes_to_the_usual_mount_point(
    guest: AptGuest, shared: Path, monkeypatch: pytest.MonkeyPatch, is_installed: bool
) -> None:
    monkeypatch.setattr(record_file, "PMXCFS", guest.pmxcfs)
    if is_installed:
        monkeypatch.setattr(record_file, "STATE_DIRS", str(guest.node_dir))
    guest.patch("2")
    assert shared.exists() is is_installed


def test_a_copy_that_has_become_too_large_is_removed(shared: Path) -> None:
    record_file.write_shared(shared / "101", bytes(record_file.MAX_SHARED))
    assert (shared / "101").exists()
    for _ in range(2):
        record_file.write_shared(shared / "101", bytes(record_file.MAX_SHARED + 1))
    assert not (shared / "101").exists()


def test_the_record_of_another_guest_is_removed_only_after_14_days(shared: Path) -> None:
    for name, days in {"101": 13.9, "102": 14.1}.items():
        record_file.write(shared / name, b"old")
        os.utime(shared / name, (time.time() - days * 86_400,) * 2)
    assert record_file.write(shared / "103", b"newer") == len(b"oldnewer")
    assert sorted(path.name for path in shared.iterdir()) == ["101", "103"]


def test_each_guest_of_a_cluster_has_its_own_copy_and_a_host_has_none(guest: AptGuest, shared: Path) -> None:
    for vmid, path in ((101, shared / "101"), (None, None), (102, shared / "102")):
        guest.job["vmid"] = vmid
        assert record_file.shared_path(guest.workflow().context) == path
    (guest.pmxcfs / ".members").write_text("{}")
    assert record_file.shared_path(guest.workflow().context) is None


def test_a_copy_that_just_fills_the_limit_of_all_stays(shared: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(record_file, "MAX_ALL_SHARED", 6)
    for name in ("101", "102", "103"):
        record_file.write_shared(shared / name, b"abc")
    assert sorted(path.name for path in shared.iterdir()) == ["101", "102"]


def test_the_mount_point_in_the_settings_of_jobs_comes_first(
    guest: AptGuest, shared: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings, guest.pmxcfs = SimpleNamespace(pmxcfs=guest.pmxcfs), tmp_path / "usual"
    monkeypatch.setattr(access, "read", lambda _: settings)
    assert record_file.shared_path(guest.workflow().context) == shared / "101"
