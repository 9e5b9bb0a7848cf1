"""Machines with systemd: they boot, restart and lose their power; they run units and containers; nothing is left."""

import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from nanny_ops.lab import systemd_machine
from nanny_ops.lab.containment import machine_note, nspawn
from nanny_ops.lab.images.image import cache_dir, debian_image
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.systemd_machine import SystemdMachine
from nanny_ops.machine.run import run
from tests.machines.conftest import need_machines
from tests.support.machines.file_tree import DPKG_BACKUPS, differences, snapshot
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

pytestmark = pytest.mark.machine
SUITES = {"bookworm": "12.", "trixie": "13."}


@pytest.fixture(scope="module", params=SUITES)
def machine(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[SystemdMachine]:
    need_machines()
    cache = cache_dir(dict(os.environ))
    image = machine_image(cache, request.param)
    home = tmp_path_factory.mktemp(request.param)
    with SystemdMachine(image, home, binds={debian_image(cache): "/srv/guest"}) as made:
        version = made.must("cat", "/etc/debian_version")
        assert version.startswith(SUITES[request.param])
        yield made
    assert traces(made) == []


def traces(machine: SystemdMachine) -> list[str]:
    """Return what a machine has left on this host."""
    left = [str(path) for path in (machine.home, *nspawn.groups(machine.name)) if path.exists()]
    left += [line for line in Path("/proc/self/mounts").read_text().splitlines() if machine.name in line]
    links = run(["ip", "-oneline", "link"], timeout=TIME_LIMIT).stdout.decode()
    left += [line for line in links.splitlines() if machine.name in line]
    return left + [
        f"{parent}/{name}"
        for parent, *kinds in os.walk("/run/systemd/nspawn")
        for names in kinds
        for name in names
        if machine.name in name
    ]


def test_machine_boots_systemd_with_no_failed_units(machine: SystemdMachine) -> None:
    assert machine.must("systemctl", "is-system-running").strip() == "running"
    assert machine.must("cat", "/proc/1/comm").strip() == "systemd"
    assert machine.must("hostname").strip() == "pve1"
    assert "cgroup2" in machine.must("stat", "--file-system", "--format=%T", "/sys/fs/cgroup")


@pytest.mark.one_debian
def test_put_and_get_copy_files_and_snapshots_show_the_changes(machine: SystemdMachine, tmp_path: Path) -> None:
    changing = ("/var/log", "/var/lib/systemd", *DPKG_BACKUPS)
    before = snapshot(machine.rootfs, without=changing)
    machine.must("systemctl", "start", "dpkg-db-backup.service")  # as at midnight
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree/file").write_text("content")
    for place in ("/tmp/tree", "/opt/tree"):
        machine.put(tmp_path / "tree", place)
        assert machine.must("cat", f"{place}/file") == "content"
    machine.get("/tmp/tree/file", tmp_path / "back")
    assert (tmp_path / "back").read_text() == "content"
    seen = differences(before, snapshot(machine.rootfs, without=changing))
    assert seen == ["came: /opt/tree", "came: /opt/tree/file"]


def test_machine_reaches_the_host_and_has_no_default_route(machine: SystemdMachine) -> None:
    with socket.create_server((machine.host_address, 0)) as server:
        server.settimeout(TIME_LIMIT)
        port = server.getsockname()[1]
        ask = f"import socket; socket.create_connection(({machine.host_address!r}, {port}), 20).sendall(b'here')"
        machine.must("python3", "-c", ask)
        with server.accept()[0] as link:
            link.settimeout(TIME_LIMIT)
            assert link.recv(4) == b"here"
    assert "default" not in machine.must("ip", "route")


@pytest.mark.one_debian
def test_machine_survives_a_reboot_and_a_power_cut(machine: SystemdMachine) -> None:
    machine.must("sh", "-c", "echo kept >/opt/kept; sync")
    first = machine.must("cat", "/proc/sys/kernel/random/boot_id")
    machine.reboot()
    second = machine.must("cat", "/proc/sys/kernel/random/boot_id")
    machine.cut_power()
    assert not machine.running
    machine.boot()
    third = machine.must("cat", "/proc/sys/kernel/random/boot_id")
    assert len({first, second, third}) == 3
    assert machine.must("cat", "/opt/kept") == "kept\n"


ABANDONED = """
import sys, time
from pathlib import Path
from nanny_ops.lab.systemd_machine import SystemdMachine
machine = SystemdMachine(Path(sys.argv[1]), Path(sys.argv[2]), number=sys.argv[3])
machine.create()
machine.boot()
print("ready", flush=True)
time.sleep(600)
"""


@pytest.fixture
def own_notes(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A folder of notes that only this test clears; each other worker clears the common one when it starts."""
    with tempfile.TemporaryDirectory(dir=machine_note.FOLDER.parent) as name:
        monkeypatch.setattr(
            systemd_machine, "clear_abandoned", partial(machine_note.clear_abandoned, folder=Path(name))
        )
        yield Path(name)
        for note in Path(name).iterdir():  # the test has failed; the next run removes its machine
            note.rename(machine_note.FOLDER / note.name)


@pytest.mark.one_debian
def test_a_machine_whose_lab_was_killed_ends_and_is_cleared_away(
    machine: SystemdMachine, tmp_path: Path, own_notes: Path
) -> None:
    other = SystemdMachine(machine.image, tmp_path / "lab")
    argv = [sys.executable, "-c", ABANDONED, str(other.image), str(other.directory), other.number]
    with subprocess.Popen(argv, stdout=subprocess.PIPE) as lab:
        assert lab.stdout is not None
        assert lab.stdout.readline() == b"ready\n"
        assert nspawn.first_process(other.name) is not None
        (machine_note.FOLDER / other.name).rename(own_notes / other.name)
        lab.kill()
    until(lambda: not nspawn.members(other.name), "the machine ends with the process that booted it")
    assert traces(other) != []
    lock = systemd_machine._lock(other.rootfs)
    moved = (tmp_path / "lab").rename(tmp_path / "garbage")
    assert other.name in systemd_machine.remove_abandoned()
    assert not (moved / systemd_machine.FOLDER / other.name).exists()
    assert traces(other) == []
    assert not lock.exists()
    assert machine.must("systemctl", "is-system-running").strip() == "running"  # two at once do not meet
