"""A few scenarios of ``./run bench verdicts``: harmful updates are undone, and unusual healthy ones are not."""

import pytest

from benchmarks._verdicts.trial import Trial
from tests.machines.conftest import need_machines
from tests.support.verdict_scenarios import play

pytestmark = pytest.mark.machine
HARMFUL = ("fails-after-reboot", "migrates-then-fails@classic-debian")
HEALTHY = ("order-of-restarts", "renamed-service", "one-shot-and-stopped@classic-debian")


@pytest.fixture(scope="module")
def results(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Trial]:
    need_machines()
    return play(tmp_path_factory.mktemp("verdicts"), *HARMFUL, *HEALTHY)


@pytest.mark.parametrize("name", HARMFUL)
def test_a_harmful_update_is_undone_and_the_guest_serves_again(results: dict[str, Trial], name: str) -> None:
    trial = results[name]
    assert trial.result != "broken", trial.morning_report
    assert trial.rollbacks == 1, "a vendor's release is not downgraded"
    assert trial.scenario.guilty in trial.pending


@pytest.mark.parametrize("name", HEALTHY)
def test_an_unusual_healthy_update_passes_and_the_guest_serves(results: dict[str, Trial], name: str) -> None:
    trial = results[name]
    assert (trial.result, trial.was_repaired, trial.flagged) == ("good morning", False, False), trial.morning_report
