"""An update of images through the real control plane and agent, while the agent is killed."""

from pathlib import Path

import pytest

from tests.support.containers import need_real_containers
from tests.support.verdict_scenarios import play

pytestmark = pytest.mark.lxc


def test_an_update_ends_well_though_the_agent_is_killed_in_its_migration(tmp_path: Path) -> None:
    need_real_containers()
    (trial,) = play(tmp_path, "agent-killed-in-update@classic-debian").values()
    assert (trial.result, trial.rollbacks, trial.flagged) == ("good morning", 0, False), trial.morning_report
