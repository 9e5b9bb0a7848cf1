"""The real control plane, agent, engine and registry, from the check to the last ring."""

import re
from typing import Any

import pytest

from nanny_ops.lab.guests.docker_image import docker_image
from tests.support.containers import need_real_containers
from tests.support.verdict_scenarios import play_apart

pytestmark = pytest.mark.lxc


@pytest.fixture(scope="module")
def seen() -> dict[str, Any]:
    need_real_containers()
    return play_apart("tests.integration.applications.moving_tag", docker_image)


def test_a_check_finds_the_update_of_both_guests_with_one_head_request_for_the_tag(seen: dict[str, Any]) -> None:
    assert [(row["state"], row["newest"]) for row in seen["before"]] == [("pending", seen["second"])] * 2
    requests = re.findall(r'"(\w+) /v2/app/manifests/(\w+)', seen["requests"])
    assert [method for method, reference in requests if reference == "latest"] == ["HEAD"]
    assert [(row["version"], row["newest_version"]) for row in seen["before"]] == [("1.0", "2.0")] * 2


def test_a_tag_that_moves_after_the_canary_does_not_reach_the_next_ring(seen: dict[str, Any]) -> None:
    assert (seen["moved_while"], seen["runs"], seen["ended"][0]) == ("one", ["two", "two"], 0), seen["ended"]
    assert [row["digest"] for row in seen["after"]] == [seen["second"]] * 2
