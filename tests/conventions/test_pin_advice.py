"""Advice on a kernel pin includes the refresh, without which the change does not reach the ESPs."""

import re
from pathlib import Path

from nanny_ops.protocol.agents.kernels import REFRESH, UNPIN

REPOSITORY = Path(__file__).parents[2]
CHANGE = re.compile(r"proxmox-boot-tool kernel (?:un)?pin[^'`\"\n]*")


def found(*patterns: str) -> list[tuple[str, str]]:
    files = [file for pattern in patterns for file in REPOSITORY.glob(pattern)]
    return [(file.name, command) for file in files for command in CHANGE.findall(file.read_text())]


def test_the_commands_are_declared_once_for_python_and_once_for_the_scripts() -> None:
    assert {name for name, _ in found("nanny_ops/**/*.py", "nanny_ops/**/*.html")} == {"kernels.py"}
    assert found("nanny_ops/**/*.sh") == [("next_boot.sh", UNPIN)]


def test_the_manual_names_the_refresh() -> None:
    commands = found("docs/**/*.md")
    assert commands
    assert [one for one in commands if not one[1].endswith(f" && {REFRESH}")] == []
