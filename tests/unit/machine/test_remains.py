"""The list of what remains after an uninstall, read through the lab's ``pvesh`` and a ``pct`` that runs on folders."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.storage import Storage, Volume
from nanny_ops.machine import remains
from nanny_ops.machine.procedure import snapshot_record
from nanny_ops.machine.procedure.downgrade import installed, record_file
from nanny_ops.machine.procedure.pins.record import Record
from nanny_ops.machine.proxmox.zfs_stream import Source
from nanny_ops.machine.release import download
from nanny_ops.patch_scripts.assembled import assembled
from nanny_ops.protocol import pins, snapshot
from tests.support.processes import TIME_LIMIT
from tests.support.tree import ROOT

pytestmark = pytest.mark.process
OURS = snapshot.description("patch-1")
#: A running container is a folder, in which the relative paths of the fixture ``node`` are found.
PCT = """[ -d "{0}/$2" ] || {{ echo "container '$2' not running!" >&2; exit 255; }}
cd "{0}/$2" && shift 3 && exec "$@"
"""
QM = """echo "QEMU guest agent is not running" >&2; exit 255"""


def program(folder: Path, name: str, text: str) -> None:
    (folder / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
    (folder / "bin" / name).chmod(0o755)


def guest(folder: Path, path: str, sections: dict[str, str] | None = None, config: str = "memory: 512") -> Path:
    """Write a guest's configuration, and return the folder of the running guest."""
    file = folder / "pve/nodes" / path
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(f"{config}\n" + "".join(f"\n[{name}]\n#{text}\n" for name, text in (sections or {}).items()))
    (folder / file.stem).mkdir()
    return folder / file.stem


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for folder in ("bin", "pve/nodes/pve1"):
        (tmp_path / folder).mkdir(parents=True)
    for name, text in {"pct": PCT.format(tmp_path), "qm": QM, "pvesh": "echo '[]'", "docker": ""}.items():
        program(tmp_path, name, text)
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{os.environ['PATH']}")
    monkeypatch.setattr(remains, "CACHES", ("cache-a", "cache-b"))
    monkeypatch.setattr(remains, "PIN_FILE", "pin-file")
    monkeypatch.setattr(remains, "PING_FILE", "ping-file")
    return tmp_path


@pytest.fixture
def lab(node: Path) -> Iterator[Lab]:
    with Lab(LabPlan(nodes=2, guests=2, real=0), node / "lab") as made:
        shutil.copy(made.nodes[0].bin_dir / "pvesh", node / "bin/pvesh")
        yield made


def listed(node: Path, heading: str) -> list[str]:
    below = remains.describe("pve1", node / "pve", [node / "state"]).partition(f"{heading}\n")[2].splitlines()
    end = next((number for number, line in enumerate(below) if not line.startswith(" ")), len(below))
    return [line.strip() for line in below[:end]]


def test_the_names_are_those_that_the_jobs_use() -> None:
    assert (remains.PIN_FILE, remains.STATE_DIRS) == (pins.PIN_FILE, record_file.STATE_DIRS)
    assert remains.SHARED_FOLDER == record_file.SHARED_FOLDER
    assert {installed.SAVED_PACKAGES, download.PLACE} < set(remains.CACHES)
    scripts = assembled("apt.sh").decode() + (ROOT / "nanny_ops/machine/procedure/updaters/launch.sh").read_text()
    scripts += "".join(file.read_text() for file in (ROOT / "nanny_ops/patch_scripts").glob("apt_release*.sh"))
    assert [path for path in (*remains.CACHES, remains.PING_FILE) if path not in scripts] == []


def test_a_clean_node_lists_nothing(node: Path) -> None:
    guest(node, "pve1/lxc/101.conf", {"mine": OURS, "nanny-test": "by hand"})
    guest(node, "pve1/lxc/102.conf", config="template: 1").rmdir()
    guest(node, "pve1/qemu-server/201.conf", config="agent: 1\nostype: win11")
    guest(node, "pve1/qemu-server/202.conf", config="agent: enabled=0,fstrim_cloned_disks=1")
    assert remains.describe("pve1", node / "pve", [node / "state"]) == ""


def test_each_snapshot_of_this_node_gets_its_command(node: Path) -> None:
    guest(node, "pve1/lxc/101.conf", {"nanny-a1": OURS, f"nanny-a2{snapshot.BIND}": OURS})
    guest(node, "pve1/qemu-server/201.conf", {"nanny-b2": OURS})
    guest(node, "pve2/lxc/102.conf", {"nanny-c3": OURS})
    wanted = [("pct", 101, "nanny-a1"), ("pct", 101, f"nanny-a2{snapshot.BIND}"), ("qm", 201, "nanny-b2")]
    assert listed(node, remains.SNAPSHOTS) == [snapshot.removal_command(*one) for one in wanted]


def test_the_commands_remove_the_files_in_a_guest(node: Path) -> None:
    inside = guest(node, "pve1/lxc/101.conf")
    (inside / "cache-b/lists").mkdir(parents=True)
    for name in ("pin-file", "ping-file", "data"):
        (inside / name).touch()
    (node / "state").mkdir()
    Record(node / "state/jobs", 101).note_seen(["app=2"])
    commands = [line for heading in (remains.PINS, remains.FILES, remains.SETTINGS) for line in listed(node, heading)]
    assert commands[0] == "pct exec 101 -- rm -f pin-file  # app=2"
    subprocess.run(["sh", "-ec", "\n".join(commands)], check=True, timeout=TIME_LIMIT)
    assert [path.name for path in inside.iterdir()] == ["data"]
    assert remains.describe("pve1", node / "pve", [node / "state"]) == ""


def test_the_record_of_recent_updates_is_listed_unless_the_caller_removes_it(node: Path) -> None:
    record = node / "pve" / record_file.SHARED_FOLDER
    record.mkdir(parents=True)
    assert listed(node, remains.RECORD) == [f"rm -rf {record}"]
    assert remains.describe("pve1", node / "pve", [], [str(record)]) == ""
    shutil.rmtree(record.parent)
    record.parent.touch()
    assert listed(node, remains.UNKNOWN) == [f"{record} cannot be read: Not a directory."]


def test_a_vm_is_read_through_its_guest_agent(node: Path) -> None:
    guest(node, "pve1/qemu-server/201.conf", config="agent: enabled=1")
    assert "QEMU guest agent is not running" in listed(node, remains.UNKNOWN)[0]
    program(node, "qm", """printf %s '{"pid": 7}'""")  # its answer after the time limit
    assert "did not finish" in listed(node, remains.UNKNOWN)[0]
    program(node, "qm", r"""printf %s '{"exitcode": 0, "exited": 1, "out-data": "cache-a\n/home\nend\n"}'""")
    assert listed(node, remains.FILES) == ["qm guest exec 201 -- rm -rf cache-a"]


def test_only_the_saved_images_are_listed(node: Path) -> None:
    program(node, "docker", "echo web:1; echo web:nanny-ops-saved-0a")
    assert listed(node, remains.IMAGES) == ["docker image rm web:nanny-ops-saved-0a"]
    program(node, "docker", "exit 1")
    assert "Docker, which does not answer" in listed(node, remains.UNKNOWN)[0]


def test_a_stopped_guest_is_unknown_and_keeps_its_recorded_pins(node: Path) -> None:
    guest(node, "pve1/lxc/101.conf").rmdir()
    (node / "state").mkdir()
    for vmid in (101, 105):
        Record(node / "state/jobs", vmid).note_seen(["app=2"])
    reason, command = listed(node, remains.UNKNOWN)
    assert ("not running" in reason, command) == (True, "pct exec 101 -- rm -rf cache-a cache-b")
    stopped, moved = listed(node, remains.PINS)
    assert (stopped, "Guest 105" in moved) == ("pct exec 101 -- rm -f pin-file  # app=2", True)


def test_each_failed_read_is_reported(node: Path) -> None:
    (node / "pve/nodes/pve1/lxc/101.conf").mkdir(parents=True)
    (node / "state").mkdir()
    (node / "state/pins").touch()
    program(node, "pvesh", "echo 'Connection refused' >&2; exit 255")
    config, storages, record = listed(node, remains.UNKNOWN)
    assert ("101.conf" in config, "Connection refused" in storages, "pins" in record) == (True, True, True)
    shutil.rmtree(node / "pve")  # as if the cluster file system were not mounted
    assert "The guests in" in listed(node, remains.UNKNOWN)[0]


def test_the_commands_remove_only_our_protected_backups_of_this_node(node: Path, lab: Lab) -> None:
    def backup(vmid: int, day: int, notes: str) -> Volume:
        volid = f"nas:backup/vzdump-lxc-{vmid}-2026_01_0{day}-00_00_00.tar.zst"
        return Volume(volid, "backup", "tar.zst", 1, day, vmid, notes, protected=True)

    ours = snapshot.backup_note("patch-1")
    others = [backup(901, 2, "by hand"), backup(902, 3, ours)]
    nas = lab.cluster.storages["nas"] = Storage("nas", shared=True, volumes={"": [backup(901, 1, ours), *others]})
    guest(node, "pve2/lxc/902.conf")
    (command,) = listed(node, remains.BACKUPS)
    subprocess.run(["sh", "-ec", command], check=True, timeout=TIME_LIMIT)
    assert nas.volumes[""] == others
    nas.offline.add("pve1")
    assert "The backups on nas cannot be read" in listed(node, remains.UNKNOWN)[0]


def test_the_streams_of_kept_states_are_listed_but_no_other_folder(node: Path) -> None:
    name = "nanny-kept-20270105163000-ab12-zfs"
    (folder := Source("tank/subvol-101-disk-0", node).folder(name)).mkdir(parents=True)
    record = snapshot_record.Record(vmid=101, name=name, job_id="r", made=1, folders=[str(folder), str(node)])
    (node / "kept").mkdir()
    snapshot_record.Records(node / "kept/jobs", snapshot_record.KEPT_STATES).add(record)
    assert f"{remains.STREAMS}\n  rm -r {folder}\n" in remains.describe("pve1", None, [node / "kept"]) + "\n"


def test_the_copy_in_the_collection_runs_without_the_product(node: Path) -> None:
    copy = ROOT / "ansible/collections/ansible_collections/nanny/ops/roles/agent/files/remains"
    program(node, "docker", "echo web:nanny-ops-saved-0a")
    argv = [sys.executable, "-I", "-S", "-"]
    done = subprocess.run(argv, input=copy.read_text(), capture_output=True, text=True, check=True, timeout=TIME_LIMIT)
    assert "docker image rm web:nanny-ops-saved-0a" in done.stdout
