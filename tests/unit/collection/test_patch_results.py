"""What the modules that patch send, when they start again, and when they fail."""

from typing import Any
from unittest.mock import Mock

import pytest
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError
from ansible_collections.nanny.ops.plugins.modules import order, rollout

ENDED = {"id": "p", "mode": "apply", "outcome": "ok", "target": "lxc:102", "reason": ""}
CURRENT: dict[str, Any] = {"packages": [], "images": [], "applications": []}


def module_with(spec: dict[str, Any], **given: Any) -> Mock:
    return Mock(params={name: option.get("default") for name, option in spec.items()} | given, check_mode=False)


@pytest.mark.parametrize("given", [{}, {"probes": []}, {"restart_services": False, "protect": "none"}])
def test_only_the_given_options_are_sent(given: dict[str, Any]) -> None:
    plane = Mock()
    order._place_patch(module_with(order.SPEC, **given), plane, {"agent_id": "a1"})
    assert plane.ask.call_args.kwargs["body"] == {"agent_id": "a1", "mode": "apply", **given}
    rollout.work(module_with(rollout.SPEC, all=True, careful=False, wait=False, **given), plane)
    assert plane.ask.call_args.kwargs["body"] == {"all": True, "policy": {"mode": "apply", **given}}


@pytest.mark.parametrize(
    ("more", "fails"),
    [
        ({"verdict": {"level": "warning"}, "condition": {"state": "works"}}, False),
        ({"verdict": {"level": "degraded"}}, True),
        ({"verdict": {"level": "unknown"}}, True),
        ({"condition": {"state": "needs_repair"}}, True),
        ({"condition": {"state": "needs_repair"}, "mode": "dry-run"}, False),
    ],
)
def test_an_order_fails_for_a_broken_guest(more: dict[str, Any], fails: bool) -> None:
    module, plane = module_with(order.SPEC), Mock()
    plane.every.side_effect = ControlPlaneError("The guests cannot be read.")
    order._to_result(module, plane, ENDED | more, known=False)
    assert ["lxc:102" in call.kwargs["msg"] for call in module.fail_json.call_args_list] == [True] * fails


@pytest.mark.parametrize(
    ("state", "needs_attention", "fails"),
    [("completed", False, False), ("completed", True, True), ("halted", False, True)],
)
def test_a_rollout_waits_and_fails_if_it_needs_attention(state: str, needs_attention: bool, fails: bool) -> None:
    module, plane = module_with(rollout.SPEC, all=True), Mock(clock=lambda: 0)
    started = {"id": "r", "state": "waiting", "reason": "", "request": {"window": ""}}
    report = {"title": "", "lead": "", "summary": [], "targets": [], "needs_attention": needs_attention}
    plane.ask.side_effect = [started, started | {"state": state}, report]
    assert rollout.work(module, plane)["rollout"]["state"] == state
    assert module.fail_json.called is fails


@pytest.mark.parametrize(
    ("needs_attention", "target", "starts"),
    [
        (False, {}, False),
        (False, {"packages": [{"name": "openssl"}]}, True),
        (False, {"packages": None}, True),
        (False, {"images": [{"service": "web"}]}, True),
        (True, {}, True),
    ],
)
def test_an_ended_rollout_starts_again_if_there_is_work(needs_attention: bool, target: dict, starts: bool) -> None:
    answers = {
        "rollout": {"needs_attention": needs_attention},
        "plan rollout": {"rings": [{"targets": [CURRENT, CURRENT | target]}]},
        "start rollout": {"id": "new"},
    }
    plane = Mock(ask=lambda name, **_: answers[name])
    result = rollout._start(module_with(rollout.SPEC), plane, {"id": "old", "state": "completed"}, {"policy": {}})
    assert (result["changed"], result["rollout"]["id"]) == (starts, "new" if starts else "old")


def test_an_empty_selection_is_no_error_only_if_it_selects_by_updates() -> None:
    def is_due(select: dict[str, Any]) -> bool:
        empty = ControlPlaneError("No target can be patched.", 422, details={"field": "select"})
        plane = Mock(ask=Mock(side_effect=[{"needs_attention": False}, empty]))
        return rollout._is_due_again(plane, {"id": "old"}, {"policy": {}, "select": select})

    assert not is_due({"updates": "security"})
    with pytest.raises(ControlPlaneError):
        is_due({"tags": ["gone"]})
