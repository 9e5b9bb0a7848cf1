"""One public problem of the benchmark of diagnosis, with real programs. It builds an image of its own."""

import pytest

from benchmarks._diagnose.scenario import load_scenarios
from benchmarks._diagnose.site import image_of
from benchmarks._diagnose.trial import run_trial
from tests.machines.conftest import need_machines


@pytest.mark.machine
def test_a_public_problem_is_solved_with_the_profile_from_before_it() -> None:
    need_machines()
    scenario = load_scenarios()["nginx-stock-config"]
    trial = run_trial(scenario, image_of(scenario))
    assert trial.verdict == "right", trial
