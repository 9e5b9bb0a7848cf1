"""What ``nanny-agent policy`` says."""

import argparse
import json
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.agent.app import Dependencies
from nanny_ops.agent.settings import load
from nanny_ops.cli.node import main as node
from nanny_ops.cli.node.policy import refusal, show_policy
from nanny_ops.errors import SettingsError
from nanny_ops.machine.trust.policy import load as load_policy
from tests.fakes.machine_client import FakeMachineClient

NOON = datetime(2026, 11, 20, 12, tzinfo=UTC)


def show(tmp_path: Path, capsys: Any, text: str | None, now: datetime = NOON) -> tuple[str, dict[str, Any]]:
    settings = load({"url": "http://127.0.0.1:9"}, {}, tmp_path / "none")
    if text is not None:
        (tmp_path / "policy.toml").write_text(text)
        settings = replace(settings, policy_file=str(tmp_path / "policy.toml"))
    said = []
    for as_json in (False, True):
        dependencies = Dependencies(machine=FakeMachineClient(tmp_path), now=lambda: now)
        assert show_policy(settings, dependencies, argparse.Namespace(json=as_json, action="show", commands=False)) == 0
        said.append(capsys.readouterr().out)
    return said[0], json.loads(said[1])


def test_missing_policy_file_allows_only_reads_and_dry_runs(tmp_path: Path, capsys: Any) -> None:
    shown, found = show(tmp_path, capsys, None)
    assert (found["changes_allowed_now"], found["until"], found["modes"]) == (False, None, ["dry-run"])
    assert "only monitoring and dry runs" in shown
    assert "times                 always" in shown
    assert "changes now           not allowed" in shown


@pytest.mark.parametrize(
    ("now", "word", "until"),
    [(NOON, "not allowed", "2026-11-20T22:00:00.000Z"), (NOON.replace(hour=23), "allowed", "2026-11-21T05:00:00.000Z")],
)
def test_policy_show_reports_whether_changes_are_allowed_and_until_when(
    tmp_path: Path, capsys: Any, now: datetime, word: str, until: str
) -> None:
    text = 'modes = ["apply"]\ntargets = []\ntimes = ["mon-fri 22:00-05:00"]\ntime_zone = "UTC"\n'
    shown, found = show(tmp_path, capsys, text, now)
    assert (found["modes"], found["targets"], found["until"]) == (["apply"], [], until)
    assert f"changes now           {word}, until {until}" in shown
    assert "mon-fri 22:00-05:00 (UTC)" in shown


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (None, "The policy is strict"),
        ("", "The policy is strict"),
        ('own_scripts = ["guests", "host"]', "may run any script as root in guests and on the host"),
        ('own_scripts = ["host"]\nsignatures = "offline"', "not strict: scripts with an offline signature may run"),
        ("own_scripts = []", "The policy is strict"),
    ],
)
def test_policy_show_says_whether_it_is_strict(tmp_path: Path, capsys: Any, text: str | None, said: str) -> None:
    shown, found = show(tmp_path, capsys, text)
    assert said in shown
    assert found["strict"] == (said == "The policy is strict")


POLICY = 'targets = ["host", 101]\noperations = ["patch", "reboot"]\ntimes = ["sat"]\ntime_zone = "UTC"\n'


@pytest.mark.parametrize(
    ("asked", "reason"),
    [
        (["--at", "2026-11-21T03:00:00Z"], ""),
        ([], "does not let a change begin now"),
        (["--mode", "dry-run", "--target", "lxc-101"], ""),
        (["--mode", "dry-run", "--target", "102"], "the target 102"),
        (["--task", "reboot"], "begin now"),
        (["--task", "reboot", "--at", "2026-11-21"], ""),
        (["--task", "update", "--at", "2026-11-21"], "kind update"),
        (["--task", "investigation"], "kind investigation"),
        (["--command", "df", "--target", "101"], "kind investigation"),
    ],
)
def test_policy_check_reports_whether_an_order_would_be_allowed(
    tmp_path: Path, capsys: Any, asked: list[str], reason: str
) -> None:
    """Through the whole program: no address of a control plane is needed for it."""
    (tmp_path / "policy.toml").write_text(POLICY)
    options = node.build_parser().parse_args(["policy", "check", *asked])
    assert refusal(load_policy(str(tmp_path / "policy.toml")), NOON, options).find(reason) >= 0
    assert bool(reason) is bool(refusal(load_policy(str(tmp_path / "policy.toml")), NOON, options))
    assert node._run(["policy", "check", "--policy-file", str(tmp_path / "policy.toml"), *asked], {}) in (0, 1)
    assert "policy.toml: " in capsys.readouterr().out


@pytest.mark.parametrize(
    "asked",
    [["--target", "x"], ["--at", "soon"], ["--command", "sh"], ["--script-sha256", "-"]],
    ids=lambda asked: asked[0],
)
def test_a_question_that_makes_no_sense_is_an_error(tmp_path: Path, asked: list[str]) -> None:
    (tmp_path / "policy.toml").write_text(f"scripts = ['{'ab' * 32}']\n")
    options = node.build_parser().parse_args(["policy", "check", *asked])
    with pytest.raises(SettingsError):
        refusal(load_policy(str(tmp_path / "policy.toml")), NOON, options)


def test_commands_flag_lists_the_commands_that_a_policy_can_name(capsys: Any) -> None:
    assert node._run(["policy", "show", "--commands"], {}) == 0
    assert "journalctl           host, container  The journal." in capsys.readouterr().out
    assert node._run(["policy", "--commands", "--json"], {}) == 0
    listed = json.loads(capsys.readouterr().out)
    assert {one["name"] for one in listed} > {"df", "journal", "unit-status", "trace"}
    assert {tuple(one["targets"]) for one in listed} == {("host",), ("host", "container")}


@pytest.mark.parametrize(("target", "reason"), [("101", ""), ("7", "the target 7")])
def test_a_command_belongs_to_an_investigation(tmp_path: Path, target: str, reason: str) -> None:
    (tmp_path / "policy.toml").write_text('targets = [101]\noperations = ["investigation"]\n')
    options = node.build_parser().parse_args(["policy", "check", "--command", "df", "--target", target])
    found = refusal(load_policy(str(tmp_path / "policy.toml")), NOON, options)
    assert reason in found
    assert bool(found) == bool(reason)


@pytest.mark.parametrize(
    ("text", "warns"),
    [("", True), ("\ufeff\r\n", True), ("# all patches\n", True), ('operations = ["patch", "investigation"]', False)],
)
def test_an_empty_file_allows_patches_with_a_warning(tmp_path: Path, capsys: Any, text: str, warns: bool) -> None:
    _, found = show(tmp_path, capsys, text)
    assert (found["changes_allowed_now"], found["operations"]) == (True, ["investigation", "patch"])
    assert ("allows patches of the host" in found["warning"]) == warns


@pytest.mark.parametrize(
    ("text", "is_allowed"),
    [("# all patches", True), ('operations = ["patch", "rollback"]\nordered_rollbacks = false', False)],
)
def test_show_and_check_say_whether_rollbacks_can_be_ordered(
    tmp_path: Path, capsys: Any, text: str, is_allowed: bool
) -> None:
    shown, found = show(tmp_path, capsys, text)
    assert ("ordered rollbacks     allowed" in shown) == is_allowed
    assert found["ordered_rollbacks"] == is_allowed
    check = ["policy", "check", "--policy-file", str(tmp_path / "policy.toml"), "--target", "101"]
    assert node.main(check) == 0
    assert ("add: ordered_rollbacks = false" in capsys.readouterr().err) == is_allowed
    assert node.main([*check, "--task", "rollback"]) == (0 if is_allowed else 1)
