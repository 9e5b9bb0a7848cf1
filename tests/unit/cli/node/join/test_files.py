"""The policies and settings that a join writes."""

import argparse
import re
import tomllib
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.cli.node.join import allowance, installation, step
from nanny_ops.cli.node.join.join import Joining
from nanny_ops.cli.node.join.options import add_options
from nanny_ops.errors import SettingsError
from nanny_ops.machine.trust import policy
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.agents.join import Allowance
from tests.support.tree import ROOT

CHANGES = ("reboot", "restart", "prune")


@pytest.mark.parametrize(("answer", "changed"), [("report", []), ("guests", ["101"]), ("node", ["host", "101"])])
def test_generated_policy_allows_the_chosen_targets(tmp_path: Path, answer: Allowance, changed: list[str]) -> None:
    file = tmp_path / "policy.toml"
    step.make(list(allowance.plan(file, answer)), "")
    rules = policy.load(str(file))
    for target in ("host", "101"):
        assert not rules.refuses(mode="dry-run", target=target, sha256=shipped.digests()["apt"])
        assert not rules.refuses_operation("investigation", target)
        refusals = [rules.refuses(mode="apply", target=target, sha256=shipped.digests()["apt"])]
        refusals += [rules.refuses_operation(kind, target) for kind in CHANGES]
        assert {bool(refusal) for refusal in refusals} == {target not in changed}
    assert bool(rules.refuses_operation("drain", "host")) == (answer != "node")
    assert list(allowance.plan(file, answer)) == []


def test_edited_policies_are_kept_beside_the_new_one(tmp_path: Path) -> None:
    file = tmp_path / "policy.toml"
    for text in ("targets = [101]\n", "targets = [102]\n"):
        file.write_text(text)
        step.make(list(allowance.plan(file, "node")), "")
    assert [path.read_text() for path in sorted(tmp_path.glob("*.old*"))] == ["targets = [101]\n", "targets = [102]\n"]


def test_the_question_is_repeated_until_it_is_answered(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(SettingsError, match="give --allow"):
        allowance.choose()
    answers = iter(["4", "yes", " Node ", "", "1"])
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("builtins.input", lambda _: next(answers))
    assert [allowance.choose() for _ in range(3)] == ["node", "guests", "report"]


@pytest.mark.parametrize(
    "text",
    [
        (ROOT / "packaging/debian/agent.toml").read_text(),
        '\ufeff# mine\r\nURL = "https://old"\r\npin-sha256 = "ab"\r\nhelper_socket = "/run/nanny-agent-helper.socket"',
    ],
    ids=["packaged", "edited"],
)
def test_settings_are_changed_in_place(tmp_path: Path, text: str) -> None:
    file, wanted = tmp_path / "agent.toml", {"url": "https://new:8443", "ca_file": "/ca.pem", "pin_sha256": ""}
    file.write_bytes(text.encode())
    step.make(list(installation.plan_settings(file, wanted)), "")
    kept = {"helper_socket": "/run/nanny-agent-helper.socket"}
    assert tomllib.loads(file.read_text()) == {"url": "https://new:8443", "ca_file": "/ca.pem", **kept}
    assert re.findall(r"# \w+", file.read_text()) == re.findall(r"# \w+", text)
    assert list(installation.plan_settings(file, wanted)) == []


@pytest.mark.parametrize("answer", [None, "guests", "node"])
@pytest.mark.parametrize("rules", [allowance.policy_text("guests"), "targets = [101]\n"], ids=["written", "edited"])
@pytest.mark.parametrize("key", ["", "own_scripts = []\n", 'own_scripts = ["guests"]\n'])
def test_another_join_neither_widens_nor_narrows_own_scripts(
    tmp_path: Path, key: str, rules: str, answer: Allowance | None
) -> None:
    file = tmp_path / "policy.toml"
    file.write_text(rules + key)
    before = policy.load(str(file)).own_scripts
    step.make(list(allowance.plan(file, answer)), "")
    assert policy.load(str(file)).own_scripts == before


def test_a_faulty_policy_is_replaced_by_a_strict_one(tmp_path: Path) -> None:
    file = tmp_path / "policy.toml"
    file.write_text(allowance.policy_text("guests") + "own_scripts = [\n")
    step.make(list(allowance.plan(file, "guests")), "")
    assert policy.load(str(file)).own_scripts == frozenset()


def test_a_new_answer_names_the_features_that_it_ends(tmp_path: Path) -> None:
    file = tmp_path / "policy.toml"
    file.write_text(allowance.policy_text("guests") + "images = true\n")
    assert list(allowance.plan(file, "guests")) == []
    assert [one.text.rpartition("; ")[2] for one in allowance.plan(file, "node")] == ["it no longer allows images"]


@pytest.mark.parametrize("words", [[], ["--strict", "--allow=guests"], ["--allow=guests"], ["--answer=guests"]])
def test_a_new_node_is_strict_with_any_options(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, words: list[str]
) -> None:
    parser, file = argparse.ArgumentParser(), tmp_path / "policy.toml"
    add_options(parser, "join")
    monkeypatch.setattr(allowance, "choose", lambda: "guests")
    joining = Joining(Mock(policy_file=str(file)), Mock(), parser.parse_args(words), None)
    step.make(list(joining._policy(joining.answer())), "")
    assert file.read_text() == allowance.policy_text("guests") + "own_scripts = []\n"


def test_an_agent_that_stays_at_an_older_version_gets_a_policy_that_it_reads(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "policy.toml"
    monkeypatch.setattr(installation, "is_from_wheelhouse", lambda: True)
    monkeypatch.setattr(installation, "PROGRAM", Path("/bin/false"))
    joining = Joining(Mock(policy_file=str(file)), Mock(), Mock(package="agent.deb", rehearsals=False), None)
    step.make(list(joining._policy("guests")), "")
    assert file.read_text() == allowance.policy_text("guests")
    assert "upgrade the agent" in capsys.readouterr().out
