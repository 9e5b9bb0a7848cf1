"""Versions, platforms, newer tags and labels in what the control plane says of images."""

import httpx
import pytest

from tests.unit.control.applications.distribution import Distribution
from tests.unit.control.applications.site import ONE, Site
from tests.unit.control.applications.test_updates import plan_of
from tests.unit.control.rollouts.site import codes

NOTES = "https://github.com/shop/app/releases"


@pytest.fixture
def served(site: Site) -> Distribution:
    """The registry, of whose image the guest db runs version 1.0."""
    site.respond = made = Distribution()
    site.runs = {"db": made.push(amd64="1.0", arm64="1.0.0")}
    site.service = {"version": "1.0", "platform": "linux/amd64"}
    return made


def test_a_pending_image_has_its_version_and_each_manifest_is_read_once(site: Site, served: Distribution) -> None:
    site.check()
    assert [request.method for request in site.requests] == ["HEAD"]
    served.push(amd64="1.1", arm64="1.1.1")
    for _ in range(2):
        site.wait(6)
        site.check()
    row = site.images()["db"]
    assert (row.state, row.versions(), row.notes_url) == ("pending", "1.0 -> 1.1", NOTES)
    read = [request.url.path for request in site.requests if request.method == "GET"]
    assert (len(read), len(set(read))) == (4, 4), "The two indexes, the new manifest and its configuration."


@pytest.mark.parametrize("known_by", ["index", "manifest", "configuration"])
def test_a_push_for_another_platform_is_no_update(site: Site, served: Distribution, known_by: str) -> None:
    if known_by == "manifest":
        site.runs["db"] = served.manifest("1.0")
    if known_by == "configuration":  # a released agent, and a registry that has dropped the old index
        site.runs["db"], site.service = ONE, {"image_id": served.config("1.0")}
    served.push(amd64="1.0", arm64="1.1")
    site.check()
    assert (site.images()["db"].state, site.upkeep()["db"].state) == ("up_to_date", "up_to_date")
    site.patch(min_age_hours=24)
    plan = site.record(next(job for job in reversed(site.sim.jobs) if job.machine.name == "db")).images
    assert plan is not None
    assert (plan.ask, len(plan.digests)) == ([], 1), "It is not left as too new."
    served.push(amd64="1.1", arm64="1.1")
    site.wait(6)
    site.ask()
    assert site.images()["db"].state == "pending"


@pytest.mark.parametrize("platform", ["linux/arm64/v8", ""])
def test_the_usual_platform_does_not_hide_the_update_of_another(
    site: Site, served: Distribution, platform: str
) -> None:
    site.service = {"platform": platform}
    served.push(amd64="1.0", arm64="1.1")
    site.check()
    assert site.images()["db"].state == "pending"


def test_a_suspect_is_still_forecast_as_left_after_a_push_for_another_platform(
    site: Site, served: Distribution
) -> None:
    site.newest = site.bad = served.push(amd64="1.1", arm64="1.0")
    site.check()
    site.patch(after_failure="continue")
    served.push(amd64="1.1", arm64="1.1")
    site.wait(6)
    site.check()
    targets = [target for ring in plan_of(site, after_failure="continue").rings for target in ring.targets]
    assert [item.why for target in targets for item in target.images] == ["suspect"]


def test_a_tag_that_has_no_image_for_the_platform_yet_is_unknown(site: Site, served: Distribution) -> None:
    served.push(arm64="1.1")
    site.check()
    row = site.images()["db"]
    assert (row.state, row.reason) == ("unknown", "The registry has no image of this tag for the platform linux/amd64.")


def test_the_last_half_of_the_pulls_is_left_to_the_guests(site: Site, served: Distribution) -> None:
    served.push(amd64="1.1")
    served.headers = {"ratelimit-limit": "100;w=21600", "ratelimit-remaining": "50;w=21600"}
    site.check()
    assert ({request.method for request in site.requests}, site.images()["db"].state) == ({"HEAD"}, "pending")
    served.headers["ratelimit-remaining"] = "51;w=21600"
    site.wait(1)
    site.ask()
    assert site.images()["db"].newest_version == "1.1"


def test_content_that_is_not_that_of_its_digest_gives_no_version(site: Site, served: Distribution) -> None:
    served.push(amd64="1.1")
    served.content[served.config("1.1")] = served.content[served.config("6.6")]
    site.check()
    assert (site.images()["db"].state, site.images()["db"].versions()) == ("pending", "1.0")


def test_what_an_agent_sends_in_place_of_a_version_and_a_link_is_not_shown(site: Site, served: Distribution) -> None:
    site.service = {"version": "<b>1</b>", "notes_url": "javascript:alert(1)"}
    site.check()
    assert (site.images()["db"].version, site.images()["db"].notes_url) == ("", "")


@pytest.mark.parametrize("by_digest", [False, True])
def test_a_pinned_tag_is_told_of_newer_ones_and_stays_up_to_date(
    site: Site, served: Distribution, by_digest: bool
) -> None:
    served.tags |= dict.fromkeys(("1.0.0-slim", "1.0.1-slim", "1.10.0-slim", "1.11.0", "2.0.0-slim"), site.runs["db"])
    served.page_size, site.service = 2, {"image": "images.test/app:1.0.0-slim"}
    if by_digest:
        site.service = {"image": f"images.test/app:1.0.0-slim@{site.runs['db']}", "why": "pinned"}
    site.check()
    site.wait(6)
    site.check()
    row = site.images()["db"]
    assert (row.state, row.newer_tags()) == ("pinned", "1.10.0-slim, 2.0.0-slim (new major version)")
    assert (site.upkeep()["db"].state, site.upkeep()["db"].why) == ("up_to_date", "")
    assert sum(request.url.path.endswith("tags/list") for request in site.requests) == 3


@pytest.mark.parametrize("fault", ["endless", "no list", "refused"])
def test_tags_that_cannot_be_read_whole_are_unknown_and_no_warning(
    site: Site, served: Distribution, fault: str
) -> None:
    def respond(request: httpx.Request) -> httpx.Response:
        if not request.url.path.endswith("tags/list"):
            return served(request)
        if fault == "endless":
            link = '<https://elsewhere.test/other?last=1>; rel="next"'
            return httpx.Response(200, headers={"link": link}, json={"tags": ["1.0.1"]})
        return httpx.Response(200, text="<html>") if fault == "no list" else httpx.Response(403)

    served.tags["1.0.0"] = site.runs["db"]
    site.respond, site.service = respond, {"image": "images.test/app:1.0.0"}
    site.check()
    row = site.images()["db"]
    assert (row.state, row.newer_tags(), site.upkeep()["db"].state) == ("pinned", "unknown", "up_to_date")
    assert row.remark().startswith("Newer tags are unknown: images.test ")
    assert len(site.requests) <= 3
    assert {request.headers["host"] for request in site.requests} == {"images.test"}


@pytest.mark.parametrize(
    ("why", "state"), [("label", "up_to_date"), ("watchtower_label", "up_to_date"), ("monitor_only", "pending")]
)
def test_a_service_with_a_label_is_listed_and_left_without_a_warning(site: Site, why: str, state: str) -> None:
    site.service = {"opt_out": why}
    site.check()
    assert (site.images()["db"].state, site.images()["db"].why, site.upkeep()["db"].state) == ("pending", why, state)
    key = site.patch()
    assert (site.runs["db"], codes(site.sim, key, "db")) == (ONE, [])


def test_an_old_image_under_a_high_number_is_not_named_and_its_date_is_read_once(
    site: Site, served: Distribution
) -> None:
    built = {"5.1.2": "2025-07-06", "5.1.4": "2025-11-23", "6.0.0": "2025-10-01", "14.3.9": "2021-11-02"}
    served.created = {version: f"{day}T06:58:41.123456789Z" for version, day in built.items()}
    for version in built:
        served.push(version, amd64=version)
    site.runs["db"] = served.tags["5.1.2"]
    site.service = {"image": "images.test/app:5.1.2"}
    site.check()
    assert site.images()["db"].newer_tags() == "5.1.4, 6.0.0 (new major version)"
    site.requests.clear()
    site.wait(25)
    site.ask()
    assert site.images()["db"].newer_tags() == "5.1.4, 6.0.0 (new major version)"
    assert [request.url.path for request in site.requests if request.method == "GET"] == ["/v2/app/tags/list"]


def test_later_versions_with_other_numbers_in_their_suffix_are_mentioned(site: Site, served: Distribution) -> None:
    served.tags |= dict.fromkeys(("7.2.4-debian-12", "7.2.5-debian-13", "7.2.6"), site.runs["db"])
    site.service = {"image": "images.test/app:7.2.4-debian-12"}
    site.check()
    assert site.images()["db"].newer_tag == ""
    assert "7.2.5-debian-13" in site.images()["db"].newer_tags_problem


def test_of_a_long_list_with_the_oldest_first_only_the_new_tags_are_read_again(
    site: Site, served: Distribution
) -> None:
    tags = ["v2.0.0", *(f"commit-{number}" for number in range(120, 0, -1)), "v2.1.0", "pr-7"]
    served.tags = dict.fromkeys(tags, site.runs["db"])
    served.oldest_first = True
    served.page_size = 4
    site.service = {"image": "images.test/app:v2.0.0"}
    site.check()
    assert site.images()["db"].newer_tag == "v2.1.0"
    served.tags["v3.0.0"] = served.tags.pop("pr-7")
    site.requests.clear()
    site.wait(25)
    site.ask()
    assert site.images()["db"].newer_tags() == "v2.1.0, v3.0.0 (new major version)"
    assert sum(request.url.path.endswith("tags/list") for request in site.requests) == 1
