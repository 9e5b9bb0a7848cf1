"""Every option that takes a length of time reads it in the same way."""

import re
from pathlib import Path

import pytest
import typer

from nanny_ops.agent import settings
from nanny_ops.cli.operator.support.command_group import entry
from nanny_ops.cli.operator.support.duration import Duration, parse_duration
from nanny_ops.errors import SettingsError
from tests.unit.cli.operator.support.test_repetition import COMMANDS

LENGTH = re.compile(r"timeout|wait|-age$|bake|duration|jitter|every|older|expires-in|-(seconds|minutes|hours|days)")


def test_each_length_of_time_is_a_duration() -> None:
    others = {
        f"{path} {option.opts[0]}"
        for path, command in COMMANDS.items()
        for option in command.params
        if option.param_type_name == "option" and not option.is_flag and LENGTH.search(option.opts[0])
        if option.metavar != "DURATION"
    }
    assert others == set()


@pytest.mark.parametrize(
    ("line", "name", "value"),
    [
        ("patch now --timeout 1h30m", "timeout", 5400),
        ("patch now --timeout 90", "timeout", 90),
        ("patch now --backup-max-age 2d", "backup_max_age", 48),
        ("patch now --backup-max-age 12", "backup_max_age", 12),
        ("token add --name=a --days 2", "lifetime", 172_800),
        ("token add --name=a --days 12h", "lifetime", 43_200),
        ("enrollment-token add --name=a --expires-in 2", "lifetime", 7200),
        ("guest list --every 0.5", "every", 0.5),
    ],
)
def test_a_plain_number_keeps_its_unit(line: str, name: str, value: float) -> None:
    words = line.split()
    assert COMMANDS[f"nanny-ops {words[0]} {words[1]}"].make_context("", words[2:]).params[name] == value


@pytest.mark.parametrize(
    ("text", "refusal"), [("soon", "write 90s, 30m"), ("90m", "whole number of hours"), ("3d", "from 1h to 2d")]
)
def test_invalid_duration_error_shows_valid_forms(text: str, refusal: str) -> None:
    with pytest.raises(typer.BadParameter, match=refusal):
        Duration(unit="h", low=1, high=48)(text)
    with pytest.raises(SettingsError, match="30m"):
        parse_duration("soon")


def test_the_help_writes_a_default_as_it_is_typed() -> None:
    command = COMMANDS["nanny-ops guest list"]
    option = next(param for param in command.params if param.name == "every")
    assert entry(option, typer.Context(command))[1].endswith("[default: 5s]")


def test_agent_settings_accept_duration_strings(tmp_path: Path) -> None:
    (tmp_path / "agent.toml").touch()
    flags = {"proxmox_interval": "10m", "config": str(tmp_path / "agent.toml")}
    assert settings.load(flags, {}, needs_url=False).proxmox_interval == 600
