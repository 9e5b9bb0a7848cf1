"""The node's own record has the last word on a downgrade."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.procedure.downgrade import saving
from nanny_ops.machine.procedure.downgrade.record import FOLDER
from tests.unit.machine.procedure.downgrade.apt_guest import AptGuest

pytestmark = pytest.mark.safeguard
DAY = 86_400


def test_a_package_that_was_updated_twice_goes_back_one_step_only(guest: AptGuest) -> None:
    guest.patch("2")
    guest.patch("3")
    assert guest.downgrade().outcome == "ok"
    assert guest.report.recent_updates == []
    assert guest.downgrade().outcome == "refused"
    assert guest.version == "2"


@pytest.mark.parametrize(("seconds", "version"), [(14 * DAY - 60, "1"), (14 * DAY + 60, "2")])
def test_an_update_goes_back_for_14_days_by_the_clock_of_the_node(guest: AptGuest, seconds: int, version: str) -> None:
    guest.patch("2")
    guest.play.time.now += seconds
    guest.downgrade()
    assert guest.version == version


def test_a_version_that_the_record_lacks_is_refused_before_any_snapshot(guest: AptGuest) -> None:
    guest.patch("2")
    guest.patch("3", save_packages=False)
    assert guest.downgrade("require-snapshot").outcome == "refused"
    assert "protect" not in [step.name for step in guest.report.steps]


def test_an_order_that_names_its_patch_takes_no_later_update_back(guest: AptGuest) -> None:
    guest.patch("2")
    guest.patch("3")
    assert guest.downgrade(patch_ids=["op-1"]).outcome == "refused"
    assert guest.downgrade(patch_ids=["op-2"]).outcome == "ok"


def test_after_the_rollback_of_a_patch_the_update_before_it_can_go_back(guest: AptGuest) -> None:
    guest.patch("2")
    guest.patch("3")
    guest.play.node.disk["app"] = "2"
    guest.downgrade()
    assert guest.version == "1"


def test_an_update_that_is_installed_again_can_go_back_again(guest: AptGuest) -> None:
    for _ in range(2):
        guest.patch("2")
        assert len(guest.report.recent_updates) == 1
        assert guest.downgrade().outcome == "ok"


@pytest.mark.parametrize(
    ("allow_vendor", "protect", "outcome"),
    [(False, "require-snapshot", "refused"), (True, "none", "unprotected"), (True, "require-snapshot", "ok")],
)
def test_a_vendors_release_needs_the_option_and_a_new_snapshot(
    guest: AptGuest, allow_vendor: bool, protect: str, outcome: str
) -> None:
    guest.origin = "vendor"
    guest.patch("2")
    assert guest.downgrade(protect, allow_vendor=allow_vendor).outcome == outcome
    assert guest.version == ("1" if outcome == "ok" else "2")


def test_an_update_that_is_not_saved_is_reported_and_refused(guest: AptGuest) -> None:
    guest.why_not_saved = "no_room"
    assert guest.patch("2").outcome == "ok"
    assert [(one.code, one.subject) for one in guest.report.cautions] == [("not_saved", "app")]
    assert guest.downgrade().outcome == "refused"


def test_a_new_guest_with_the_same_vmid_has_no_recent_updates(guest: AptGuest) -> None:
    guest.patch("2")
    guest.files.clear()
    guest.patch("2")
    assert guest.report.recent_updates[0].packages[0].not_saved == "gone"
    guest.system = "b"
    guest.patch("2")
    assert guest.report.recent_updates == []


def test_a_damaged_record_allows_nothing(guest: AptGuest, tmp_path: Path) -> None:
    guest.patch("2")
    (file,) = (tmp_path / FOLDER).iterdir()
    assert file.stat().st_mode & 0o777 == 0o600
    file.write_bytes(file.read_bytes()[:-9])
    assert guest.downgrade().outcome == "refused"


def test_a_record_that_cannot_be_written_fails_no_patch(guest: AptGuest, tmp_path: Path) -> None:
    (tmp_path / FOLDER).touch()
    assert guest.patch("2").outcome == "ok"
    assert guest.report.recent_updates is None


@pytest.mark.parametrize(("seconds", "limit"), [(3600, []), (600, ["--save-seconds=60"])])
def test_saving_gets_a_tenth_of_a_short_time_limit(guest: AptGuest, seconds: int, limit: list[str]) -> None:
    guest.patch("2")
    context = guest.workflow().context
    assert saving.options(replace(context, job=replace(context.job, timeout_seconds=seconds)))[1:] == limit
