"""An agent ID that a host reports counts only if the control plane knows that agent by its name or address."""

from unittest.mock import Mock

import pytest
import yaml
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError
from ansible_collections.nanny.ops.plugins.module_utils.order import agent_of

from tests.unit.collection.test_agent_role import FLEET, TASKS, evaluated

NAMES = {"a": "pve1.example.com", "b": "pve2", "c": "pve3.east", "d": "pve3.west", "old": "pve2"}
ADDRESSES = {"a": ["192.0.2.1", "2001:db8::1", "192.0.2.9"], "b": ["192.0.2.2", "192.0.2.9"]}
AGENTS = {
    key: {
        "agent_id": key,
        "hostname": name,
        "all_ips": ADDRESSES.get(key, []),
        "status": "revoked" if key == "old" else "active",
    }
    for key, name in NAMES.items()
}
PLANE = Mock(ask=lambda _, agent_id: AGENTS[agent_id], every=lambda _: list(AGENTS.values()))


@pytest.mark.parametrize(
    ("claim", "host"),
    [
        ("a", "pve1"),
        ("b", "PVE2.example.com"),
        ("c", "pve3.east"),
        ("old", "pve2"),
        ("a", "192.0.2.1"),
        ("a", "2001:DB8::1"),
    ],
)
def test_the_own_id_is_accepted(claim: str, host: str) -> None:
    assert agent_of(PLANE, claim, host) is AGENTS[claim]


@pytest.mark.parametrize(
    ("claim", "host"),
    [("b", "pve1"), ("a", "pve"), ("d", "pve3.east"), ("d", "pve3"), ("a", "192.0.2.2"), ("a", "192.0.2.9")],
)
def test_an_id_that_may_be_of_another_host_is_refused(claim: str, host: str) -> None:
    with pytest.raises(ControlPlaneError, match="nanny_agent_id"):
        agent_of(PLANE, claim, host)


def test_the_rotation_checks_the_name_before_it_creates_a_token() -> None:
    first = next(task for task in yaml.safe_load(TASKS.read_text()) if task.get("delegate_to"))
    assert first["nanny.ops.agent_info"].keys() == {"agent_id", "hostname"}
    checks = [evaluated("{{ " + first["when"] + " }}", **about) for about in ({}, FLEET, {"nanny_agent_id": "a"})]
    assert checks == [True, False, False]
