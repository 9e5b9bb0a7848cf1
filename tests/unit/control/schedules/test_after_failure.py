"""After a failure the careful nights go on: they hold back what broke, and leave out the guest that needs repair.

These guests have no downgrades, so each failure costs a rollback.
"""

import re
from dataclasses import asdict, replace
from datetime import datetime, timedelta

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.failures.failure_history import MAX_FAILURES
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.holds import hold_proposal
from nanny_ops.control.schedules import preview as schedule_preview
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.schedules import view as schedule_view
from nanny_ops.control.update_status.store import package_store
from tests.fakes.packaged_fleet import SERVICE, PackagedFleet
from tests.fakes.simulated_fleet import PERSON, TEAM
from tests.support import careful
from tests.unit.control.schedules.site import HOUR, schedule_request

LIBS = ["libc6", "libssl", "libxml"]


@pytest.fixture
def fleet(database: Database, now: datetime) -> PackagedFleet:
    """The guest shop has the most updates, so it is the first canary."""
    made = PackagedFleet(
        database, now, {"shop": [*LIBS, "shop"], "wiki": LIBS, "mail": LIBS, "db": LIBS}
    ).without_downgrades()
    made.publish(*LIBS)
    return made


def described(fleet: PackagedFleet) -> str:
    shown = fleet.show()
    lines, *_ = fleet.database.read_now(
        lambda tx: schedule_preview.describe(tx, schedule_service.visible(tx, PERSON, "web"), shown, fleet.now)
    )
    return " ".join(lines)


def commands(fleet: PackagedFleet) -> list[str]:
    return [
        item.command
        for item in fleet.database.read_now(lambda tx: hold_proposal.find_proposed_holds(tx, [TEAM], fleet.now))
    ]


def test_a_canary_that_its_own_package_breaks_delays_no_other_guest(fleet: PackagedFleet) -> None:
    fleet.publish("shop", breaks=("shop",))
    fleet.schedule()
    first = fleet.night()
    assert (fleet.begun()[0], fleet.pending()) == ("shop", {"shop": [*LIBS, "shop"]})
    assert commands(fleet) == ["nanny-ops hold add shop --guest 100 --reason '2 was rolled back on shop' --days 7"]
    assert "Held by nanny-ops: shop 2 on shop." in described(fleet)
    assert (first.count("Cause: shop 2"), "Held: shop 2, until" in first) == (1, True)
    reports = [fleet.night(), fleet.night()]
    assert (fleet.pending(), len(fleet.guests["shop"].rollbacks)) == ({"shop": ["shop"]}, 1)
    assert all("Cause: shop 2 (suspected)" in text for text in reports)
    fleet.publish("shop")
    assert "held" not in fleet.night().lower()
    assert (fleet.pending(), fleet.guests["shop"].kept) == ({}, set())


def test_the_report_of_a_security_only_schedule_leaves_out_a_suspect_that_it_would_not_install(
    fleet: PackagedFleet,
) -> None:
    fleet.publish("shop", breaks=("shop",))
    fleet.start(**careful.terms({"select": {"names": ["shop"]}}))
    fleet.run(600)
    fleet.schedule(policy={"security_only": True})
    fleet.guests["shop"].broken_by = set()
    assert "held" not in fleet.night().lower()


def test_run_after_a_halt_picks_a_new_canary_and_the_failed_guest_last(fleet: PackagedFleet) -> None:
    fleet.publish("shop", breaks=("shop",))
    fleet.guests["shop"].names_suspects = False
    fleet.schedule()
    assert "the next scheduled run patches the remaining guests" in fleet.night()
    assert (fleet.runs()[0].result, fleet.begun()) == ("halted", ["shop"])
    assert [command.split()[3] for command in commands(fleet)] == ["shop"]
    fleet.night()
    assert (fleet.begun()[1], fleet.begun()[-1], fleet.pending()) == ("wiki", "shop", {"shop": ["shop"]})
    fleet.night()
    assert len(fleet.guests["shop"].rollbacks) == 1


@pytest.mark.safeguard
def test_a_version_that_broke_the_canary_reaches_no_other_guest(fleet: PackagedFleet) -> None:
    fleet.publish("libssl", breaks=tuple(fleet.guests))
    fleet.schedule()
    text = fleet.night()
    assert "libssl 3: held on wiki, mail, db Cause: this update is suspected of having broken shop" in text
    assert "Held: until a newer version is available" in text
    assert commands(fleet) == ["nanny-ops hold add libssl --reason '3 was rolled back on shop' --days 7"]
    fleet.night()
    assert fleet.pending() == {name: ["libssl"] for name in fleet.guests}
    assert sum(len(guest.rollbacks) for guest in fleet.guests.values()) == 1


@pytest.mark.parametrize("is_unpacked", [False, True])
def test_a_version_at_which_dpkg_stopped_is_named_and_held_but_only_once_while_half_installed(
    fleet: PackagedFleet, is_unpacked: bool
) -> None:
    fleet.publish("libssl", "shop")
    for guest in fleet.guests.values():
        guest.stops_at["libssl", 3] = is_unpacked
    fleet.schedule()
    text = fleet.night()
    assert "Log: no such table (libssl) Cause: libssl 3 (confirmed: the installation failed)" in text, text
    assert "Held: libssl 3, until" in text
    assert ("--repair' to finish the installation" in text) == is_unpacked
    assert all("libssl" in fleet.pending()[name] for name in fleet.guests if name != "shop")
    assert ("held for one run only" in text) == is_unpacked
    assert ("stopped at" in fleet.night()) == is_unpacked


@pytest.mark.safeguard
def test_a_guest_with_a_half_configured_package_gets_its_other_updates_and_then_the_newer_version(
    database: Database, now: datetime
) -> None:
    fleet = PackagedFleet(database, now, {"only": ["grub", "libssl"]}).without_downgrades()
    guest = fleet.guests["only"]
    fleet.publish("grub", "libssl")
    guest.stops_at["grub", 2] = True
    fleet.schedule()
    fleet.night()
    known = database.read_now(lambda tx: package_store.pending_named(tx, TEAM, {"grub", "libssl"}))
    assert [row.name for rows in known.values() for row in rows] == ["grub"]
    for version in (3, 4):
        fleet.publish("libssl")
        fleet.night()
        assert guest.has["libssl"] == version
    fleet.publish("grub")
    fleet.night()
    assert not guest.half_configured


def test_a_version_that_runs_well_elsewhere_is_held_back_only_where_it_broke(fleet: PackagedFleet) -> None:
    fleet.publish("libssl", breaks=("db",))
    fleet.schedule()
    fleet.report("mail", status="stopped")
    fleet.night()
    fleet.report("mail", status="running")
    fleet.night()
    assert fleet.pending() == {"db": ["libssl"]}
    assert commands(fleet) == ["nanny-ops hold add libssl --guest 103 --reason '3 was rolled back on db' --days 7"]


@pytest.mark.parametrize(("culprit", "rollbacks", "held"), [("app", 1, 1), ("lib3", 2, 8)])
def test_after_a_second_rollback_all_candidates_stay_held_for_the_admin(
    database: Database, now: datetime, culprit: str, rollbacks: int, held: int
) -> None:
    packages = ["app", *(f"lib{number}" for number in range(7))]
    fleet = PackagedFleet(database, now, {"only": packages}).without_downgrades()
    guest = fleet.guests["only"]
    fleet.publish(*packages)
    guest.broken_by, guest.names_suspects = {(culprit, 2)}, False
    fleet.schedule()
    reports = [fleet.night() for _ in range(4)]
    assert (culprit in fleet.pending()["only"], len(fleet.pending()["only"]), len(guest.rollbacks)) == (
        True,
        held,
        rollbacks,
    )
    assert all("Held: " in text for text in reports)
    assert ("release one held update at a time" in reports[-1]) == (held > 1)


def test_a_guest_that_every_patch_breaks_is_left_to_an_admin(database: Database, now: datetime) -> None:
    fleet = PackagedFleet(database, now, {"only": ["app"]}).without_downgrades()
    fleet.schedule()
    for _ in range(MAX_FAILURES + 3):
        fleet.publish("app", breaks=("only",))
        text = fleet.night()
    assert (len(fleet.guests["only"].rollbacks), len(fleet.guests["only"].kept)) == (MAX_FAILURES + 1, 2)
    assert "find the cause, then run 'nanny-ops patch only'" in text
    fleet.publish("app")
    fleet.start(**careful.terms({}))
    fleet.run(600)
    fleet.publish("app")
    fleet.night()
    assert fleet.pending() == {}


@pytest.mark.safeguard
def test_a_broken_guest_and_its_partner_are_left_out_until_it_is_healthy(database: Database, now: datetime) -> None:
    packages = {"web1": [*LIBS, "app"], "web2": LIBS, "db": LIBS}
    fleet = PackagedFleet(database, now, packages, web1="service-web", web2="service-web").without_downgrades()
    fleet.guests["web1"].has_snapshots = False
    fleet.publish("libssl")
    fleet.publish("app", breaks=("web1",))
    fleet.schedule()
    first = fleet.night()
    assert "later runs skip this system until it is repaired" in first, first
    assert ": skipped" not in first, first
    fleet.publish("libxml")
    text = fleet.night()
    assert fleet.pending() == {"web1": ["libxml"], "web2": ["libssl", "libxml"]}
    assert "app.service has failed" in text
    assert "each run checks the health, and installs no updates until the fault is repaired" in text
    assert "web1, another member of service-web, needs attention" in text
    fleet.guests["web1"].is_healthy = True
    assert not re.search("skipped|could not be patched", fleet.night().lower())
    assert fleet.pending() == {}


@pytest.mark.parametrize("after_failure", ["wait", "continue"])
def test_a_guest_whose_check_fails_is_no_canary(fleet: PackagedFleet, after_failure: str) -> None:
    fleet.publish("shop")
    fleet.guests["shop"].has_dead_repository = True
    fleet.schedule(after_failure=after_failure)
    fleet.night()
    assert (fleet.begun()[0], fleet.pending(), fleet.runs()[0].result[:7]) == ("wiki", {}, "partial")
    assert "In doubt: shop. Its last patch did not succeed (partial)" in described(fleet)


def test_a_rollout_that_an_admin_has_halted_still_blocks(fleet: PackagedFleet) -> None:
    fleet.schedule()
    fleet.run(HOUR + 10)
    fleet.act(fleet.runs()[0].rollout_id, "halt")
    fleet.run(7 * 24 * HOUR)
    assert fleet.states()[-1] == "blocked"


def test_a_stored_schedule_waits_until_it_is_told_to_continue(fleet: PackagedFleet) -> None:
    fleet.publish("shop", breaks=("shop",))
    fleet.schedule(after_failure="wait", reboot="never")
    fleet.night()
    fleet.night()
    assert (fleet.states(), fleet.begun()) == (["closed", "blocked"], ["shop"])
    changed = schedule_request(**asdict(fleet.show()) | {"after_failure": "continue"})
    fleet.call(schedule_service.change, "web", changed)
    fleet.night()
    assert (fleet.pending(), len(fleet.guests["shop"].rollbacks)) == ({"shop": ["shop"]}, 1)


@pytest.mark.safeguard
@pytest.mark.parametrize(("refusal", "left"), [("", 0), ("It does not have the note of nanny-ops.", 1)])
def test_the_backup_of_a_failed_patch_expires_after_the_next_good_one_unless_its_node_has_refused(
    database: Database, now: datetime, refusal: str, left: int
) -> None:
    fleet = PackagedFleet(database, now, {"only": ["app"]}).without_downgrades()
    guest = fleet.guests["only"]
    guest.has_snapshots = False
    fleet.publish("app", breaks=("only",))
    fleet.schedule()
    fleet.night()
    fleet.night()
    assert len(guest.kept) == 1
    (row,) = database.read_now(lambda tx: snapshot_store.of_guests(tx, "c", [100]))
    database.write_now(lambda tx: snapshot_store.put(tx, replace(row, reason=refusal), known=True))
    guest.is_healthy = True
    fleet.publish("app")
    fleet.night()
    assert (fleet.pending(), len(guest.kept)) == ({}, left)


def test_the_first_report_says_what_the_next_run_does(fleet: PackagedFleet) -> None:
    fleet.publish("shop", breaks=("shop",))
    fleet.schedule()
    assert (
        "Failure: before the rollback: app.service has failed "
        "Cause: shop 2 (suspected) "
        "Repair: none of the updates could be downgraded safely "
        "Held: shop 2, until a newer version is available"
    ) in (text := fleet.night())
    assert "Planned: the next run installs the other updates" in text


def test_without_a_suspect_from_the_node_the_report_names_what_no_other_guest_has(fleet: PackagedFleet) -> None:
    fleet.publish("shop", breaks=("shop",))
    fleet.guests["shop"].names_suspects = False
    fleet.schedule()
    fleet.night()
    fleet.publish("shop", "libxml", breaks=("shop",))
    fleet.guests["shop"].broken_by.discard(("libxml", 3))
    assert "Cause: shop 3 (a guess: no healthy" in fleet.night()


def test_a_fault_that_shows_only_at_a_start_is_not_installed_while_its_scapegoat_is_held_back(
    database: Database, now: datetime
) -> None:
    fleet = PackagedFleet(database, now, {"only": ["app", "tzdata", "vim"]}).without_downgrades()
    guest = fleet.guests["only"]
    fleet.publish("app", "vim")
    fleet.publish("tzdata", breaks=("only",))
    guest.scapegoat = guest.restarted_by = "app"
    fleet.schedule()
    for _ in range(4):
        fleet.night()
    assert (guest.has["tzdata"], len(guest.rollbacks)) == (1, 2)


def test_a_service_that_failed_is_restarted_only_by_the_runs_that_may_install_the_cause(fleet: PackagedFleet) -> None:
    fleet.publish("shop", breaks=("shop",))
    fleet.schedule()
    for published in ((), (), ("libxml",), ("shop",), ("libxml",)):
        fleet.publish(*published)
        fleet.night()
    assert fleet.guests["shop"].restarts == [[], [SERVICE], [], [SERVICE], []]
    assert fleet.pending() == {}
    assert not any(fleet.guests["wiki"].restarts)


@pytest.mark.safeguard
def test_an_admin_who_excludes_the_scapegoat_does_not_get_the_fault_either(database: Database, now: datetime) -> None:
    fleet = PackagedFleet(database, now, {"only": ["app", "tzdata"]}).without_downgrades()
    guest = fleet.guests["only"]
    fleet.publish("app")
    fleet.publish("tzdata", breaks=("only",))
    guest.scapegoat = guest.restarted_by = "app"
    fleet.schedule()
    fleet.night()
    fleet.start(policy={"mode": "apply", "restart_services": True, "exclude": ["app"]})
    fleet.run(1800)
    assert guest.rollbacks == [{"app": 2, "tzdata": 2}, {"tzdata": 2}]


def test_the_run_holds_the_suspect_back_and_installs_the_rest(fleet: PackagedFleet) -> None:
    fleet.publish("shop", breaks=("shop",))
    fleet.schedule(policy={"rehearse": True})
    first = fleet.night()
    assert "Each is tested on a clone first" in described(fleet)
    for text in ("on the clone: app.service has failed", "Cause: shop 2", "Held: shop 2, until"):
        assert text in first
    assert "the rehearsal could not test sync" in first
    assert (fleet.pending(), fleet.guests["shop"].rollbacks) == ({"shop": ["shop"]}, [])


def test_the_preview_of_a_rehearsal_names_the_targets_that_have_no_clone(fleet: PackagedFleet) -> None:
    fleet.report("db", kind="qemu")
    fleet.schedule(policy={"rehearse": True})
    shown = fleet.show()
    warnings = fleet.database.read_now(lambda tx: schedule_view.with_forecast(tx, shown, fleet.now)).warnings
    assert "db: Only containers are rehearsed. The guest is not patched." in warnings


@pytest.mark.parametrize(
    ("hours", "words"), [(5, "wiki (3 updates,"), (72, "wiki, mail and db, with no updates that are old enough")]
)
def test_the_preview_counts_the_updates_that_are_old_enough_at_the_next_run(
    fleet: PackagedFleet, hours: int, words: str
) -> None:
    fleet.now -= timedelta(hours=6)
    fleet.check()
    fleet.schedule(min_age_hours=hours)
    assert words in described(fleet)
