"""Only evidence that what was lost is back, or an admin's word, ends the need of a repair."""

from dataclasses import replace
from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.failures.target_damage import Damage
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.notifications import step_event
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.patch_report import PatchReport, ProbeResult, ServiceChange
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.verdict import TargetVerdict
from tests.fakes.packaged_fleet import FAILED, SERVICE, PackagedFleet
from tests.support import careful
from tests.unit.control.schedules.site import HOUR

pytestmark = pytest.mark.safeguard
PAGE = ServiceChange(kind="page", name="http://localhost/", how="changed", lost=True, text="Its page answers 500")


@pytest.fixture
def fleet(database: Database, now: datetime) -> PackagedFleet:
    """Version 2 of libssl breaks both guests, and wiki has no way back."""
    made = PackagedFleet(database, now, {"wiki": ["libssl", "vim"], "git": ["libssl"]})
    made.guests["wiki"].has_snapshots = False
    made.publish("libssl", breaks=("wiki", "git"))
    return made


def patch_wiki(fleet: PackagedFleet, *, accept_loss: bool = False) -> None:
    fleet.start(**careful.by_hand(["wiki"], {"names": ["wiki"]}, {}, reboots=False), accept_loss=accept_loss)
    fleet.run(600)


def night(fleet: PackagedFleet) -> str:
    fleet.schedule()
    fleet.run(6 * HOUR)
    return fleet.morning_report()


@pytest.mark.parametrize("updates", [[], ["vim"]])
def test_a_patch_of_a_guest_that_stays_broken_repairs_and_releases_nothing(
    fleet: PackagedFleet, updates: list[str]
) -> None:
    patch_wiki(fleet)
    fleet.publish(*updates)
    patch_wiki(fleet)
    fleet.order("wiki")
    assert "run 'nanny-ops patch wiki --accept-failure'" in night(fleet)
    assert (fleet.pending(), fleet.guests["git"].rollbacks) == ({"git": ["libssl"]}, [])


@pytest.mark.parametrize("loss", [FAILED, PAGE], ids=["service", "page"])
def test_a_patch_by_hand_ends_the_need_of_a_repair_once_the_loss_is_back(
    fleet: PackagedFleet, loss: ServiceChange
) -> None:
    fleet.guests["wiki"].loses = loss
    patch_wiki(fleet)
    patch_wiki(fleet)
    assert fleet.history("wiki").damage is not None
    fleet.guests["wiki"].is_healthy = True
    patch_wiki(fleet)
    assert not fleet.history("wiki").is_open


def test_without_the_earlier_state_only_a_restore_shows_the_repair_of_a_page(fleet: PackagedFleet) -> None:
    wiki = fleet.guests["wiki"]
    wiki.loses, wiki.has_baseline = PAGE, False
    fleet.publish("vim")
    patch_wiki(fleet)
    patch_wiki(fleet)
    assert fleet.history("wiki").damage is not None
    wiki.has, wiki.is_healthy = {"libssl": 1, "vim": 1}, True
    night(fleet)
    assert (fleet.history("wiki").damage, fleet.pending()["wiki"]) == (None, ["libssl"])


@pytest.mark.parametrize("is_repaired", [True, False])
def test_a_night_sees_a_repair_without_the_earlier_state_and_before_the_turn_of_a_partner(
    database: Database, now: datetime, is_repaired: bool
) -> None:
    fleet = PackagedFleet(database, now, {"git": ["vim"], "wiki": ["libssl"]}, git="service-a", wiki="service-a")
    wiki = fleet.guests["wiki"]
    wiki.loses, wiki.has_snapshots, wiki.has_baseline, wiki.reports_abilities = PAGE, False, False, True
    fleet.publish("libssl", "vim", breaks=("wiki",))
    patch_wiki(fleet)
    wiki.is_healthy = is_repaired
    report = night(fleet)
    assert ("skipped" not in report, not fleet.pending()) == (is_repaired, is_repaired)
    check = next(job.order.id for job in fleet.jobs if job.order.request.get("verifies"))
    assert database.read_now(lambda tx: step_event.is_taken_up(tx, order_store.find(tx, check))), "no mail of its own"


def test_a_single_order_right_after_a_restore_leaves_the_suspect(fleet: PackagedFleet) -> None:
    patch_wiki(fleet)
    fleet.guests["wiki"].has["libssl"] = 1
    fleet.database.write_now(lambda tx: fleet_installed.make_obsolete(tx, "c", "lxc:100", fleet.now))
    fleet.order("wiki")
    assert fleet.pending()["wiki"] == ["libssl"]


def test_an_accepted_loss_brings_the_guest_back_and_keeps_its_suspect_from_the_others(fleet: PackagedFleet) -> None:
    patch_wiki(fleet)
    patch_wiki(fleet, accept_loss=True)
    fleet.publish("vim")
    assert "skipped, needs repair" not in night(fleet)
    assert (fleet.pending(), fleet.guests["git"].rollbacks) == ({"git": ["libssl"]}, [])


def test_a_suspect_outlives_its_guest_and_is_left_by_a_guest_that_was_never_checked(fleet: PackagedFleet) -> None:
    patch_wiki(fleet)
    fleet.report("wiki", gone_at=fleet.now)
    fleet.order("git")
    assert (fleet.pending()["git"], fleet.guests["git"].rollbacks) == (["libssl"], [])


def test_a_patch_ends_a_damage_only_if_it_has_seen_every_loss_back() -> None:
    def damage(report: PatchReport) -> Damage:
        return Damage.of("patch-1", TargetVerdict(level="degraded"), [report], [Probe(kind="tcp", port=80)])

    of_service = damage(PatchReport(service_changes=[FAILED]))
    both = of_service.adding(damage(PatchReport(probes=[ProbeResult(name="tcp 80", healthy=False)])))
    all_back = PatchReport(boot_services=[SERVICE], probes=[ProbeResult(name="tcp 80", healthy=True)])
    assert both.is_ended_by(all_back)
    assert not both.is_ended_by(replace(all_back, probes=[]))
    assert not both.is_ended_by(replace(all_back, boot_services=[]))
    assert not damage(PatchReport(service_changes=[FAILED, PAGE])).is_ended_by(all_back)
