"""A script says whether it could read all processes, and reports no incomplete list of packages."""

from pathlib import Path

import pytest

from tests.unit.patch_scripts.apt_parts import call

pytestmark = pytest.mark.process


@pytest.mark.parametrize(
    ("status", "read"),
    [("NSpid:\t7\nVmSize:\t9 kB\n", "false"), ("NSpid:\t7\t1\nVmSize:\t9 kB\n", "true"), ("NSpid:\t7\n", "true")],
    ids=["service", "nested container", "ended"],
)
def test_one_unreadable_service_makes_the_processes_unread(awk: Path, tmp_path: Path, status: str, read: str) -> None:
    for pid in ("1", "7"):
        (tmp_path / "proc" / pid).mkdir(parents=True)
    (tmp_path / "proc/1/maps").touch()
    (tmp_path / "proc/7/maps").symlink_to("refused")  # no mode keeps root from opening a file
    (tmp_path / "proc/7/status").write_text(status)
    others = 'list_inventory() { printf "tar\\t1\\n"; }; release() { :; }; in_container() { :; }; note() { echo "$@"; }'
    text = f'root=$work known_inventory=none awk_text="function text(s) {{ return s }}"; {others}; report_inventory a b'
    assert call(awk, ("inventory",), text, tmp_path)[-1].endswith(f"processes_read: {read}")


@pytest.mark.parametrize(("part", "program"), [("apt_inventory", "dpkg-query"), ("rpm", "rpm")])
@pytest.mark.parametrize("code", [0, 2])
def test_a_list_that_breaks_off_is_not_reported(awk: Path, tmp_path: Path, part: str, program: str, code: int) -> None:
    (tmp_path / program).write_text(f"#!/bin/sh\nprintf 'bash\\t5\\tall\\n'\necho damaged >&2\nexit {code}\n")
    (tmp_path / program).chmod(0o755)
    others = 'policies() { :; }; origins() { :; }; release() { :; }; in_container() { :; }; note() { echo "$@"; }'
    variables = 'PATH=$work:$PATH root=$work native=amd64 known_inventory=none awk_text="function text(s) { return s }"'
    notes = call(awk, ("inventory", "apt_packages", part), f"{variables}; {others}; report_inventory a b", tmp_path)
    assert notes[-1].startswith("warning text the installed packages cannot be listed" if code else "inventory digest")
    assert any("bash" in line for line in notes) == (code == 0)
