"""The files that the manual tells an admin to put into a guest."""

import re
import subprocess
from pathlib import Path

from nanny_ops.machine.procedure.updaters.version_output import Versions, read
from tests.support.processes import TIME_LIMIT
from tests.support.tree import ROOT


def example(page: str, word: str) -> str:
    """Return the one block of a page that has a word."""
    blocks = re.findall(r"(?s)```sh\n(.*?)```", (ROOT / "docs" / page).read_text())
    (found,) = [block for block in blocks if word in block]
    return found


def output(script: str, **env: str) -> str:
    return subprocess.check_output(["/bin/sh", "-c", script], env=env, text=True, timeout=TIME_LIMIT)


def test_the_setting_overrides_the_one_that_unattended_upgrades_installs(tmp_path: Path) -> None:
    parts, config = tmp_path / "apt.conf.d", tmp_path / "config"
    parts.mkdir()
    config.write_text(f'Dir::Etc "{tmp_path}";')
    (parts / "20auto-upgrades").write_text('APT::Periodic::Unattended-Upgrade "1";')
    query = "apt-config shell days APT::Periodic::Unattended-Upgrade"  # as apt's daily job asks
    assert output(query, APT_CONFIG=str(config)) == "days='1'\n"
    output(example("patching.md", "APT::").replace("/etc/apt", str(tmp_path)))
    assert output(query, APT_CONFIG=str(config)) == "days='0'\n"


def test_the_version_program_gives_the_installed_and_the_newest_version(tmp_path: Path) -> None:
    stand_ins = {"gitea": "Gitea version 1.22.3 built with go1.22.8", "curl": '{"latest": {"version": "1.23.1"}}'}
    for name, answer in stand_ins.items():
        (tmp_path / name).write_text(f"#!/bin/sh\necho '{answer}'\n")
        (tmp_path / name).chmod(0o755)
    printed = output(example("updaters.md", "gitea --version"), PATH=f"{tmp_path}:/usr/bin")
    assert read(printed.splitlines()) == Versions("1.22.3", "1.23.1")
