"""The oldest agent that gets tasks."""

import pytest

from nanny_ops.protocol.agents.version import MIN_AGENT, MIN_AGENT_TEXT, is_below_minimum

pytestmark = pytest.mark.safeguard
MAJOR, MINOR = MIN_AGENT


@pytest.mark.parametrize(
    ("version", "is_below"),
    [
        (f"{MIN_AGENT_TEXT}.0", False),
        (f"{MIN_AGENT_TEXT}rc1", False),
        (f"{MAJOR}.{MINOR + 100}.0", False),
        (f"{MAJOR + 1}.0.0", False),
        (f"{MAJOR}.{MINOR - 1}.99", True),
        ("0.9", True),
        ("", False),
        ("dev-0.1", False),
    ],
)
def test_only_a_version_that_is_known_to_be_older_is_below_the_minimum(version: str, is_below: bool) -> None:
    assert is_below_minimum(version) is is_below
