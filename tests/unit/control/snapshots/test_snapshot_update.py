"""Which snapshots and backups get an expiry, after which they are removed."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.snapshots import snapshot_update
from nanny_ops.protocol.kept_state import LIFETIME, KeptState
from tests.unit.control.fleet.snapshot_site import Site

pytestmark = pytest.mark.safeguard

BACKUP = {"kind": "backup", "name": "local:backup/1"}
USUAL = timedelta(hours=72)


@pytest.fixture
def site(database: Database, now: datetime) -> Site:
    return Site(database, now)


def stored(site: Site) -> list[snapshot_store.Snapshot]:
    return site.database.read_now(lambda tx: snapshot_store.of_guests(tx, "c1", [100]))


def expiries(site: Site) -> list[timedelta]:
    return [row.expires_at - site.now for row in stored(site) if row.expires_at]


@pytest.mark.parametrize(
    ("patch", "protection", "report", "expected"),
    [
        ({}, {}, {"end": "done"}, [USUAL]),
        ({"keep_backups": True}, {"ours": False}, {}, [USUAL]),
        ({}, BACKUP, {}, [USUAL]),
        ({}, BACKUP, {"end": "nothing_to_do"}, [USUAL]),
        ({"keep_backups": True}, BACKUP, {}, []),
        ({}, BACKUP | {"ours": False}, {}, []),
        ({}, {"made_at": ""}, {}, []),
        ({}, {"name": ""}, {}, []),
        ({}, {"kind": "none"}, {"end": "nothing_to_do"}, []),
        ({}, {"made_at": ""}, {"end": "nothing_to_do"}, [timedelta()]),
        ({"outcome": "unhealthy"}, {}, {"end": "unhealthy"}, []),
        ({"outcome": "rolled_back"}, {}, {"rolled_back": True}, []),
    ],
    ids=str,
)
def test_only_our_own_protection_of_a_good_patch_expires(
    site: Site, patch: dict, protection: dict, report: dict, expected: list[timedelta]
) -> None:
    site.patch(told=replace(site.report(**protection), **report), **patch)
    assert expiries(site) == expected


@pytest.mark.parametrize(
    ("protection", "report", "expected"),
    [
        ({}, {}, [USUAL]),
        (BACKUP, {}, []),
        ({"made_at": ""}, {}, []),
        ({}, {"rolled_back": True}, []),
        ({}, {"end": "moved"}, [timedelta()]),
    ],
    ids=str,
)
def test_a_later_check_lets_only_the_snapshot_of_its_own_patch_expire(
    site: Site, protection: dict, report: dict, expected: list[timedelta]
) -> None:
    site.patch(outcome="unhealthy", told=site.report(name="nanny-earlier"))
    checked = site.operation(site.patch(outcome="unknown", told=replace(site.report(**protection), **report)))
    site.write(lambda tx: snapshot_update.let_snapshot_expire(tx, checked))
    assert expiries(site) == expected


def test_a_report_keeps_the_times_of_a_snapshot_that_was_listed_before_it(site: Site) -> None:
    key = site.patch(status="running")
    site.lists(100, "nanny-1", maker=key)
    (listed,) = stored(site)
    site.wait(hours=1)
    site.tell(site.operation(key), site.report(made_at=""))
    (row,) = stored(site)
    assert row.state == "kept"
    assert (row.made_at, row.created_at, row.seen_at) == (listed.made_at, listed.created_at, listed.seen_at)


@pytest.mark.parametrize(("kept", "state"), [(True, "gone"), (False, "removed")])
def test_a_late_report_brings_no_snapshot_back(site: Site, kept: bool, state: str) -> None:
    key = site.patch()
    site.wait(hours=1)
    site.lists(100)
    site.tell(site.operation(key), site.report(kept=kept))
    assert [(row.state, row.removed_by) for row in stored(site)] == [(state, None if kept else key)]


def test_only_a_state_without_discarded_data_expires_and_a_late_clock_shortens_nothing(site: Site) -> None:
    order = replace(site.operation(site.patch(status="running")), started_at=site.now)
    harmless = KeptState(name="harmless", method="snapshot", before="downgrade", made_at="2001-01-01T00:00:00Z")
    site.copy("removed", kind="kept_state", state="removed")
    states = [
        replace(harmless, name="removed"),
        harmless,
        replace(harmless, name="intact", is_last_copy=True),
        replace(harmless, name="discarded", before="rollback"),
    ]
    site.write(lambda tx: snapshot_update.remember_kept_states(tx, order, states, site.now))
    rows = site.write(lambda tx: snapshot_store.kept_states(tx, [order.team_id]))
    assert {row.name: row.expires_at for row in rows} == {
        "harmless": site.now + LIFETIME,
        "intact": None,
        "discarded": None,
    }
