"""An uninstall removes the pins of holds; with the real apt on folders, behind stand-ins for ``pct`` and ``qm``."""

import os
import shlex
import sys
from pathlib import Path

import pytest

from nanny_ops.cli.node.join import hold_pins
from nanny_ops.machine import remains
from nanny_ops.machine.procedure.pins import pin_file
from nanny_ops.machine.procedure.pins.pin_file import Content
from nanny_ops.machine.procedure.pins.record import Record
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
