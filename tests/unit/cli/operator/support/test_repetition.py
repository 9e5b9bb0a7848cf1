"""No option of any command of the three programs loses a value when it is given twice."""

import argparse
import os
from typing import Any

import pytest
import typer.main
from typer.testing import CliRunner

from nanny_ops.cli.node import main as node
from nanny_ops.cli.operator import main as operator
from nanny_ops.cli.operator.patching import order
from nanny_ops.cli.operator.patching.run_options import parse_ring
from nanny_ops.cli.operator.playbooks import playbook
from nanny_ops.errors import SettingsError
from nanny_ops.helper import app as helper
from tools.command_reference import agent_commands, commands

PROGRAM = typer.main.get_command(operator.app)
COMMANDS = {"nanny-ops": PROGRAM, **dict(commands(PROGRAM, "nanny-ops"))}
PARSERS = {"helper": helper.build_parser(), **dict(agent_commands())}


@pytest.mark.parametrize("path", COMMANDS)
def test_each_option_of_nanny_ops_collects_or_refuses_a_second_value(path: str) -> None:
    command = COMMANDS[path]
    for option in (param for param in command.params if param.param_type_name == "option"):
        first, last = option.opts[0], option.opts[-1]
        if option.secondary_opts:
            with pytest.raises(typer.TyperException, match=f"{first} and {option.secondary_opts[0]} contradict"):
                command.make_context(path, [option.secondary_opts[0], first])
        elif option.multiple:
            parser = command.make_parser(typer.Context(command))
            assert parser.parse_args([first, "1", last, "2"])[0][option.name] == ["1", "2"]
        elif not option.is_flag:
            with pytest.raises(typer.TyperException, match=f"{first} takes one value and was given '1' and '2'"):
                command.make_context(path, [f"{first}=1", last, "2"])


@pytest.mark.parametrize("name", PARSERS)
def test_each_option_of_agent_and_helper_collects_or_refuses_a_second_value(
    name: str, capsys: pytest.CaptureFixture[str]
) -> None:
    options = [action for action in PARSERS[name]._actions if action.option_strings and action.nargs != 0]
    assert options
    for option in options:
        values = ["/1", "/2"] if option.type is os.path.abspath else ["1", "2"]
        one, two = list(option.choices or values)[:2]
        words = [option.option_strings[0], one, option.option_strings[-1], two]
        if option.default == []:
            assert getattr(PARSERS[name].parse_args(words), option.dest) == [one, two]
            continue
        with pytest.raises((SettingsError, SystemExit)) as refused:
            PARSERS[name].parse_args(words)
        assert f"takes one value and was given '{one}' and '{two}'" in f"{refused.value}{capsys.readouterr().err}"


def test_the_same_value_twice_loses_nothing() -> None:
    words = ["--repair", "--repair", "--timeout", "5", "--timeout=5", "--script-args", "--dry-run"]
    assert COMMANDS["nanny-ops patch now"].make_context("now", words).params["timeout"] == 5
    parsed: argparse.Namespace = node.build_parser().parse_args(["status", "--config", "a", "--config", "a"])
    assert parsed.config == "a"


def test_the_refusal_is_wrong_usage() -> None:
    done = CliRunner().invoke(operator.app, "snapshot list --guest 106 --guest 107")
    assert done.exit_code == 2
    assert "--guest takes one value" in done.stderr


@pytest.mark.parametrize(
    "read",
    [
        lambda: playbook.variables(["a=1", "a=2"], None, {}),
        lambda: order.run("reboot", "pve1", fields=["force=true", "force=false"]),
        lambda: parse_ring("10%,bake=1h,bake=2h"),
    ],
)
def test_a_field_with_two_values_is_refused(read: Any) -> None:
    with pytest.raises(SettingsError, match="is given twice"):
        read()
