"""The message that security updates wait."""

import re
from collections.abc import Iterator
from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.update_status import announcement
from tests.fakes.receiver import serve_hook
from tests.unit.control.notifications.conftest import Site
from tests.unit.control.schedules.site import DAY, HOUR, ScheduledFleet


@pytest.fixture
def site(database: Database, now: datetime) -> Iterator[Site]:
    with serve_hook() as hook:
        (made := Site(database, now, hook)).add()
        yield made


def told(site: Site, night: ScheduledFleet, seconds: int) -> list[str]:
    night.run(seconds)
    for team_id in night.database.read_now(lambda tx: announcement.find_teams_with_new_fixes(tx, night.now)):
        night.database.write_now(
            lambda tx, team_id=team_id: announcement.announce_waiting_fixes(tx, team_id, night.now)
        )
    return [item["title"] for item in site.queued()]


def check(night: ScheduledFleet, **packages: str) -> None:
    for name in ("web1", "web2"):
        night.machines[name].packages = packages
    night.start(policy={"mode": "dry-run"}, all=False, select={"tags": ["web"]}, rings=[{"concurrency": 1}])


def test_a_round_of_checks_makes_one_message_and_later_rounds_none(site: Site, night: ScheduledFleet) -> None:
    check(night, bash="5.2")
    assert told(site, night, 100) == []
    check(night, openssl="3.0.2", bash="5.2")
    assert told(site, night, 40) == []
    assert told(site, night, 60) == ["Security updates are pending on 2 guests"]
    lines = site.queued()[0]["body"].splitlines()
    assert lines == ["1 security update: openssl 3.0.2", "On web1 (1), web2 (1)", "No schedule installs these updates."]
    check(night, openssl="3.0.2")
    assert len(told(site, night, 2 * DAY)) == 1


def test_a_new_fix_is_announced_but_not_more_than_twice_a_day(site: Site, night: ScheduledFleet) -> None:
    for version, messages in (("3.0.2", 1), ("3.0.3", 2), ("3.0.4", 2)):
        check(night, openssl=version)
        assert len(told(site, night, 100)) == messages
    assert len(told(site, night, DAY)) == 3


@pytest.mark.parametrize(
    ("fields", "wanted"),
    [
        ({}, ["Next run: TIME (web)"]),
        (
            {"exclude": {"names": ["web2"]}},
            ["Next run on web1: TIME (web)", "No schedule installs these updates on web2."],
        ),
        ({"select": {"names": ["db1"]}}, ["No schedule installs these updates."]),
        ({"policy": {"mode": "dry-run"}}, ["No schedule installs these updates."]),
        ({"policy": {"mode": "apply", "only": ["bash"]}}, ["Next run: TIME (web, which skips some packages)"]),
    ],
)
def test_a_run_is_promised_only_to_its_targets(
    site: Site, night: ScheduledFleet, fields: dict[str, object], wanted: list[str]
) -> None:
    night.add(**fields)
    check(night, openssl="3.0.2")
    told(site, night, 100)
    assert re.sub(r"\w+ \d+ \w+, 03:00 UTC", "TIME", site.queued()[-1]["body"]).splitlines()[2:] == wanted


def test_a_run_that_waits_for_a_halted_one_says_so(site: Site, night: ScheduledFleet) -> None:
    night.add()
    night.run(HOUR + 10)
    night.act(night.runs()[0].rollout_id, "halt")
    night.run(3 * HOUR)
    check(night, openssl="3.0.9")
    told(site, night, 100)
    assert "(web, if you resume or abort its last run)" in site.queued()[-1]["body"]
