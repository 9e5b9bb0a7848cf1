"""The modules that wait for patches warn of those that ran without their protection."""

from unittest.mock import Mock

import pytest
from ansible_collections.nanny.ops.plugins.modules import order, rollout


@pytest.mark.parametrize("cause", ["", "Bind mounts prevent it: mp0."])
def test_an_order_warns_and_succeeds(cause: str) -> None:
    module = Mock(params={"output": False})
    ended = {"id": "p", "mode": "apply", "outcome": "ok", "package_list": [], "unprotected": cause}
    order._to_result(module, Mock(), ended, known=False)
    said = [call.args[0] for call in module.warn.call_args_list]
    assert said == [f"The target was patched without a snapshot or backup: {cause}"] * bool(cause)
    module.fail_json.assert_not_called()


@pytest.mark.parametrize("count", [0, 2])
def test_a_rollout_warns_and_succeeds(count: int) -> None:
    module, plane = Mock(params={"wait_timeout": 1, "state": "started"}), Mock(clock=lambda: 0)
    plane.ask.return_value = {"state": "completed", "outcome": "ok", "unprotected": count}
    rollout._wait(module, plane, {"rollout": {"id": "r"}})
    said = [call.args[0] for call in module.warn.call_args_list]
    assert said == ["Targets that were patched without a snapshot or backup: 2."] * bool(count)
    module.fail_json.assert_not_called()
