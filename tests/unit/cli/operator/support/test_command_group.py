"""What all commands of nanny-ops share."""

from collections.abc import Iterator
from typing import Any

import httpx
import pytest
import typer
from typer.testing import CliRunner

from nanny_ops.cli.operator import main as operator
from nanny_ops.cli.operator.support import credential
from nanny_ops.cli.operator.support.command_group import SCREEN, NounCommand
from nanny_ops.client import Client
from nanny_ops.control.patching import safeguards

PROGRAM: Any = typer.main.get_command(operator.app)


def commands(group: Any = PROGRAM, words: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any]]:
    for name in group.list_commands(None):
        one = group.get_command(None, name)
        if hasattr(one, "list_commands"):
            yield from commands(one, (*words, name))
        else:
            yield (*words, name), one


ALL = dict(commands())


@pytest.fixture
def empty(monkeypatch: pytest.MonkeyPatch) -> None:
    """A control plane on which there is nothing."""

    def answer(request: httpx.Request) -> httpx.Response:
        if request.url.params.get("envelope") == "true":
            return httpx.Response(200, json={"data": [], "pagination": {"total": 0, "has_more": False}})
        if request.url.path == "/api/cves":
            return httpx.Response(200, json={"items": [], "total": 0, "coverage": {"targets": {}, "warnings": []}})
        is_bare = any(name in request.url.path for name in ("signing-keys", "supply-catalog"))
        return httpx.Response(200, json=[] if is_bare else {"items": [], "total": 0})

    def client(*given: Any, **more: Any) -> Client:
        return Client(*given, **more, transport=httpx.MockTransport(answer))

    monkeypatch.setattr(credential, "AnnouncingClient", client)
    monkeypatch.setenv("NANNY_TOKEN", "t")


@pytest.mark.parametrize("words", ALL, ids=" ".join)
def test_help_fits_a_screen(words: tuple[str, ...]) -> None:
    said = CliRunner().invoke(operator.app, [*words, "--help"], prog_name="nanny-ops", env={"COLUMNS": "80"})
    lines = said.output.splitlines()
    assert said.exit_code == 0
    assert "<" not in said.output
    assert max(map(len, lines)) <= 80
    assert len(lines) <= SCREEN


def test_the_whole_help_has_every_option() -> None:
    short, whole = (CliRunner().invoke(operator.app, ["patch", word]).output for word in ("--help", "--help-all"))
    assert "In a pool or" not in short
    assert "--security-only" in short
    assert "In a pool or" in whole


def test_arguments_that_do_not_fit_are_in_the_whole_help() -> None:
    assert "The schedule's name." in CliRunner().invoke(operator.app, ["schedule", "add", "--help-all"]).output


def test_the_help_of_a_schedule_has_its_careful_defaults() -> None:
    run = safeguards.defaults(installs=True).run
    shown = " ".join(CliRunner().invoke(operator.app, ["schedule", "add", "--help-all"]).output.split())
    assert f"after a failure ({run.after_failure} by default)" in shown


def test_commands_with_json_also_have_wide() -> None:
    for words, one in ALL.items():
        options = {name for param in one.params for name in param.opts}
        assert ("--json" in options) == ("--wide" in options) or not isinstance(one, NounCommand), words


LISTS = [words for words in ALL if words[-1] in {"list", "runs"}]
#: The arguments of lists that need some.
ARGUMENTS: dict[tuple[str, ...], tuple[str, ...]] = {("schedule", "runs"): ("nightly",)}


@pytest.mark.usefixtures("empty")
@pytest.mark.parametrize("words", LISTS, ids=" ".join)
def test_an_empty_list_says_so(words: tuple[str, ...]) -> None:
    words += ARGUMENTS.get(words, ())
    said = CliRunner().invoke(operator.app, words, prog_name="nanny-ops")
    assert (said.exit_code, said.stdout) == (0, "")
    assert said.stderr.startswith("No ")
    assert CliRunner().invoke(operator.app, [*words, "--json"]).stdout.strip() == "[]"


@pytest.mark.usefixtures("empty")
def test_empty_list_suggests_which_filters_to_drop() -> None:
    words = ["--team", "ops", "snapshot", "list", "--kind", "backup", "--state", "made", "--limit", "5"]
    said = CliRunner().invoke(operator.app, words, prog_name="nanny-ops", env={"NANNY_TEAM": "ops"}).stderr
    assert "No snapshots found with --state made --kind backup. Leave out one of these" in " ".join(said.split())
    assert "Try --all: include removed ones." in said
    assert "Only the team ops was asked." in said


@pytest.mark.parametrize(
    ("noun", "option"),
    [
        ("patch", "--dry-run"),
        ("updates", "--security"),
        ("image", "--guest"),
        ("release-upgrade", "--state"),
    ],
)
def test_the_help_of_a_noun_has_the_options_of_the_verb_that_may_be_left_out(noun: str, option: str) -> None:
    said = CliRunner().invoke(operator.app, [noun, "--help"], prog_name="nanny-ops", env={"COLUMNS": "80"}).output
    assert f"\n  {option} " in said
    assert [words for words in ALL if words[0] == noun and words[1] not in said] == []
    assert len(said.splitlines()) <= SCREEN, said
    assert max(map(len, said.splitlines())) <= 80, said
