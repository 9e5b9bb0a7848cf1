"""What the control plane knows of images, by the answers of a registry that is a mock."""

import httpx
import pytest

from nanny_ops.control.fleet import patch_metrics
from nanny_ops.control.fleet.installed import CHECK_DUE
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.settings import Settings
from tests.unit.control.applications.site import APP, INDEX, MANIFEST, ONE, THREE, TWO, Site


def states(site: Site) -> dict[str, str]:
    return {name: row.state for name, row in site.images().items()}


def asked_by_guest(site: Site) -> list[str]:
    site.check()
    plan = site.record(next(job for job in reversed(site.sim.jobs) if job.machine.name == "db")).images
    assert plan is not None
    return plan.ask


def test_a_tag_is_asked_for_once_by_head_for_all_guests_and_again_after_six_hours(site: Site) -> None:
    site.runs["wiki"] = TWO
    site.check()
    site.check()
    assert [request.method for request in site.requests if request.url.path.endswith("latest")] == ["HEAD"]
    assert states(site) == {"test": "pending", "db": "pending", "wiki": "up_to_date"}
    site.newest = THREE
    site.wait(6)
    site.ask()
    assert (site.images()["wiki"].newest, site.upkeep()["wiki"].state) == (THREE, "pending")


def test_a_pending_image_changes_the_state_but_no_count_of_packages(site: Site) -> None:
    site.check()
    db, mail = site.upkeep()["db"], site.upkeep()["mail"]
    assert (db.state, db.package_state, db.pending, db.why) == ("pending", "up_to_date", 0, "Images: 1 with an update.")
    assert (mail.state, mail.images) == ("up_to_date", None)
    site.patch(select={"updates": "any"}, all=False)
    assert sorted(site.sim.begun()) == ["db", "test", "wiki"]


def test_with_the_setting_off_nothing_is_asked_and_earlier_answers_are_dropped(site: Site) -> None:
    on, site.settings = site.settings, Settings()
    site.check()
    assert (site.requests, site.images()["db"].state, site.upkeep()["db"].state) == ([], "unchecked", "up_to_date")
    site.settings = on
    site.ask()
    assert site.upkeep()["db"].state == "pending"
    site.settings = Settings()
    site.ask()
    assert (site.images()["db"].state, site.upkeep()["db"].state) == ("unchecked", "up_to_date")


def time_out(_request: httpx.Request) -> httpx.Response:
    raise httpx.ReadTimeout("slow")


@pytest.mark.parametrize("status", [401, 429, 500, 200, None])
def test_a_registry_without_a_digest_makes_a_current_image_unknown(site: Site, status: int | None) -> None:
    site.newest = ONE
    site.check()
    assert site.upkeep()["db"].state == "up_to_date"
    site.respond = time_out if status is None else lambda _request: httpx.Response(status)
    site.wait(6)
    site.ask()
    row = site.upkeep()["db"]
    assert (site.images()["db"].state, row.state) == ("unknown", "unknown")
    assert "images.test" in site.images()["db"].reason
    samples = dict(
        line.split("{")[0:1] + line.split()[-1:]
        for line in patch_metrics.exposition([row]).decode().splitlines()
        if "{" in line
    )
    assert (samples["nanny_updates_pending"], samples["nanny_image_updates_unknown"]) == ("0", "1")


def test_a_private_image_is_asked_for_by_its_guest_at_most_every_six_hours(site: Site) -> None:
    site.respond = lambda _request: httpx.Response(401)
    assert asked_by_guest(site) == []
    status = site.sim.database.read_now(lambda tx: patch_status_store.find(tx, "lab", "lxc:103"))
    assert status is not None
    assert status.body[CHECK_DUE]
    assert asked_by_guest(site) == [APP]
    assert asked_by_guest(site) == []
    row = site.images()["db"]
    assert row.state == "pending"
    assert row.newest == TWO
    assert row.first_seen_at
    site.wait(6)
    assert asked_by_guest(site) == [APP]


def test_the_guest_asks_while_the_control_plane_gets_no_answer_and_no_longer(site: Site) -> None:
    public, site.respond = site.respond, time_out
    site.check()
    assert (asked_by_guest(site), site.images()["db"].state) == ([APP], "pending")
    site.respond = public
    site.wait(6)
    site.ask()
    assert (asked_by_guest(site), site.images()["db"].state) == ([], "pending")


def test_an_image_that_only_the_guest_can_ask_for_is_up_to_date_right_after_its_update(site: Site) -> None:
    site.respond = time_out
    site.check()
    assert asked_by_guest(site) == [APP]
    site.patch()
    assert (site.runs["db"], site.images()["db"].state) == (TWO, "up_to_date")


def test_the_digest_of_a_platform_is_not_compared_with_that_of_an_index(site: Site) -> None:
    def respond(request: httpx.Request) -> httpx.Response:
        digest, kind = (THREE, INDEX) if request.url.path.endswith("latest") else (ONE, MANIFEST)
        return httpx.Response(200, headers={"docker-content-digest": digest, "content-type": kind})

    site.respond, site.newest = respond, ONE
    site.check()
    assert site.images()["db"].state == "unknown"
    assert asked_by_guest(site) == [APP]
    assert site.images()["db"].state == "up_to_date"


def test_a_guest_whose_docker_has_gone_has_no_images(site: Site) -> None:
    site.check()
    del site.runs["db"]
    site.check()
    assert "db" not in site.images()
    assert site.upkeep()["db"].state == "up_to_date"


def test_a_docker_that_cannot_be_read_makes_its_guest_unknown(site: Site) -> None:
    site.newest, site.problem = ONE, "Docker cannot be read."
    site.check()
    assert (site.images()["db"].reason, site.upkeep()["db"].state) == (site.problem, "unknown")
