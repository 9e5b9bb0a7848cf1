"""The canary that each plan chooses, and the careful night around it."""

from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.rollouts import canary
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.rollout import PlannedTarget
from tests.fakes.simulated_fleet import PERSON, SimulatedFleet, request
from tests.support import careful

GUESTS = {"shop": "Prod", "ha": "", "fresh": "", "wiki": "", "lab": "canary"}


@pytest.fixture
def site(database: Database, now: datetime) -> SimulatedFleet:
    fleet = SimulatedFleet(database, now)
    fleet.add_cluster("c", ["pve1"], GUESTS)
    fleet.report("ha", body={"ha_state": "started"})
    return fleet


def check(site: SimulatedFleet, *with_updates: str) -> None:
    for name in GUESTS:
        site.machines[name].packages = {"openssl": "3.0.2"} if name in with_updates else {}
    site.start(policy={"mode": "dry-run"})
    site.run()


def first_ring(site: SimulatedFleet, **fields: Any) -> list[PlannedTarget]:
    wanted = request(**careful.terms(fields))
    return site.database.read_now(lambda tx: rollout_kind.preview(tx, PERSON, wanted, site.now)).rings[0].targets


@pytest.mark.parametrize(
    ("with_updates", "name", "why"),
    [
        (("shop", "ha", "wiki", "lab"), "lab", canary.TAGGED),
        (("shop", "ha", "wiki"), "wiki", canary.SPARE),
        (("shop", "ha"), "shop", canary.NO_SPARE),
        ((), "lab", canary.NO_UPDATES),
    ],
)
def test_canary_is_chosen_by_priority_and_the_reason_is_given(
    site: SimulatedFleet, with_updates: tuple[str, ...], name: str, why: str
) -> None:
    check(site, *with_updates)
    assert [(target.name, target.canary) for target in first_ring(site)] == [(name, why)]


def test_a_locked_guest_is_passed_over_and_one_with_a_snapshot_preferred(site: SimulatedFleet) -> None:
    check(site, "fresh", "wiki", "lab")
    site.report("lab", lock="backup")
    site.report("fresh", body={"mp0": "/srv,mp=/srv"})
    assert [target.name for target in first_ring(site)] == ["wiki"]


def test_a_canary_without_updates_does_not_deny_those_of_a_locked_guest(site: SimulatedFleet) -> None:
    check(site, "wiki")
    site.report("wiki", lock="backup")
    assert [target.canary for target in first_ring(site)] == [canary.NO_FIT]


def test_a_guest_that_the_health_check_cannot_read_is_no_canary_until_a_dry_run_can(site: SimulatedFleet) -> None:
    site.machines["lab"].probed = {"unreadable": "Reading services and ports took too long."}
    check(site, "wiki", "lab")
    assert [target.name for target in first_ring(site)] == ["wiki"]
    site.jobs.clear()
    site.machines["lab"].probed = {"unreadable": ""}
    check(site, "wiki", "lab")
    assert [job.machine.name for job in site.jobs if job.order.request.get("tries_health_check")] == ["lab"]
    assert [target.name for target in first_ring(site)] == ["lab"]


def test_only_the_first_ring_is_a_canary(site: SimulatedFleet) -> None:
    with pytest.raises(ValidationFailed, match="only the first ring"):
        first_ring(site, rings=[{"percent": 10}, {"canary": True}])


@pytest.mark.safeguard
@pytest.mark.parametrize(("broken", "state", "patched"), [("lab", "halted", 1), ("shop", "completed", 5)])
def test_only_a_failed_canary_halts_the_rollout(site: SimulatedFleet, broken: str, state: str, patched: int) -> None:
    check(site, *GUESTS)
    site.machines[broken].outcome, site.machines["wiki"].reboot_required = "rolled_back", True
    key = site.start(**careful.terms({}))
    site.run()
    assert (site.get(key).state, site.begun()[0], len(site.begun())) == (state, "lab", patched)
    assert site.begun("reboot") == ["wiki"] * (state == "completed")


@pytest.mark.safeguard
@pytest.mark.parametrize("signs", [{"tags": "shop-db"}, {"tags": "postgres"}])
def test_a_database_is_the_canary_only_if_no_other_guest_can_be(site: SimulatedFleet, signs: dict[str, str]) -> None:
    check(site, "shop", "wiki")
    site.report("wiki", **signs)
    assert [(target.name, target.canary) for target in first_ring(site)] == [("shop", canary.NO_SPARE)]
    check(site, "wiki")
    assert [target.canary for target in first_ring(site)] == [canary.ONLY_NEEDED]
