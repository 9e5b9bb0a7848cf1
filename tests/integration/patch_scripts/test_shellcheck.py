"""What shellcheck says of the scripts as they travel."""

import shutil
from pathlib import Path

import pytest

from nanny_ops.machine.run import run
from nanny_ops.patch_scripts.assembled import assembled, scripts
from tests.support.processes import TIME_LIMIT

#: What is shared sets variables and has functions that not every script uses.
SHARED = "SC2034,SC2317,SC2329"
#: Those functions of apt.sh that this script does not call read variables which it does not set.
RELEASE, UNSET = "apt_release.sh", "SC2154"


@pytest.mark.parametrize("script", [*scripts(), RELEASE])
def test_shellcheck_finds_nothing(script: str, tmp_path: Path) -> None:
    program = shutil.which("shellcheck")
    if program is None:
        reason = "shellcheck is not installed"
        pytest.skip(reason)
    (tmp_path / script).write_bytes(assembled(script))
    excluded = f"{SHARED},{UNSET}" if script == RELEASE else SHARED
    done = run([program, "--shell=sh", f"--exclude={excluded}", str(tmp_path / script)], timeout=TIME_LIMIT)
    assert done.exit_code == 0, done.stdout.decode()
