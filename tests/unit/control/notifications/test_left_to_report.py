"""A new notification to a person leaves handled rollbacks, and updates that are about to come, to the report."""

from typing import Any

import pytest

from nanny_ops.control.update_status import announcement
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import TEAM
from tests.unit.control.notifications.conftest import Site
from tests.unit.control.schedules.site import HOUR

UNCHANGED = [
    {"awaits_report": False},
    {"type": "webhook"},
    {"address": "JSON"},
    {"rules": ["failures"]},
    {"rules": ["digest", "all"]},
    {"events": ["patch", "security"]},
]


@pytest.fixture
def fleet(site: Site) -> PackagedFleet:
    site.add(rules=["digest", "failures"])
    site.change(type="apprise")
    return PackagedFleet(site.database, site.now, {"shop": ["libssl3"], "lab": ["libssl3"]})


def sent(site: Site, fleet: PackagedFleet, kind: str) -> list[dict[str, Any]]:
    site.now = fleet.now
    return [one for one in site.queued() if one["type"] == kind and one["severity"] in ("failure", "warning")]


def find_fix(fleet: PackagedFleet) -> None:
    fleet.publish("libssl3")
    fleet.check()


def warned_of(site: Site, fleet: PackagedFleet) -> list[list[str]]:
    """Announce the fixes, and return the guests that each warning names."""
    site.database.write_now(lambda tx: announcement.announce_waiting_fixes(tx, TEAM, fleet.now))
    return [[name for name in fleet.guests if name in one["body"]] for one in sent(site, fleet, "security.waiting")]


def break_shop(fleet: PackagedFleet, **terms: Any) -> None:
    fleet.publish("libssl3", breaks=("shop",))
    fleet.start(select={"names": ["shop"]}, **terms)
    fleet.run(600)


def test_a_handled_rollback_is_told_only_by_the_report(site: Site, fleet: PackagedFleet) -> None:
    break_shop(fleet)
    (report,) = sent(site, fleet, "digest")
    assert "rolled back" in report["body"]
    assert site.queued() == [report]


def test_a_guest_that_stays_broken_is_told_singly(site: Site, fleet: PackagedFleet) -> None:
    fleet.guests["shop"].has_snapshots = False
    break_shop(fleet)
    assert len(sent(site, fleet, "patch.ended")) == 1


def test_the_rollback_of_a_patch_by_hand_is_told_singly(site: Site, fleet: PackagedFleet) -> None:
    break_shop(fleet, by_hand=True)
    assert len(sent(site, fleet, "patch.ended")) == 1


@pytest.mark.parametrize("fields", UNCHANGED, ids=str)
def test_other_targets_keep_the_warning_and_the_rollback(site: Site, fleet: PackagedFleet, fields: dict) -> None:
    site.change(**fields)
    fleet.schedule()
    find_fix(fleet)
    assert warned_of(site, fleet) == [["shop", "lab"]]
    break_shop(fleet)
    assert sent(site, fleet, "patch.ended")[-1]["severity"] == "failure"


@pytest.mark.parametrize(
    ("terms", "warnings"),
    [
        ({}, []),
        ({"exclude": {"names": ["lab"]}}, [["lab"]]),
        ({"min_age_hours": 72}, [["shop", "lab"]]),
        ({"approvers": 1}, [["shop", "lab"]]),
    ],
)
def test_a_warning_names_only_what_an_imminent_run_leaves(
    site: Site, fleet: PackagedFleet, terms: dict, warnings: list
) -> None:
    fleet.schedule(**terms)
    find_fix(fleet)
    assert warned_of(site, fleet) == warnings


@pytest.mark.parametrize("has_newer_version", [False, True])
def test_a_warning_promises_no_run_for_a_held_fix(site: Site, fleet: PackagedFleet, has_newer_version: bool) -> None:
    break_shop(fleet)
    if has_newer_version:
        fleet.publish("libssl3")
    fleet.check()
    assert warned_of(site, fleet) == [["shop", "lab"]]
    (mail,) = sent(site, fleet, "security.waiting")
    assert ("Held on shop" in mail["body"]) is not has_newer_version, mail["body"]


def test_a_run_next_week_spares_no_warning(site: Site, fleet: PackagedFleet) -> None:
    fleet.run(6 * HOUR)
    fleet.schedule()
    find_fix(fleet)
    assert warned_of(site, fleet) == [["shop", "lab"]]


@pytest.mark.parametrize(("mode", "names"), [("apply", ["lab"]), ("dry-run", ["shop", "lab"])])
def test_a_warning_names_only_what_a_running_rollout_leaves(
    site: Site, fleet: PackagedFleet, mode: str, names: list[str]
) -> None:
    find_fix(fleet)
    fleet.run(60)
    fleet.start(select={"names": ["shop"]}, policy={"mode": mode})
    fleet.run(1)
    assert warned_of(site, fleet) == [names]
