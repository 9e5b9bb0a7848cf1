"""Widely used Compose projects from ``./run bench verdicts applications`` run as before with their new images."""

from pathlib import Path

import pytest

from tests.support.containers import need_real_containers
from tests.support.verdict_scenarios import play

pytestmark = pytest.mark.lxc


def test_a_vpn_a_proxy_and_a_file_cloud_are_updated_with_todays_docker(tmp_path: Path) -> None:
    need_real_containers()
    (trial,) = play(tmp_path, "projects-with-networks@containerd-current").values()
    assert (trial.result, trial.rollbacks, trial.flagged) == ("good morning", 0, False), trial.morning_report
