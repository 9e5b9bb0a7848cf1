"""The watches that the verdict benchmark has recorded on real containers end as they did then."""

import pytest

from benchmarks._verdicts import recordings
from benchmarks._verdicts.scenario import load_all
from nanny_ops.machine.procedure.health.recording import losses_of
from tests.support.tree import ROOT

FILES = {file.name.removesuffix(recordings.SUFFIX): file for file in (ROOT / "tests/recorded_watches").iterdir()}


@pytest.mark.safeguard
@pytest.mark.parametrize("scenario", sorted(FILES))
def test_a_recorded_watch_has_the_same_verdict_and_losses_no_later_than_it_had(scenario: str) -> None:
    watches = recordings.load(FILES[scenario])
    replayed = [recordings.replay(watch) for watch in watches]
    assert [(one.result, losses_of(one)) for one in replayed] == [(one.result, one.losses) for one in watches]


def test_the_recordings_are_of_harmful_and_of_healthy_scenarios_that_exist() -> None:
    is_harmful = {scenario.name: scenario.harmful for scenario in load_all()}
    assert {is_harmful[name] for name in FILES} == {True, False}
