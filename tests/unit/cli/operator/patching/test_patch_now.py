"""What ``nanny-ops patch`` refuses before it starts a run."""

from contextlib import nullcontext
from typing import Any
from unittest.mock import Mock

import pytest
import typer

from nanny_ops.cli.operator.patching import patch_now
from nanny_ops.errors import Conflict, SettingsError

pytestmark = pytest.mark.safeguard


def started(monkeypatch: pytest.MonkeyPatch, names: str, **options: Any) -> tuple[str, dict[str, Any]]:
    """Return the step that the command has chosen, and its request; a name that begins with ``pve`` is a host."""

    def find_target(_client: Any, name: str, **_: Any) -> Mock:
        target = Mock(label=name, agent_id=name, guest=None if name.startswith("pve") else {"id": name})
        target.name = name
        return target

    steps = Mock()
    monkeypatch.setattr(patch_now, "connect", lambda: nullcontext(Mock()))
    monkeypatch.setattr(patch_now, "find_target", find_target)
    monkeypatch.setattr(patch_now, "_divide", lambda _client, request, *_, **__: request)
    for step in ("_look", "_preview", "_patch", "_patch_unattended"):
        monkeypatch.setattr(patch_now, step, getattr(steps, step))
    with pytest.raises(typer.Exit):
        patch_now.now(Mock(), names.split(), **options)
    ((step, (_, request, _), _),) = steps.mock_calls
    return step, request


@pytest.mark.parametrize(
    ("names", "options"),
    [
        ("", {}),
        ("", {"exclude_tag": ["db"]}),
        ("", {"every": True, "tag": ["web"]}),
        ("", {"every": True, "host": True}),
        ("web", {"every": True}),
        (",", {"every": True}),
        ("web", {"tag": ["web"]}),
        ("web db", {"exclude_guest": ["db"]}),
        ("web", {"no_reboot": True, "reboot": "always"}),
        ("web", {"as_json": True}),
        ("web", {"quiet": True}),
        ("web", {"accept_loss": True, "is_careful": True}),
        ("web", {"accept_loss": True, "approvers": 1}),
        ("", {"accept_loss": True, "every": True}),
        ("web pve1", {}),
        ("pve1 pve2", {}),
        ("pve1", {"is_careful": True}),
        ("pve1", {"reboot": "if-required"}),
    ],
)
def test_unclear_targets_and_contradicting_options_start_nothing(
    monkeypatch: pytest.MonkeyPatch, names: str, options: dict[str, Any]
) -> None:
    with pytest.raises(SettingsError):
        started(monkeypatch, names, **options)


@pytest.mark.parametrize(
    ("names", "options", "step", "fields"),
    [
        ("web db", {}, "_patch", {"select": {"guest_ids": ["db", "web"]}, "by_hand": True, "policy": {}}),
        ("pve1", {"no_reboot": True}, "_patch", {"select": {"agents": ["pve1"]}, "reboot": "never"}),
        ("web", {"accept_loss": True}, "_patch", {"accept_loss": True}),
        ("web", {"ignore_exclusion": True}, "_patch", {"policy": {"ignore_exclusion": True}}),
        ("web", {"dry_run": True, "as_json": True}, "_look", {"accept_loss": None}),
        ("web", {"preview": True, "yes": True}, "_preview", {}),
        ("web", {"is_careful": True, "plan_hash": "a"}, "_patch_unattended", {"by_hand": None, "plan_hash": "a"}),
        ("", {"every": True, "window": "a"}, "_patch_unattended", {"by_hand": None, "careful": True, "window": "a"}),
    ],
)
def test_a_run_gets_only_the_targets_and_the_exceptions_that_were_typed(
    monkeypatch: pytest.MonkeyPatch, names: str, options: dict[str, Any], step: str, fields: dict[str, Any]
) -> None:
    chosen, request = started(monkeypatch, names, **options)
    assert (chosen, {name: request.get(name) for name in fields}) == (step, fields)


@pytest.mark.parametrize(("targets", "refusal", "is_refused"), [(2, "", False), (1, "", True), (2, "Paused.", True)])
def test_a_plan_that_lacks_a_named_guest_or_has_a_refusal_is_not_offered(
    monkeypatch: pytest.MonkeyPatch, targets: int, refusal: str, is_refused: bool
) -> None:
    plan = Mock(targets=[Mock()] * targets, skipped=[], refusal=refusal)
    monkeypatch.setattr(patch_now, "_plan_as_agreed", lambda *_: plan)
    with pytest.raises(Conflict) if is_refused else nullcontext():
        assert patch_now._unrefused(patch_now._plan(Mock(), {}, 2)) is plan


@pytest.mark.parametrize(("yes", "answer"), [(False, False), (False, True), (True, False)])
def test_a_patch_needs_the_option_or_the_answer_yes(monkeypatch: pytest.MonkeyPatch, yes: bool, answer: bool) -> None:
    monkeypatch.setattr(patch_now.prompt, "confirm", confirm := Mock(return_value=answer))
    with nullcontext() if yes or answer else pytest.raises(typer.Exit):
        patch_now._confirm("Patch?", yes=yes)
    assert confirm.called is not yes


def carry_out(monkeypatch: pytest.MonkeyPatch, step: str, client: Mock, **options: Any) -> None:
    """Take a step for two teams with one guest each; the admin would answer no."""
    monkeypatch.setattr(patch_now.prompt, "confirm", lambda *_: False)
    runs = [
        Mock(team=team, targets=[Mock(label=team, guest={})], request={"name": team, "policy": {"mode": "apply"}})
        for team in "ab"
    ]
    manner = patch_now._Manner(
        **{"yes": True, "quiet": True, "no_wait": True, "as_json": False, "fail_on": ""} | options
    )
    getattr(patch_now, step)(client, runs, manner)


@pytest.mark.parametrize(
    ("step", "yes", "second", "error", "modes"),
    [
        ("_look", False, {}, None, {"a": "dry-run", "b": "dry-run"}),
        ("_patch", True, {}, None, {"a": "apply", "b": "apply"}),
        ("_patch", False, {}, typer.Exit, {}),
        ("_patch", True, {"refusal": "Paused."}, Conflict, {}),
        ("_patch", True, {"targets": []}, Conflict, {}),
        ("_patch_unattended", True, {}, None, {"a": "apply", "b": "apply"}),
        ("_patch_unattended", False, {}, typer.Exit, {}),
        ("_patch_unattended", True, {"refusal": "Paused."}, None, {"a": "apply"}),
    ],
)
def test_the_run_of_each_team_starts_only_if_it_is_confirmed_and_not_refused(
    monkeypatch: pytest.MonkeyPatch, step: str, yes: bool, second: dict, error: type | None, modes: dict[str, str]
) -> None:
    usual = {"refusal": "", "targets": [Mock()], "skipped": [], "unmatched": []}
    plans = {"a": Mock(**usual), "b": Mock(**usual | second)}
    client = Mock(plan_rollout=lambda request: plans[request["name"]])
    with pytest.raises(error) if error else nullcontext():
        carry_out(monkeypatch, step, client, yes=yes)
    requests = [call.args[0] for call in client.start_rollout.call_args_list]
    assert {one["name"]: one["policy"]["mode"] for one in requests} == modes


@pytest.mark.parametrize(("typed", "sent"), [("ff", "ff"), ("ff,AB", "AB"), ("ff,ee", "ff")])
def test_a_request_keeps_a_typed_hash_even_if_none_fits_its_plan(typed: str, sent: str) -> None:
    client = Mock(plan_rollout=Mock(return_value=Mock(hash="abcd")))
    patch_now._plan_as_agreed(client, request := {"plan_hash": typed})
    assert request == client.plan_rollout.call_args.args[0] == {"plan_hash": sent}
