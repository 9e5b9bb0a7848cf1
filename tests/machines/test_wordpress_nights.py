"""The main job on real input: a schedule patches Debian's WordPress on MariaDB, and takes a harmful update back."""

from typing import Any

import pytest

from tests.machines.conftest import need_machines
from tests.support.verdict_scenarios import play_nights

pytestmark = pytest.mark.machine


@pytest.fixture(scope="module")
def nights() -> list[dict[str, Any]]:
    need_machines()
    return play_nights("tests.machines.wordpress_nights")


def test_debians_updates_are_installed_and_the_blog_serves_its_post(nights: list[dict[str, Any]]) -> None:
    night = nights[0]
    assert night["target"]["outcome"] == "ok", night["output"]
    assert night["target"]["verdict"]["level"] in ("success", "warning"), night["target"]
    assert night["updated"] == ["apache2", "libapache2-mod-php8.2", "mariadb-server", "wordpress"]
    assert night["pending"] == []
    assert night["serves"]


def test_the_guest_was_checked_before_and_after(nights: list[dict[str, Any]]) -> None:
    report = nights[0]["report"]
    assert {"apache2.service", "mariadb.service"} <= {name.split()[0] for name in report["watch"]["asked"]}
    assert ("services", "after", True) in [(one["name"], one["stage"], one["healthy"]) for one in report["probes"]]
    assert report["service_changes"] is not None


def test_a_harmful_wordpress_is_rolled_back_and_the_blog_serves_its_post_again(nights: list[dict[str, Any]]) -> None:
    night = nights[1]
    assert night["target"]["outcome"] == "rolled_back", night["output"]
    assert night["report"]["suspects"][0]["name"] == "wordpress"
    assert (night["updated"], night["pending"]) == ([], ["wordpress"])
    assert night["serves"]
