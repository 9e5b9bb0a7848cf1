"""Every way of uninstalling the agent disarms a trial, and names the pin that stays."""

import json
import os
import shutil
import subprocess
import sys
from dataclasses import asdict, replace
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

import nanny_ops
from nanny_ops.cli.node.join import leave
from nanny_ops.errors import MachineError
from nanny_ops.machine.kernel_trial import esp, grub, pin, state, uninstall, units
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.protocol.kernel_trial import KernelPin
from tests.fakes.boot_disk import NEW, OLD, BootDisk, grub_menu
from tests.support.processes import TIME_LIMIT

REPOSITORY = Path(nanny_ops.__file__).parents[1]
UUID = "ABCD-1234"
UNPIN = "proxmox-boot-tool kernel unpin && proxmox-boot-tool refresh"
TRIAL = state.TrialRecord(job_id="r", phase="armed", old_kernel=OLD, new_kernel=NEW, armed_in="boot-1")
#: Runs the module that an uninstaller names, on the temporary root; the other modules are only recorded.
PYTHON = """
import importlib, pathlib, sys
sys.path.insert(0, {library!r})
from nanny_ops.machine.kernel_trial.node import Node
name, folder = sys.argv[sys.argv.index("-m") + 1], pathlib.Path(__file__).parent
if "kernel_trial" not in name:
    (folder / name.rpartition(".")[2]).touch()
    sys.exit(3 if name.endswith("open_runs") and (folder / "run-is-open").exists() else 0)
module = importlib.import_module(name)
sys.exit(module.main(Node(pathlib.Path({root!r}), path={path!r})))
"""


@pytest.fixture
def disk(tmp_path: Path) -> BootDisk:
    """A node with GRUB on one mounted ESP, an installed agent and no trial."""
    disk = BootDisk(tmp_path)
    disk.write(esp.TOOL_LIST, UUID)
    disk.write("dev/sda2")
    disk.link(f"dev/disk/by-uuid/{UUID}", "../../sda2")
    disk.write("proc/mounts", "/dev/sda2 /boot/efi vfat rw 0 0\n")
    disk.write("proc/sys/kernel/random/boot_id", "boot-1")
    disk.write("boot/efi/grub/grub.cfg", grub_menu(NEW, OLD))
    program = PYTHON.format(library=str(REPOSITORY), root=str(disk.root), path=str(tmp_path / "bin"))
    (tmp_path / "agent/lib").mkdir(parents=True)
    (tmp_path / "agent/bin").mkdir()
    (tmp_path / "python.py").write_text(program)
    (tmp_path / "agent/bin/python").write_text(f'#!/bin/sh\nexec "{sys.executable}" "{tmp_path}/python.py" "$@"\n')
    (tmp_path / "agent/bin/python").chmod(0o755)
    return disk


def node_of(disk: BootDisk) -> Node:
    return Node(disk.root, path=str(disk.folder / "bin"))


def arm(disk: BootDisk) -> None:
    state.write(node_of(disk), TRIAL)
    units.install(node_of(disk), 60)
    folder = disk.root / "boot/efi"
    grub.arm([grub.Menu("ESP", folder)], esp.Esp(UUID, folder), OLD, NEW, 900)


def set_pin(disk: BootDisk) -> None:
    own = KernelPin(kernel=OLD, instead_of=NEW, cause="trial", since="2027-01-01T00:00:00Z")
    disk.write(pin.RECORD, json.dumps(asdict(own)))
    disk.write(pin.PIN, f"{OLD}\n")


def break_esp(disk: BootDisk) -> None:
    disk.write("proc/mounts", "")
    disk.program("mount", "echo 'mount: cannot read superblock' >&2; exit 32")


def files(disk: BootDisk) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in disk.root.rglob("*") if path.is_file()}


def relocated(disk: BootDisk, source: str) -> str:
    """Return the text of an uninstaller whose system paths are in the test's folder."""
    text = (REPOSITORY / source).read_text().replace("/opt/nanny-agent", str(disk.folder / "agent"))
    for path in ("/run/", "/etc/", "/usr/local/"):
        text = text.replace(path, f"{disk.folder}/system{path}")
    return text


def started(*argv: object, **variables: str) -> "subprocess.CompletedProcess[str]":
    environ = os.environ | variables
    words = [str(word) for word in argv]
    return subprocess.run(
        words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIME_LIMIT, env=environ, check=False
    )


def prerm(disk: BootDisk, *arguments: str) -> "subprocess.CompletedProcess[str]":
    return started("sh", "-c", relocated(disk, "packaging/debian/prerm"), "prerm", *(arguments or ["remove"]))


def wheelhouse(disk: BootDisk) -> "subprocess.CompletedProcess[str]":
    for name, source in (("install.sh", "install.sh"), ("product.sh", "agent.sh")):
        (disk.folder / name).write_text(relocated(disk, f"packaging/wheelhouse/{source}"))
    (disk.folder / "system/etc/systemd/system").mkdir(parents=True)
    (disk.folder / "system/etc/systemd/system/nanny-agent.service").touch()
    return started("sh", disk.folder / "install.sh", "--remove")


def role(disk: BootDisk) -> "subprocess.CompletedProcess[str]":
    source = "ansible/collections/ansible_collections/nanny/ops/roles/agent/tasks/absent.yml"
    tasks = [task for task in yaml.safe_load(relocated(disk, source)) if "agent_kernel_trial" in str(task)]
    play = {"hosts": "localhost", "gather_facts": False, "tasks": tasks}
    (disk.folder / "play.yml").write_text(yaml.safe_dump([play]))
    home = str(disk.folder / "ansible")
    program = Path(sys.executable).with_name("ansible-playbook")
    return started(program, disk.folder / "play.yml", ANSIBLE_HOME=home, ANSIBLE_REMOTE_TMP=home, LC_ALL="C.UTF-8")


WAYS = pytest.mark.parametrize("way", [prerm, wheelhouse, role])


@WAYS
def test_a_trial_is_disarmed_and_our_pin_is_named(disk: BootDisk, way) -> None:
    set_pin(disk)
    before = files(disk)
    arm(disk)
    done = way(disk)
    assert done.returncode == 0, done.stdout + done.stderr
    assert files(disk) == before
    assert "was disarmed" in done.stdout
    assert f"{OLD} stays pinned" in done.stdout
    assert UNPIN in done.stdout


@WAYS
def test_the_agent_stays_if_the_trial_cannot_be_disarmed(disk: BootDisk, way) -> None:
    arm(disk)
    break_esp(disk)
    done = way(disk)
    assert done.returncode != 0
    assert "cannot read superblock" in done.stdout + done.stderr
    assert units.exist(node_of(disk))
    assert (disk.folder / "agent/bin/python").exists()


@pytest.mark.parametrize("way", [prerm, wheelhouse])
@pytest.mark.parametrize("is_open", [False, True])
def test_an_uninstaller_removes_the_pins_of_holds_unless_a_run_is_open(disk: BootDisk, way, is_open: bool) -> None:
    if is_open:
        (disk.folder / "run-is-open").touch()
    assert (way(disk).returncode != 0, (disk.folder / "hold_pins").exists()) == (is_open, not is_open)


@WAYS
def test_a_damaged_agent_can_be_removed(disk: BootDisk, way) -> None:
    shutil.rmtree(disk.folder / "agent/bin")
    assert way(disk).returncode == 0


@pytest.mark.parametrize(("version", "stays"), [("0.8.0", False), ("0.9.0", True), ("0.10.0", True)])
def test_only_a_downgrade_of_the_package_disarms(disk: BootDisk, version: str, stays: bool) -> None:
    arm(disk)
    assert prerm(disk, "upgrade", version).returncode == 0
    assert units.exist(node_of(disk)) == stays


def test_the_files_of_an_admin_are_neither_changed_nor_named(disk: BootDisk, capsys: pytest.CaptureFixture) -> None:
    disk.write(pin.PIN, f"{OLD}\n")
    disk.write("boot/efi/grub/custom.cfg", "set timeout=1\n")
    break_esp(disk)
    before = files(disk)
    assert uninstall.main(node_of(disk)) == 0
    assert (files(disk), capsys.readouterr()) == (before, ("", ""))


def test_a_damaged_state_file_does_not_prevent_disarming_under_the_newest_kernel(disk: BootDisk) -> None:
    disk.write("proc/sys/kernel/osrelease", NEW)
    before = files(disk)
    arm(disk)
    disk.write(state.FILE, "{")
    assert uninstall.disarm(node_of(disk))
    assert files(disk) == before


def test_an_unreadable_pin_is_not_taken_for_no_pin(disk: BootDisk) -> None:
    (disk.root / pin.RECORD).mkdir()
    disk.write(pin.PIN, f"{OLD}\n")
    assert "unknown" in uninstall.describe_pin(node_of(disk))


def test_a_unit_that_changes_the_pin_is_not_stopped(disk: BootDisk) -> None:
    arm(disk)
    state.write(node_of(disk), replace(TRIAL, phase="decided"))
    (disk.root / "run/systemd/system").mkdir(parents=True)
    disk.program("systemctl", f'[ "$1" = show ] && echo active || : >"{disk.folder}/stopped"')
    ticks = iter(range(0, 10 * uninstall.PIN_WAIT, uninstall.PIN_WAIT // 2))
    with pytest.raises(MachineError, match="still changing the kernel pin"):
        uninstall.disarm(node_of(disk), Pace(tick=lambda: next(ticks), sleep=lambda _seconds: None))
    assert not (disk.folder / "stopped").exists()
    uninstall.disarm(node_of(disk), Pace(sleep=lambda _seconds: state.write(node_of(disk), TRIAL, phase="done")))
    assert not units.exist(node_of(disk))


def test_leave_disarms_and_names_our_pin(disk: BootDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leave, "NODE", node_of(disk))
    monkeypatch.setattr(leave.remains, "describe", lambda *_: "")
    removal = leave.Removal(SimpleNamespace(url="", state_dir=disk.folder, pmxcfs_root=disk.folder), None, None)
    set_pin(disk)
    before = files(disk)
    assert not [step for step in removal.plan() if "trial" in step.text]
    arm(disk)
    (disarming,) = [step for step in removal.plan() if "trial" in step.text]
    disarming.make()
    assert files(disk) == before
    removal.find_remains()
    assert UNPIN in "".join(removal.notes)
