"""The verdict of ``./run test``."""

import os
from pathlib import Path

import pytest

from tests.support import suite
from tests.support.lanes import Runner, Step
from tests.support.shards import SHARDS


def step(script: str) -> Step:
    return Step(("sh", "-c", script, "pytest"))


@pytest.mark.parametrize(("first", "beside", "passed"), [(0, 0, True), (1, 0, False), (0, 1, False), (0, 5, True)])
def test_a_failure_in_any_lane_counts_and_stops_nothing(
    capfd: pytest.CaptureFixture[str], first: int, beside: int, passed: bool
) -> None:
    lanes = [[step(f"exit {first}"), step("echo one")], [step(f"exit {beside}"), step("echo two")]]
    assert Runner().run(lanes) is passed
    assert [line for line in capfd.readouterr().out.splitlines() if line in {"one", "two"}] == ["one", "two"]


def test_a_step_that_fails_is_not_tried_again(tmp_path: Path) -> None:
    assert not Runner().run([[step(f"echo ran >>{tmp_path}/runs; exit 1")]])
    assert (tmp_path / "runs").read_text() == "ran\n"


def test_a_run_without_any_test_is_noticed() -> None:
    runner = Runner()
    runner.run([[step("exit 5")]])
    assert not runner.tested


@pytest.mark.parametrize("code", [0, 1])
def test_a_shard_runs_under_the_rules_of_ci(monkeypatch: pytest.MonkeyPatch, code: int) -> None:
    monkeypatch.setenv("CI", "false")
    monkeypatch.setattr(suite.Plan, "shard", lambda *_: [[step(f"$CI && exit {code}")]])
    assert suite.run_shard([SHARDS[0].name], Runner()) is (code == 0)


def test_without_root_the_last_lines_say_that_nothing_real_was_patched(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    assert len(suite.Plan().first()) == 1
    assert "A real patch and a real rollback: ./run test, as root." in suite.left_out()
