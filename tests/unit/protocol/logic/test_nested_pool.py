"""The pools to which a member of a nested pool belongs; an exclusion of any of them covers it."""

import pytest

from nanny_ops.protocol.logic.nested_pool import with_parents

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize(("pool", "pools"), [(None, []), ("", []), ("a", ["a"]), ("a/b/c", ["a", "a/b", "a/b/c"])])
def test_a_member_is_in_its_pool_and_in_every_pool_above(pool: str | None, pools: list[str]) -> None:
    assert with_parents(pool) == pools
