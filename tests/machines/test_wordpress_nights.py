"""The main job on real input, with nobody at the console: a schedule patches Debian's WordPress on MariaDB.

One update among many breaks the blog. The night downgrades it, names it, and keeps the rest.
"""

from typing import Any

import pytest

from benchmarks._verdicts.server_image import wordpress_image
from tests.machines.conftest import need_machines
from tests.support.verdict_scenarios import play_apart

pytestmark = pytest.mark.machine


@pytest.fixture(scope="module")
def nights() -> list[dict[str, Any]]:
    need_machines()
    return play_apart("tests.machines.wordpress_nights", wordpress_image)


def test_the_patch_suspects_wordpress_and_downgrades_it_without_a_rollback(nights: list[dict[str, Any]]) -> None:
    report = nights[0]["report"]
    assert not report["rolled_back"], nights[0]["output"]
    assert report["suspects"][0]["name"] == report["downgraded"][0]["source"] == "wordpress"


def test_each_mail_of_the_repair_names_the_package_and_one_has_the_line(nights: list[dict[str, Any]]) -> None:
    night = nights[0]
    mails = [mail for mail in night["mails"] if "downgrade" in mail]
    assert any("weekly" in mail[:40] for mail in mails), night["mails"]
    assert all("wordpress" in mail for mail in mails)
    assert any("class-wp-forgotten.php" in mail for mail in mails)


def test_the_same_night_installs_debians_updates_and_holds_back_only_wordpress(nights: list[dict[str, Any]]) -> None:
    night = nights[0]
    assert night["target"]["outcome"] == "ok", night["output"]
    assert night["target"]["verdict"]["level"] in ("success", "warning"), night["target"]
    assert night["updated"] == ["apache2", "libapache2-mod-php8.2", "mariadb-server"]
    # The translations and themes have the same source package, and are held with it.
    assert "wordpress" in night["pending"]
    assert [name for name in night["pending"] if not name.startswith("wordpress")] == []


def test_the_guest_was_checked_before_and_after_debians_updates(nights: list[dict[str, Any]]) -> None:
    report = nights[0]["report"]
    assert {"apache2.service", "mariadb.service"} <= {name.split()[0] for name in report["watch"]["asked"]}
    assert ("services", "after", True) in [(one["name"], one["stage"], one["healthy"]) for one in report["probes"]]
    assert report["service_changes"] is not None


def test_the_blog_serves_its_post_in_the_morning(nights: list[dict[str, Any]]) -> None:
    assert nights[0]["serves"]
