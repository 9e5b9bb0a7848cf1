"""The reference of commands is what the programs take, and each exit code is in docs/reference/cli.md."""

import re

import pytest

from nanny_ops.cli.node.restart import RESTART_EXIT_CODE
from nanny_ops.cli.terminal import exit_code as exit_codes
from tests.support.tree import ROOT
from tools import command_reference

PAGE = (ROOT / "docs/reference/cli.md").read_text()


def test_the_reference_of_commands_is_up_to_date() -> None:
    assert command_reference.FILE.read_text() == command_reference.render(), "type ./run docs"


def test_every_argument_and_option_has_a_help_text() -> None:
    assert re.findall(r"^\| `.*` \| (?:\[[^]]*\])? \|$", command_reference.FILE.read_text(), re.MULTILINE) == []


@pytest.mark.parametrize(
    ("program", "codes"),
    [
        ("nanny-ops", {exit_codes.NO_DATA, *(code for _, code in exit_codes.OPERATOR)}),
        ("nanny-agent", {RESTART_EXIT_CODE, exit_codes.NOT_REVOKED, *(code for _, code in exit_codes.AGENT)}),
    ],
)
def test_exit_codes_are_documented(program: str, codes: set[int]) -> None:
    part = PAGE.partition(f"## {program}\n")[2].partition("\n## ")[0]
    documented = {int(code) for code in re.findall(r"^\| (\d+) \|", part, re.MULTILINE)}
    assert documented == {exit_codes.DONE, exit_codes.FAILED, exit_codes.INTERRUPTED, *codes}
