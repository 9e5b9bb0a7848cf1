"""A job downgrades by itself only where nothing else is left."""

from typing import Any

import pytest

from tests.unit.machine.procedure.downgrade.apt_guest import AptGuest
from tests.unit.machine.procedure.stage import UNIT

pytestmark = pytest.mark.safeguard
NIGHT = {"probes": [UNIT], "auto_downgrade": True}


def test_a_broken_guest_without_a_snapshot_is_downgraded_and_checked_again(guest: AptGuest) -> None:
    result = guest.patch("3", **NIGHT)
    assert (result.outcome, result.end) == ("ok", "downgraded")
    assert guest.version == "1"
    assert [(one.version, one.why) for one in guest.report.suspects] == [("3", "downgraded")]
    assert [probe.healthy for probe in guest.report.probes if probe.stage == "after"] == [True]


@pytest.mark.parametrize("terms", [{"auto_downgrade": False}, {"rollback": "never"}, {"protect": "require-snapshot"}])
def test_nothing_is_downgraded_against_the_terms_or_beside_a_rollback(guest: AptGuest, terms: dict[str, Any]) -> None:
    guest.patch("3", **NIGHT | terms)
    assert guest.installations == ["3"]


def test_a_node_is_never_downgraded_unattended(guest: AptGuest) -> None:
    guest.play.host, guest.play.api = True, False
    assert guest.patch("3", **NIGHT).outcome == "unhealthy"
    assert guest.installations == ["3"]


def test_a_vendors_release_is_never_downgraded_unattended(guest: AptGuest) -> None:
    guest.origin = "vendor"
    assert guest.patch("3", **NIGHT).outcome == "unhealthy"
    assert guest.installations == ["3"]


def test_an_update_whose_downgrade_does_not_help_is_installed_again(guest: AptGuest) -> None:
    def break_for_good() -> None:
        if guest.installations:
            guest.play.target.works_with = ()

    guest.play.target.before = break_for_good
    assert guest.patch("2", **NIGHT).outcome == "unhealthy"
    assert guest.installations == ["2", "1", "2"]
    assert guest.report.downgraded == []


def test_the_next_supervisor_finishes_a_downgrade_that_was_killed(guest: AptGuest) -> None:
    def kill() -> None:
        if guest.installations == ["3", "1"]:
            guest.play.target.before = lambda: None
            raise SystemExit

    guest.play.target.before = kill
    with pytest.raises(SystemExit):
        guest.patch("3", **NIGHT)
    assert guest.workflow().resume().end == "downgraded"
    assert guest.version == "1"


def test_a_guest_whose_rollback_is_refused_is_downgraded(guest: AptGuest) -> None:
    def lose_snapshot() -> None:
        if guest.installations:
            guest.play.node.snapshots.clear()

    guest.play.target.before = lose_snapshot
    result = guest.patch("3", **NIGHT, protect="require-snapshot")
    steps = {step.name: step.outcome for step in guest.report.steps}
    assert (steps["rollback"], steps["downgrade"]) == ("failed", "ok")
    assert (result.outcome, guest.report.end, guest.version) == ("ok", "downgraded", "1")


def test_a_package_on_which_dpkg_has_failed_is_downgraded_and_the_patch_stays_failed(guest: AptGuest) -> None:
    guest.has_failing_postinst = True
    result = guest.patch("3", **NIGHT)
    assert (result.outcome, result.end, guest.version) == ("script_failed", "installation_repaired", "1")
