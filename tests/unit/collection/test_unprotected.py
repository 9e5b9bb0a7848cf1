"""The modules that wait for patches warn of those that ran without their protection."""

from unittest.mock import Mock

import pytest
from ansible_collections.nanny.ops.plugins.modules import order, rollout

from nanny_ops.protocol.logic.remedy import NO_PROTECTION

ENDED: dict[str, object] = {"id": "p", "mode": "apply", "outcome": "ok", "target": "lxc:102", "reason": ""}


@pytest.mark.parametrize("cause", ["", "Bind mounts prevent it: mp0."])
def test_an_order_warns_and_succeeds(cause: str) -> None:
    module = Mock(params={"output": False})
    ended = ENDED | {"package_list": [], "unprotected": cause}
    order._to_result(module, Mock(every=Mock(return_value=[])), ended, known=False)
    said = [call.args[0] for call in module.warn.call_args_list]
    assert said == [f"The target was patched without a snapshot or backup: {cause}"] * bool(cause)
    module.fail_json.assert_not_called()


@pytest.mark.parametrize("count", [0, 2])
def test_a_rollout_warns_and_succeeds(count: int) -> None:
    module, plane = Mock(params={"wait_timeout": 1, "state": "started"}), Mock(clock=lambda: 0)
    report = {"title": "", "lead": "", "summary": [], "targets": [], "needs_attention": False}
    plane.ask.side_effect = [{"state": "completed", "unprotected": count}, report]
    rollout._wait(module, plane, {"rollout": {"id": "r"}})
    said = [call.args[0] for call in module.warn.call_args_list]
    assert said == ["Targets that were patched without a snapshot or backup: 2."] * bool(count)
    module.fail_json.assert_not_called()


@pytest.mark.parametrize(
    ("given", "warns"),
    [({}, False), ({"protect": "none"}, True), ({"protect": "prefer-snapshot"}, False), ({"mode": "dry-run"}, False)],
)
def test_order_and_rollout_warn_if_the_protection_is_switched_off(given: dict[str, str], warns: bool) -> None:
    params = dict.fromkeys([*order.SPEC, *rollout.SPEC]) | {"mode": "apply"} | given
    module = Mock(params=params, check_mode=False)
    order._place_patch(module, Mock(), {"agent_id": "a1"})
    rollout._start(module, Mock(), None, rollout.request_of(params))
    said = [call.args[0].startswith(NO_PROTECTION) for call in module.warn.call_args_list]
    assert said == ([True, True] if warns else [])
