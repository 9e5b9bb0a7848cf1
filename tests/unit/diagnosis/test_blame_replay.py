"""The regression checks that the verdict benchmark has recorded on real containers blame no innocent update."""

import pytest

from benchmarks._verdicts import recordings
from benchmarks._verdicts.scenario import TEMPLATE_SETS, load_all
from nanny_ops.diagnosis.blame import Blame, judge
from tests.support.tree import ROOT

SCENARIOS = {one.name: one for one in load_all() if one.set in TEMPLATE_SETS}
#: The events of "everyday" that get the mail of a suspicion: each fails at its first use, for no known cause.
MAILED = {("docker-desk", "chown_all"), ("homehub", "flat_battery"), ("ledger", "latin1")}


def names(*sets: str) -> list[str]:
    return [name for name, scenario in SCENARIOS.items() if scenario.set in sets]


def recorded(name: str) -> recordings.RecordedChecks:
    return recordings.load_checks(ROOT / "tests/recorded_checks" / f"{name}{recordings.CHECKS_SUFFIX}")


def alarms(name: str) -> list[tuple[str, Blame]]:
    """Return each answer that is more than a note, with the event during which its symptom first got one."""
    events: dict[tuple[str, str], str] = {}
    found = []
    for day in recorded(name).checks:
        for symptom in day.check.regressions:
            blame = judge(symptom)
            if symptom.is_open and blame.level != "note":
                found.append((events.setdefault((symptom.key, symptom.since), day.event), blame))
    return found


@pytest.mark.parametrize("name", names(*TEMPLATE_SETS))
def test_each_event_has_a_recorded_check_and_each_night_a_watch_for_test_replay(name: str) -> None:
    assert tuple(day.event for day in recorded(name).checks if day.event) == SCENARIOS[name].events
    assert (ROOT / "tests/recorded_watches" / f"{name}{recordings.SUFFIX}").is_file()


@pytest.mark.parametrize("name", names("everyday"))
def test_no_everyday_event_is_a_regression_or_has_an_update_blamed_or_held(name: str) -> None:
    assert [(event, one) for event, one in alarms(name) if one.level == "regression" or one.likely or one.held] == []


def test_no_further_everyday_event_gets_a_mail() -> None:
    events = {(name, event) for name in names("everyday") for event, _ in alarms(name)}
    assert events <= MAILED


@pytest.mark.parametrize("name", names("pending"))
def test_the_pending_updates_of_debian_raise_no_alarm(name: str) -> None:
    assert alarms(name) == []


@pytest.mark.parametrize("name", names("drawn"))
def test_only_the_guilty_update_of_a_real_regression_is_likely(name: str) -> None:
    assert {update.name for _, blame in alarms(name) for update in blame.likely} <= set(recorded(name).guilty)


def test_each_real_regression_that_was_mailed_still_has_its_update_suspected() -> None:
    mailed = [name for name in names("drawn") if recorded(name).was_mailed]
    assert mailed
    for name in mailed:
        suspects = {update.name for _, blame in alarms(name) for update in blame.suspects}
        assert suspects.intersection(recorded(name).guilty), name
