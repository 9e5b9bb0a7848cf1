"""The progress of debootstrap, and what it fails with; a stand-in writes what the real one writes."""

from pathlib import Path

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.lab.images import debootstrap as module

pytestmark = pytest.mark.process
OUTPUT = """I: Target architecture can be executed
I: Retrieving InRelease
I: Retrieving Packages
I: Extracting dpkg...
I: Unpacking required packages...
I: Unpacking libacl1:amd64...
I: Configuring required packages...
I: Unpacking the base system...
I: Configuring the base system...
I: Base system installed successfully.
"""


@pytest.fixture
def program(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "bin/debootstrap"
    path.parent.mkdir()
    monkeypatch.setenv("PATH", f"{path.parent}:/usr/bin:/bin")
    return path


def play(program: Path, script: str) -> None:
    program.write_text(f"#!/bin/sh\n{script}")
    program.chmod(0o755)


def test_each_phase_is_reported_once(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("INFO")
    output = tmp_path / "output"
    progress = module.Progress("Debian bookworm", output)
    for count in range(len(OUTPUT.splitlines()) + 1):
        output.write_text("\n".join(OUTPUT.splitlines()[:count]))
        progress.report()
    reported = [record.getMessage().rpartition(",")[0] for record in caplog.records]
    assert reported == [
        "Debian bookworm: step 1 of 6, downloading packages (1)",
        *(f"Debian bookworm: step {n} of 6, {phase}" for n, phase in enumerate(list(module.PHASES.values())[1:], 2)),
    ]


def test_debootstrap_gets_the_requested_options_and_logs_progress(
    program: Path, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO")
    play(program, f'echo "$DPKG_FORCE" "$@" >{tmp_path}/asked; echo "I: Retrieving InRelease"; sleep 0.6')
    module.debootstrap(tmp_path / "root", "trixie", "http://mirror.invalid/debian", ("lxc", "dbus"))
    options = f"--variant=minbase --include=lxc,dbus trixie {tmp_path}/root http://mirror.invalid/debian sid"
    assert (tmp_path / "asked").read_text() == f"unsafe-io {options}\n"
    assert "Debian trixie: step 1 of 6, downloading packages (1)" in caplog.text


def test_a_failure_names_the_reason(program: Path, tmp_path: Path) -> None:
    play(program, 'echo "I: Retrieving InRelease"; echo "E: Failed getting release file" >&2; exit 1')
    with pytest.raises(MachineError, match=r"Debian trixie, exit code 1: (.|\n)*E: Failed getting release file"):
        module.debootstrap(tmp_path / "root", "trixie", "http://mirror.invalid/debian")
