"""An uninstall removes the pins of holds; with the real apt on folders, behind stand-ins for ``pct`` and ``qm``."""

import os
import shlex
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.cli.node.join import hold_pins
from nanny_ops.errors import MachineError
from nanny_ops.machine import remains
from nanny_ops.machine.procedure.pins import pin_file
from nanny_ops.machine.procedure.pins.pin_file import Content
from nanny_ops.machine.procedure.pins.record import Record
from tests.unit.machine.procedure.stage import ended
from tests.unit.machine.procedure.test_pins import Guest
from tests.unit.machine.test_remains import guest as configure
from tests.unit.machine.test_remains import program

pytestmark = [pytest.mark.safeguard, pytest.mark.process]
#: As the real qm, it exits with 0 whatever the result of the program.
QM = """import json, subprocess, sys
done = subprocess.run(sys.argv[sys.argv.index("--") + 1 :], capture_output=True, text=True)
print(json.dumps({"exited": 1, "exitcode": done.returncode, "out-data": done.stdout, "err-data": done.stderr}))"""


@pytest.fixture
def guest(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Guest:
    """Return the system of each running target. The hold of web and a faulty version of app are pinned."""
    for folder in ("bin", "system", "state"):
        (tmp_path / folder).mkdir()
    made = Guest(tmp_path / "system")
    pin_file.write(made, Content(add=["app=2"], holds=["web"]))
    enter = f"exec env {shlex.join(f'{name}={value}' for name, value in made.environment().items())}"
    stopped = """[ "$2" != 102 ] && [ "$2" != 103 ] || { echo "container '$2' not running!" >&2; exit 255; }"""
    program(tmp_path, "pct", f'{stopped}\nshift 3; {enter} "$@"')
    program(tmp_path, "qm", f'{enter} {sys.executable} -c {shlex.quote(QM)} "$@"')
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{os.environ['PATH']}")
    monkeypatch.setattr(hold_pins, "PIN_FILE", str(made.file))
    monkeypatch.setattr(hold_pins, "PIN_RECORD", str(tmp_path / "none"))
    monkeypatch.setattr(hold_pins, "Host", lambda: hold_pins.Lxc(103, os.environ))  # not this machine
    return made


def remove(folder: Path) -> str:
    return hold_pins.remove("pve1", folder / "pve", [folder / "state"])


@pytest.mark.parametrize("vmid", [None, 101, 201])
def test_a_hold_is_released_and_a_faulty_version_stays_pinned(
    guest: Guest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, vmid: int | None
) -> None:
    if vmid is None:
        monkeypatch.setattr(hold_pins, "Host", lambda: guest)
    else:
        configure(tmp_path, f"pve1/{'lxc' if vmid == 101 else 'qemu-server'}/{vmid}.conf", config="agent: 1")
    Record(tmp_path / "state/jobs", vmid).note_seen(["app=2", "web"])
    assert remove(tmp_path) == ""
    assert ("web" in guest.file.read_text(), "Package: app" in guest.file.read_text()) == (False, True)
    assert remains.read_pins([tmp_path / "state"], []) == {str(vmid or "host"): "app=2"}


def test_the_holds_that_stay_are_listed(guest: Guest, tmp_path: Path) -> None:
    for vmid in (101, 102, 103):  # the first has come from another node, and the last has no hold
        configure(tmp_path, f"pve1/lxc/{vmid}.conf")
    Record(tmp_path / "state/jobs", 102).note_seen(["app=2", "php*"])
    Path(f"{guest.file}~").mkdir()  # the file cannot be replaced
    _, unwritable, stopped = remove(tmp_path).splitlines()
    assert unwritable.startswith("  Guest 101 (unknown packages): ")
    assert stopped == "  Guest 102 (php*): container '102' not running!"
    assert remains.read_pins([tmp_path / "state"], []) == {"102": "app=2 php*"}


@pytest.fixture
def asked(monkeypatch: pytest.MonkeyPatch) -> dict[str, Mock]:
    """Replace the host and the guests 101 and 102, which have no hold; a target that is written to gets ``write``."""
    made = {name: Mock(command=Mock(return_value=ended(0, b"free\n"))) for name in ("host", "101", "102")}
    monkeypatch.setattr(hold_pins, "_commands", lambda target: made[target.name])
    monkeypatch.setattr(pin_file, "write", lambda target, content: target.write(content))
    return made


@pytest.mark.parametrize(
    ("answer", "seen", "is_written", "is_listed"),
    [
        pytest.param(ended(0, b"held\n"), [], True, False, id="a hold that was never seen"),
        pytest.param(ended(0), [], True, False, id="an empty answer"),
        pytest.param(ended(0, b"free\n"), ["app=2", "web"], False, False, id="a hold that is gone"),
        pytest.param(ended(None), ["app=2", "web"], False, True, id="silent with a hold"),
        pytest.param(ended(None), ["app=2"], False, False, id="silent without a hold"),
        pytest.param(MachineError("No pct."), ["app=2", "web"], False, True, id="unreachable with a hold"),
        pytest.param(MachineError("No pct."), [], False, False, id="unreachable without a hold"),
    ],
)
def test_only_the_guest_with_a_hold_is_changed_or_listed(
    asked: dict[str, Mock], tmp_path: Path, answer: object, seen: list[str], is_written: bool, is_listed: bool
) -> None:
    for path in ("pve1/lxc/101.conf", "pve1/lxc/102.conf", "pve2/lxc/103.conf"):
        configure(tmp_path, path)
    configure(tmp_path, "pve1/lxc/104.conf", config="template: 1")
    (tmp_path / "state").mkdir()
    Record(tmp_path / "state/jobs", 102).note_seen(seen)
    asked["102"].command.side_effect = [answer]
    listed = [line.split()[1] for line in remove(tmp_path).splitlines()[1:]]
    assert listed == ["102"] * is_listed
    written = [(name, call.args[0]) for name, target in asked.items() for call in target.write.call_args_list]
    assert written == [("102", Content(holds=[], keeps_versions=True))] * is_written
    left = " ".join(seen if is_listed else seen[:1])
    assert remains.read_pins([tmp_path / "state"], []) == ({"102": left} if left else {})


@pytest.mark.usefixtures("asked")
def test_a_host_without_proxmox_corrects_only_the_state_folder_that_has_its_record(tmp_path: Path) -> None:
    folders = [tmp_path / "agent", tmp_path / "helper"]
    for folder in folders:
        (folder / "pins").mkdir(parents=True)
    Record(folders[1] / "jobs", None).note_seen(["web", "app=2"])
    assert hold_pins.remove("pve1", None, folders) == ""
    assert [remains.read_pins([folder], []) for folder in folders] == [{}, {"host": "app=2"}]


@pytest.mark.parametrize(
    ("output", "code"), [(b'{"exitcode": 0}', 0), (b'{"exitcode": 1}', 1), (b'{"pid": 7}', None), (b"timeout", None)]
)
def test_a_program_in_a_vm_has_only_the_exit_code_that_the_guest_agent_reports(
    monkeypatch: pytest.MonkeyPatch, output: bytes, code: int | None
) -> None:
    monkeypatch.setattr(hold_pins, "run", lambda *_, **__: ended(0, output))
    assert hold_pins._Vm("201", {}).command(["true"], 5).exit_code == code
