"""Whoever copies the policy of a guide can do what the guides go on to show."""

import re
from pathlib import Path

import pytest

DOCS = Path(__file__).parents[2] / "docs"
POLICY = re.compile(r"operations(?: =|:) \[([^\]]*)\]")
#: The guides use ``--reboot``, ``--protect`` with its expiring snapshots, and investigations.
USED = {"patch", "reboot", "prune", "investigation"}


@pytest.mark.parametrize("page", ["permissions.md", "ansible.md", "maintenance.md"])
def test_a_policy_allows_what_the_guides_do(page: str) -> None:
    found = POLICY.findall((DOCS / page).read_text())
    assert found
    for allowed in found:
        assert set(re.findall(r"\w+", allowed)) >= USED | ({"drain"} if page == "maintenance.md" else set())
