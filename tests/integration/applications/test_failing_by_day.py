"""The real control plane, agent, engine and registry, from an image's first crash to its correction."""

import pytest

from nanny_ops.lab.guests.docker_image import docker_image
from tests.support.containers import need_real_containers
from tests.support.verdict_scenarios import play_apart

pytestmark = pytest.mark.lxc


def test_the_command_of_the_mail_brings_the_application_back_with_the_data_of_the_day() -> None:
    need_real_containers()
    seen = play_apart("tests.integration.applications.failing_by_day", docker_image)
    assert (seen["saved"], seen["saved_after_prune"]) == ("1", "0")
    assert seen["after_downgrade"] == "1\nmonday"
    assert "(confirmed by 4 tests)\n  Downgraded: image:" in seen["result"]
    assert seen["repeat"] == "nothing_to_do"
    assert seen["after_next_patch"] == "1\nmonday"
    assert seen["after_correction"] == "3\nmonday"
    assert "app:latest" in seen["held"]
    assert seen["holds"] == "[]"
