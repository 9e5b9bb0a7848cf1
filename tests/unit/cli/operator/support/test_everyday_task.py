"""A wrong line is answered by its intent, and no hint prints a command that would be refused or do more."""

import re
import shlex
from typing import Any

import pytest
import typer.main
from typer.testing import CliRunner

from nanny_ops.cli.operator import main as operator
from nanny_ops.cli.operator.support.hints import everyday_task, suggestion
from nanny_ops.errors import NotFound, ValidationFailed
from tests.unit.cli.operator.test_mistakes import Run, run

__all__ = ["run"]
EXAMPLES = sorted({line for task in everyday_task.TASKS for line in task.examples.values()})


@pytest.fixture(scope="module")
def root() -> Any:
    return typer.main.get_command(operator.app).make_context("nanny-ops", [], resilient_parsing=True)


def refusal(line: str) -> str:
    done = CliRunner().invoke(operator.app, line)
    assert done.exit_code == 2
    return done.stderr.partition("Error: ")[2]


@pytest.mark.parametrize("example", EXAMPLES)
def test_an_example_is_a_whole_command(root: Any, example: str) -> None:
    assert suggestion.checked(root, shlex.split(example)) == shlex.split(example)


@pytest.mark.parametrize(
    "line",
    ["hold nginx", "patch update web1", "patch list --since 1d", "notification add https://a.example", "cve show db1"],
)
def test_a_line_that_would_be_refused_is_not_suggested(root: Any, line: str) -> None:
    assert suggestion.checked(root, line.split()) == []


@pytest.mark.parametrize(
    ("line", "command"),
    [
        ("hold add shop db1", "hold add PACKAGE --guest GUEST --reason REASON"),
        ("schedule change demo --exclude mail1 --until friday", "guest exclude GUEST --until 2027-01-31"),
        ("schedule exclude demo mail1", "guest exclude GUEST --until 2027-01-31"),
        ("app update web1", "patch GUEST --updaters"),
        ("seen db1", "status --seen GUEST"),
        ("apps --host web1", "updates"),
        ("heartbeat add alive", "notification add NAME --heartbeat"),
        ("notify add https://a.example", "notification add NAME"),
        ("history --since yesterday", "report --list"),
        ("report --last 2", "report --list"),
        ("schedule postpone demo 1d", "schedule skip SCHEDULE"),
        ("schedule dry-run demo", "schedule preview SCHEDULE"),
        ("node upgrade pve1", "node patch pve1"),
        ("cve ignore CVE-2024-1234", "cve accept CVE-2024-1234 --reason REASON"),
        ("pin nginx", "hold add nginx --reason REASON"),
        ("rollout start", "patch --all"),
        ("rollout start --all", "patch --all"),
        ("rollout start --guest web1", "patch --all --preview"),
        ("exception list", "hold list"),
        ("order list", "task history"),
        ("upgrade web1 -s", "patch web1 --dry-run"),
    ],
)
def test_the_hint_has_the_command_for_the_wish(line: str, command: str) -> None:
    assert command in re.findall(r"'nanny-ops ([^']*)'", refusal(line))


@pytest.mark.parametrize(
    ("line", "wider"),
    [
        ("hold add shop db1", "--reason db1"),
        ("hold add curl wget git", '--reason "wget'),
        ("schedule change demo --exclude mail1 --until friday", "schedule pause"),
        ("hold nginx --guest web1", "nginx --reason"),
        ("rollout start", "resume"),
        ("rollout run --all", "resume"),
        ("reboot cancel 104", "reboot 104"),
        ("skip web1", "schedule skip web1"),
    ],
)
def test_a_hint_does_not_widen_the_wish(line: str, wider: str) -> None:
    assert wider not in refusal(line)


def test_a_guest_in_place_of_a_cve_leads_to_its_cves(run: Run) -> None:
    with pytest.raises(ValidationFailed, match="cve list --guest"):
        run("cve show db1")


def test_a_patch_with_an_unclear_verb_is_told_the_scan_first(run: Run) -> None:
    with pytest.raises(NotFound) as refused:
        run("patch run 104 --yes")
    assert re.findall(r"'nanny-ops ([^']*)'", str(refused.value)) == ["patch GUEST --dry-run", "patch GUEST"]


def test_an_option_without_effect_is_named(run: Run) -> None:
    assert "--every has no effect without --watch" in run("guest list --every 2").stderr
    assert "--full has no effect with --list" in run("report --list --full").stderr
    run("schedule add demo sat 02:00")
    assert "--limit has no effect without --list" in run("report --limit 2").stderr
    assert "no effect" not in run("report --list --limit 2").stderr
