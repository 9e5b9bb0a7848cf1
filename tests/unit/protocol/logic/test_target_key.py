"""The forms of the string that names a target."""

import pytest

from nanny_ops.protocol.logic.target_key import TargetKey, parse


def test_the_id_of_an_agent_is_no_vmid() -> None:
    assert parse("host:agent-1") == TargetKey("host", agent_id="agent-1")
    assert parse("qemu:101") == TargetKey("qemu", vmid="101")


@pytest.mark.parametrize(
    ("text", "in_order", "in_request", "lxc_id", "resource"),
    [
        ("lxc:101", "lxc:101", "lxc-101", "lxc-101", "lxc/101"),
        ("qemu:101", "qemu:101", "qemu-101", "", "qemu/101"),
        ("host", "host", "", "", "host"),
        ("host:agent-1", "host", "", "", "host"),
    ],
)
def test_a_target_has_a_form_for_each_use(
    text: str, in_order: str, in_request: str, lxc_id: str, resource: str
) -> None:
    key = parse(text)
    assert key.in_order == in_order
    assert key.in_request == in_request
    assert key.lxc_id == lxc_id
    assert key.resource == resource
