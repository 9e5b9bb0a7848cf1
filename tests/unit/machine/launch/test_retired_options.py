"""A stored job loses only those retired options without which it is still safe."""

from typing import Any

import pytest

from nanny_ops.machine.launch import retired_options

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize(
    ("order", "left"),
    [
        ({"plan": {"auto_downgrade": True, "clone_only": True}}, {"plan": {"clone_only": True}}),
        ({"plan": {"rollback": "never"}}, {"plan": {"rollback": "never"}}),
        ({"plan": None}, {"plan": None}),
        ({}, {}),
    ],
)
def test_an_option_that_forbids_changes_stays_in_a_stored_job(order: dict[str, Any], left: dict[str, Any]) -> None:
    retired_options.remove(order)
    assert order == left
