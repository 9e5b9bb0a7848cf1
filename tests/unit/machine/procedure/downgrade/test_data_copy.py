"""The copy of the data folders, by the real shell and cp."""

import os
import subprocess
from pathlib import Path

import pytest

from nanny_ops.machine.procedure.downgrade.migration import data_copy

pytestmark = [pytest.mark.safeguard, pytest.mark.process]
#: Reports 1 GiB of free space while there are fewer than three copies, and otherwise none.
DF = '#!/bin/sh\necho "disk 9 9 $([ "$(ls -A "$3" | wc -l)" -lt 3 ] && echo 1048576 || echo 0) 1% /"\n'


def copy_as(tmp_path: Path, name: str) -> int:
    (tmp_path / "data").mkdir(exist_ok=True)
    (tmp_path / "data/db").write_text(name)
    (tmp_path / "df").write_text(DF)
    (tmp_path / "df").chmod(0o755)
    argv = data_copy.query(f"{tmp_path}/saved/{name}", [f"{tmp_path}/data"]).argv
    return subprocess.run(argv, env={"PATH": f"{tmp_path}:{os.environ['PATH']}"}, check=False).returncode


def copies(folder: Path) -> list[str]:
    return sorted(file.read_text() for file in folder.rglob("db"))


def test_only_the_later_copies_of_the_same_search_make_room(tmp_path: Path) -> None:
    for age, name in enumerate([".data-other+1", ".data-s+1", ".data-s+2"]):
        assert copy_as(tmp_path, name) == 0
        os.utime(tmp_path / "saved" / name, (age, age))
    assert copy_as(tmp_path, ".data-named") == data_copy.TOO_LARGE
    assert copy_as(tmp_path, ".data-s+3") == 0
    assert copies(tmp_path / "saved") == [".data-other+1", ".data-s+1", ".data-s+3"]


def test_a_last_copy_leaves_the_saved_packages_also_if_a_second_supervisor_repeats_that(tmp_path: Path) -> None:
    copy_as(tmp_path, ".data-1")
    for _ in range(2):
        argv = ["sh", "-c", data_copy._PRESERVE, "-", f"{tmp_path}/saved/.data-1", f"{tmp_path}/last/.data-1"]
        subprocess.run(argv, check=True)
    assert (copies(tmp_path / "saved"), copies(tmp_path / "last")) == ([], [".data-1"])
    assert (tmp_path / "last").stat().st_mode & 0o777 == 0o700
