"""Which updates only wait for a held package."""

from typing import Any

import pytest

from nanny_ops.protocol.logic.waiting_updates import waiting_for
from nanny_ops.protocol.patch_report import RemainingPackage

STEP = {"old_version": "1.26.3-3", "version": "1.26.3-3+deb13u1"}
NGINX = RemainingPackage(name="nginx", why="exception", **STEP)


@pytest.mark.parametrize(
    ("fields", "waits"),
    [
        ({"needs": ["nginx"]}, True),
        ({"removes": ["nginx"]}, True),
        (STEP, True),
        ({}, False),
        ({"old_version": "1.0", "version": STEP["version"]}, False),
        ({"needs": ["nginx", "libmissing"], **STEP}, False),
        ({"needs": ["nginx"], "removes": ["shop"]}, False),
        ({"why": "not_fetched", **STEP}, False),
    ],
)
def test_an_update_waits_for_a_hold_only_if_nothing_else_is_in_its_way(fields: dict[str, Any], waits: bool) -> None:
    common = RemainingPackage(**{"name": "nginx-common", "why": "kept_back", **fields})
    assert waiting_for(["nginx"], [common, NGINX]) == ({"nginx-common"} if waits else set())


def test_a_chain_of_updates_waits_for_the_hold_at_its_end_and_a_circle_for_none() -> None:
    needs = {"site": "module", "module": "nginx", "hen": "egg", "egg": "hen"}
    left = [RemainingPackage(name=name, why="kept_back", needs=[needed]) for name, needed in needs.items()]
    assert waiting_for(["nginx"], [*left, NGINX]) == {"site", "module"}
