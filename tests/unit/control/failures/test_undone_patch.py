"""An admin's own rollback of a patch that had passed keeps its versions away from that guest."""

from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.holds import hold_admin
from nanny_ops.control.notifications import event_text, rule
from nanny_ops.control.schedules import hold_list
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.report import as_text
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import TEAM
from tests.support import careful
from tests.unit.control.schedules.site import DAY, HOUR

pytestmark = pytest.mark.safeguard
BOTH = ["app", "libssl"]


@pytest.fixture
def fleet(database: Database, now: datetime) -> PackagedFleet:
    """A night has given version 2 of app and libssl to wiki; git was stopped then."""
    made = PackagedFleet(database, now, {"wiki": [*BOTH, "vim"], "git": BOTH})
    made.publish(*BOTH)
    made.report("git", status="stopped")
    made.schedule()
    made.run(6 * HOUR)
    made.report("git", status="running")
    assert made.pending() == {"git": BOTH}
    return made


def go_back(fleet: PackagedFleet, *packages: str) -> None:
    fleet.guests["wiki"].has |= dict.fromkeys(packages, 1)


def warnings(fleet: PackagedFleet) -> list[str]:
    def read(tx: Tx) -> list[event_text.Text]:
        records = [event.payload["record"] for event in event_store.after(tx, 0, 1000, fleet_events.subject(TEAM))]
        found = [one for one in records if one["kind"] == "updates.undone" and rule.severity(one) == "warning"]
        return [event_text.describe(tx, TEAM, record) for record in found]

    return [" ".join([text.title, *text.lines]) for text in fleet.database.read_now(read)]


def test_without_a_check_in_between_the_next_night_leaves_the_versions_on_that_guest_only(fleet: PackagedFleet) -> None:
    go_back(fleet, *BOTH)
    for _ in range(2):
        fleet.publish("vim")
        fleet.run(7 * DAY)
        assert fleet.pending() == {"wiki": BOTH}
        assert fleet.last_report().severity == "warning"
        assert "Held: app 2, libssl 2 (rolled back by an admin)" in fleet.morning_report()
        assert "Pending: security updates: libssl" in fleet.morning_report()
    (warning,) = warnings(fleet)
    assert warning.startswith("wiki: rolled back or downgraded by hand; 2 updates held")
    assert "security updates among the held versions: libssl" in warning
    assert warning.endswith("nanny-ops hold remove 'app 2' --guest wiki")
    assert "nanny-ops hold remove 'libssl 2' --guest wiki" in warning  # the pinned security update


def test_a_hold_without_a_security_fix_raises_no_alarm_and_ends_with_a_newer_version(fleet: PackagedFleet) -> None:
    go_back(fleet, "app")
    fleet.run(7 * DAY)
    assert (fleet.pending(), fleet.last_report().severity) == ({"wiki": ["app"]}, "success")
    fleet.publish("app")
    fleet.run(7 * DAY)
    assert (fleet.pending(), fleet.history("wiki").is_open) == ({}, False)


def test_released_and_included_versions_are_installed_and_held_again_after_the_next_rollback(
    fleet: PackagedFleet,
) -> None:
    go_back(fleet, *BOTH)
    fleet.check()
    fleet.call(hold_list.release, fleet.suspects()["libssl"].id)
    fleet.run(7 * DAY)
    assert fleet.pending() == {"wiki": ["app"]}
    fleet.start(**careful.by_hand(["wiki"], {"names": ["wiki"]}, {"include_held": ["*"]}, reboots=False))
    fleet.run(HOUR)
    assert (fleet.pending(), len(warnings(fleet))) == ({}, 1)
    go_back(fleet, *BOTH)
    fleet.check()
    assert (list(fleet.suspects()), len(warnings(fleet))) == (BOTH, 2)


def test_an_old_backup_gets_the_updates_again_with_which_the_guest_has_long_worked(fleet: PackagedFleet) -> None:
    fleet.run(14 * DAY)
    fleet.publish("vim")
    fleet.run(7 * DAY)
    go_back(fleet, *BOTH, "vim")
    fleet.run(7 * DAY)
    assert fleet.pending() == {"wiki": ["vim"]}


def test_an_ordered_rollback_holds_the_versions_before_any_check(fleet: PackagedFleet) -> None:
    fleet.roll_back("wiki")
    assert fleet.suspects()["app"].charge == "was rolled back by an admin on wiki"
    fleet.order("wiki")
    assert (fleet.pending()["wiki"], len(warnings(fleet))) == (BOTH, 1)


def test_a_single_order_that_could_not_know_of_the_rollback_says_what_it_has_done(fleet: PackagedFleet) -> None:
    go_back(fleet, "app")
    fleet.order("wiki")
    (warning,) = warnings(fleet)
    assert warning.startswith("wiki: 1 update installed again after your rollback")


@pytest.mark.parametrize("undone", [[], ["app"]])
def test_a_single_order_heeds_a_rollback_that_proxmox_ve_has_listed(fleet: PackagedFleet, undone: list[str]) -> None:
    go_back(fleet, *undone)
    fleet.report("wiki", set_back_at=fleet.now)
    fleet.publish("vim")
    fleet.order("wiki")
    assert fleet.pending().get("wiki", []) == list(fleet.suspects()) == undone


def test_a_users_hold_for_other_guests_does_not_silence_an_undone_security_fix(fleet: PackagedFleet) -> None:
    fleet.call(hold_admin.add, ExceptionRequest(package="libssl", reason="Old.", scope="group", tag="legacy"))
    go_back(fleet, *BOTH)
    fleet.publish("vim")
    fleet.run(7 * DAY)
    first = fleet.last_report().sections[0]
    assert first.heading == "Needs attention"
    assert any("Pending: security updates: libssl" in item.lines for item in first.items)
    assert "Held by an admin" not in fleet.morning_report()


@pytest.fixture
def broken(database: Database, now: datetime) -> PackagedFleet:
    """wiki runs libssl 2 well. shop1 has got it with cart 2 and stays broken; its node has named no suspect."""
    made = PackagedFleet(database, now, {"wiki": ["libssl"], "shop1": ["cart", "libssl"], "shop2": ["cart", "libssl"]})
    made.guests["shop1"].has_snapshots = made.guests["shop1"].names_suspects = False
    made.publish("libssl")
    made.publish("cart", breaks=("shop1", "shop2"))
    made.order("wiki")
    made.order("shop1")
    return made


def test_an_undo_and_a_doubt_do_not_add_up(broken: PackagedFleet) -> None:
    broken.roll_back("wiki")
    broken.check()
    assert broken.suspects()["libssl"].charge == "was rolled back by an admin on wiki"
    broken.order("shop2")
    assert broken.pending() == {"wiki": ["libssl"], "shop2": ["cart"]}


def test_the_guess_of_a_broken_guest_is_listed_and_kept_from_a_guest_that_was_never_checked(
    broken: PackagedFleet,
) -> None:
    broken.run(7 * DAY)
    broken.run(0)  # the agents report
    assert list(broken.suspects()) == ["cart"]
    broken.order("shop2")
    assert (broken.pending(), broken.guests["shop2"].rollbacks) == ({"shop2": ["cart"]}, [])


def test_the_report_says_that_a_patched_guest_has_updates_left(database: Database, now: datetime) -> None:
    fleet = PackagedFleet(database, now, {"shop": ["app", "vim"], "wiki": ["app", "vim"]})
    fleet.publish("app", breaks=["shop", "wiki"])
    fleet.publish("vim")
    fleet.schedule()
    fleet.run(6 * HOUR)
    assert fleet.pending()["wiki"] == ["app"]
    assert "Pending:    updates that this run did not install" in as_text(fleet.last_report().summary, "")


def test_the_message_about_a_rollback_that_proxmox_ve_has_listed_has_the_discarded_period(fleet: PackagedFleet) -> None:
    go_back(fleet, *BOTH)
    fleet.report("wiki", set_back_at=fleet.now, signs={"since": int(fleet.now.timestamp())})
    fleet.run(60)
    fleet.check()
    (warning,) = warnings(fleet)
    assert warning.startswith("wiki: rolled back or restored in Proxmox VE; 2 updates held")
    assert "were discarded by a rollback or restore in Proxmox VE" in warning
    assert "unknown" not in warning
