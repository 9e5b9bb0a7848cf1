"""What speaks against the reboot of a node."""

import pytest

from nanny_ops.protocol.logic import node_reboot

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize(
    ("guest", "is_named"),
    [
        ({"onboot": False, "ha_state": ""}, True),
        ({"onboot": False, "ha_state": "ignored"}, True),
        ({"onboot": False, "ha_state": "started"}, False),
        ({"onboot": True, "ha_state": ""}, False),
        ({"ha_state": ""}, False),
        ({"onboot": False}, False),
    ],
)
def test_a_guest_is_named_if_it_is_known_that_nothing_starts_it_again(guest: dict, is_named: bool) -> None:
    running = [{"name": "web", "onboot": True}, {"name": "", "vmid": 102} | guest]
    assert ("102" in node_reboot.stay_off_warning(running)) is is_named
