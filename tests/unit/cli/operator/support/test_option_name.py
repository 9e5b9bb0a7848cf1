"""Errors of the API name what the person has typed."""

import re

import pytest
import typer.main

from nanny_ops.cli.operator import main as operator
from nanny_ops.cli.operator.support.option_name import _find_command, names, with_option_names
from nanny_ops.control.gate.interruption import HOW_TO_OVERRIDE


@pytest.mark.parametrize(
    ("line", "field", "begins"),
    [
        ("token add --name x --scope read --scope bogus", "scopes.1", "--scope 'bogus': "),
        ("token add --name x --scope=bogus", "scopes.0", "--scope 'bogus': "),
        ("token add --name x --days 9", "expires_in", "--days: "),
        ("token add --name x --minutes 9", "expires_in", "--minutes: "),
        ("enrollment-token add --name x --from y", "ranges.0", "--from 'y': "),
        ("patch now a --backup-max-age 5", "policy.backup_max_age_hours", "--backup-max-age: "),
        ("patch now --all --exclude-guest a", "exclude.names.0", "--exclude-guest 'a': "),
        ("patch --all --timeout 5", "policy.timeout_seconds", "--timeout: "),
        ("patch a --pre-hook x", "policy.hooks.0.script_id", "--pre-hook: "),
        ("guest exclude a --until friday", "expires_at", "--until: "),
        ("guest exclude a --until=friday", "expires_at", "--until: "),
        ("hold add a --host b", "agent_id", "--host: "),
        ("agent approve X", "user_code", "CODE: "),
        ("agent move a --to b", "team_id", "--to: "),
        ("patch list", "unheard_of", "unheard_of: "),
    ],
)
def test_a_field_becomes_its_option(line: str, field: str, begins: str) -> None:
    command = typer.main.get_command(operator.app)
    assert with_option_names(f"{field}: is wrong.", {"field": field}, line.split(), command) == f"{begins}is wrong."


def test_messages_without_a_known_field_are_unchanged() -> None:
    command = typer.main.get_command(operator.app)
    assert with_option_names("'x' is no address.", {"field": "email"}, ["user", "add"], command) == "'x' is no address."
    assert with_option_names("scopes: hm", {}, ["token", "add"], command) == "scopes: hm"


@pytest.mark.parametrize(
    "line", ["patch web1", "reboot web1", "patch downgrade web1", "snapshot rollback 101", "release-upgrade run web1"]
)
def test_the_override_of_a_window_names_the_option(line: str) -> None:
    (option,) = re.findall(r"the (\w+) option", HOW_TO_OVERRIDE)
    assert f"--{option}" in names(_find_command(typer.main.get_command(operator.app), line.split()))


def test_a_field_within_a_message_becomes_its_option() -> None:
    command, words = typer.main.get_command(operator.app), ["patch", "x"]
    told = "No built-in script supports this target; choose one with script_id."
    assert (
        with_option_names(told, {}, words, command)
        == "No built-in script supports this target; choose one with --script."
    )
    assert with_option_names("Add --script (script_id).", {}, words, command) == "Add --script."
    for kept in ("'script_id' is unknown.", "It ended as disk_full: /var/script_id is full."):
        assert with_option_names(kept, {}, words, command) == kept
