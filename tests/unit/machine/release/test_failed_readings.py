"""A list of packages that dpkg or apt fails to give is not an empty one."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.release import leftovers, readiness
from nanny_ops.machine.targets.target import Host
from nanny_ops.protocol.readiness import ReadinessReport
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.process


def host_with(folder: Path, exit_codes: dict[str, int]) -> Host:
    """Return this host with programs that print nothing and end with these codes."""
    for name, code in exit_codes.items():
        (folder / name).write_text(f"#!/bin/sh\nexit {code}\n")
        (folder / name).chmod(0o755)
    return Host(f"{folder}:/usr/bin:/bin")


def test_a_system_whose_packages_cannot_be_listed_has_an_unknown_readiness(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("shutil.which", lambda _name, path: None)  # it is no node of Proxmox VE
    report = readiness.check(host_with(tmp_path, {"dpkg-query": 2}), None).readiness
    assert report.state == "unknown"
    assert [check.text for check in report.checks] == [
        "The system could not be read. dpkg cannot list the installed packages."
    ]


@pytest.mark.parametrize(("apt_get", "apt", "is_told"), [(0, 0, False), (100, 0, True), (0, 100, True)])
def test_leftovers_that_cannot_be_listed_are_a_task(tmp_path: Path, apt_get: int, apt: int, is_told: bool) -> None:
    context = replace(Play(tmp_path).context(), target=host_with(tmp_path, {"apt-get": apt_get, "apt": apt}))
    leftovers.record(context)
    tasks = leftovers.to_do(context, ReadinessReport(state="ready"), [])
    assert ["could not be listed" in task.text for task in tasks] == ([True] if is_told else [])
    assert context.journal.facts.leftovers["kernel"]
