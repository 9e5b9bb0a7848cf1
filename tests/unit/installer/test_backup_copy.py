"""The job that copies backups to the node; a folder stands for the container."""

import os
from pathlib import Path

import pytest

from nanny_ops.control.admin import backup
from nanny_ops.control.playbooks.folder import Folders
from nanny_ops.installer import backup_copy
from nanny_ops.installer.container import NOTE
from nanny_ops.installer.host import Host

pytestmark = pytest.mark.process
PCT = '#!/bin/sh\ncase $1 in config) cat config ;; status) echo "status: running" ;; exec) shift 3; "$@" ;; esac\n'


@pytest.fixture
def source(tmp_path: Path) -> Path:
    (folder := tmp_path / "the admin's backups").mkdir()
    (folder / "other.tar.gz").touch()
    return folder


@pytest.fixture
def node(tmp_path: Path, source: Path, monkeypatch: pytest.MonkeyPatch) -> Host:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(backup_copy, "JOB", str(tmp_path / "cron/job"))
    monkeypatch.setattr(backup_copy, "COPIES", str(tmp_path / "copies"))
    (tmp_path / "pct").write_text(PCT)
    (tmp_path / "pct").chmod(0o755)
    node = Host({"PATH": f"{tmp_path}:{os.defpath}"})
    backup_copy.set_up(node, 100, str(source))
    return node


def test_the_node_keeps_three_copies_of_each_container(tmp_path: Path, node: Host, source: Path) -> None:
    assert backup_copy.newest(node) == ""

    for day, (mac, note) in enumerate([("01", NOTE), *[("02", NOTE)] * 4, ("03", "another guest")], 1):
        (tmp_path / "config").write_text(f"description: {note}%0A\nnet0: name=eth0,hwaddr=BC:24:11:00:00:{mac}\n")
        (source / f"nanny-ops-2026010{day}T023000Z.tar.gz").write_text(str(day))
        assert node.must(backup_copy.JOB) == ""
    assert Path(backup_copy.newest(node)).read_text() == "5"

    (tmp_path / "config").write_text(f"description: {NOTE}")
    (source / "nanny-ops-20260109T023000Z.tar.gz").mkdir()
    assert b"was not copied" in node.run(backup_copy.JOB).stderr
    copies = sorted(tmp_path.glob("copies/*/*"))
    assert [(file.read_text(), file.stat().st_mode & 0o777) for file in copies] == [(day, 0o600) for day in "1345"]

    (tmp_path / "config").unlink()  # the container has moved
    assert node.run(backup_copy.JOB).stderr == b""
    for is_told in (True, False):
        os.utime(tmp_path / "copies/.away-100", (0, 0))
        assert (b"has left this node" in node.run(backup_copy.JOB).stderr) == is_told
    assert Path(backup_copy.newest(node)).read_text() == "5"


def test_the_last_copy_of_a_lost_data_directory_stays_and_is_named(tmp_path: Path, node: Host, source: Path) -> None:
    (tmp_path / "config").write_text(f"description: {NOTE}")
    manifest = backup.Manifest(version="1", revision="1", kind="sqlite", made_at="")

    def night(day: int, data: str) -> bytes:
        assert Folders(tmp_path / data / "playbooks").home
        backup.pack(source / f"nanny-ops-202601{day}T023000Z.tar.gz", manifest, tmp_path / "config", tmp_path / data)
        return node.run(backup_copy.JOB).stderr

    (mail,) = filter(None, [night(day, data) for day, data in enumerate("aabbbb", 11)])
    (kept,) = tmp_path.glob("copies/*/earlier/*")
    assert "20260112" in kept.name
    assert str(kept) in mail.decode()

    for day, data in enumerate("cdef", 21):
        night(day, data)
    assert len(list(kept.parent.iterdir())) == 3, "a container cannot fill its node"
