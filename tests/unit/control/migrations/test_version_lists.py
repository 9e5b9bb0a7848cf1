"""Which versions of an unfinished search by rollbacks stay held after the upgrade."""

from typing import Any

import pytest

from nanny_ops.control.migrations import version_lists
from tests.unit.control.migrations.test_held_version_rows import A, B, C, D, pool

pytestmark = pytest.mark.safeguard
STRONG, WEAK = (pool(lead=[A], evidence=evidence) for evidence in ("strong", "weak"))


def rows(**history: Any) -> dict[str, dict[str, Any]]:
    return {row["package"]: row for row in version_lists.converted(history)["versions"]["rows"]}


@pytest.mark.parametrize(
    ("search", "held"),
    [
        ({"failures": 3}, "ab"),
        ({"failures": 4}, "abcd"),
        ({"failures": 4, "pools": [STRONG]}, "a"),
        ({"failures": 4, "pools": [WEAK]}, "abcd"),
        ({"failures": 4, "pools": [STRONG | {"stalled": [[A], [B, C, D]]}]}, "abcd"),
        ({"failures": 4, "clones": {}}, "ab"),
        ({"failures": 4, "clones": {"ended": True}}, "abcd"),
        ({"freed": [("e", "1")]}, "ab"),
        ({"freed": [("e", "1")], "clones": {}}, "abcd"),
        ({"freed": [("e", "1")], "limits": {"is_thorough": True}}, "abcd"),
        ({"limits": {"has_other_snapshots": True}}, "abc"),
        ({"limits": {"has_intake": True}, "pools": [WEAK]}, "a"),
        ({"limits": {"has_intake": True}, "pools": [pool(has_cause=False)]}, "ab"),
        ({"limits": {"has_intake": True}, "pools": [pool(stalled=[[D]])]}, "abcd"),
        ({"pools": [pool(sources=[[C], [D]]), WEAK | {"sources": [[A], [B]]}]}, "acd"),
    ],
)
def test_only_the_versions_that_the_next_test_would_have_installed_are_freed(search: dict[str, Any], held: str) -> None:
    found = rows(search={"pools": [pool()]} | search)
    assert "".join(sorted(name for name, row in found.items() if row["state"] == "held")) == held


@pytest.mark.parametrize(
    ("search", "history", "is_confirmed"),
    [
        ({"proven": [A]}, {}, True),
        ({"proven": [B]}, {}, False),
        ({"once_proven": [A]}, {}, False),
        ({"proven": [A]}, {"confirmed_on_clone": [A]}, False),
        ({"proven": [A]}, {"broke_clone": True}, False),
        ({"proven": [A]}, {"broke_clone": True, "confirmed_on_guest": [A]}, True),
    ],
)
def test_a_proof_confirms_a_version_only_if_it_still_holds_and_comes_from_the_guest(
    search: dict[str, Any], history: dict[str, Any], is_confirmed: bool
) -> None:
    found = rows(search={"pools": [], "found": [B, A]} | search, **history)
    assert found["a"]["evidence"] == ("confirmed" if is_confirmed else "suspected")
