"""The verdict of ``./run test``, and what it writes down."""

import os
from pathlib import Path

import pytest

from tests.support import passes, suite
from tests.support.lanes import Runner, Step
from tests.support.shards import SHARDS


def step(script: str, *, prepares: bool = False) -> Step:
    return Step(("sh", "-c", script, "pytest"), prepares)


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


def test_tests_do_not_run_without_their_images(tmp_path: Path) -> None:
    assert not Runner().run([[step("exit 1", prepares=True), step(f"touch {tmp_path}/ran")]])
    assert not (tmp_path / "ran").exists()


def test_a_run_without_any_test_is_noticed() -> None:
    runner = Runner()
    runner.run([[step("exit 0", prepares=True), step("exit 5")]])
    assert not runner.tested


@pytest.mark.parametrize(
    ("code", "options", "dry_run", "noted"),
    [(0, [], False, True), (1, [], False, False), (0, ["-k", "x"], False, False), (0, [], True, False)],
)
def test_only_a_whole_shard_that_passes_is_noted(
    monkeypatch: pytest.MonkeyPatch, code: int, options: list[str], dry_run: bool, noted: bool
) -> None:
    written = []
    monkeypatch.setenv("CI", "false")
    monkeypatch.setattr(suite.Plan, "shard", lambda *_: [[step(f"exit {code}")]])
    monkeypatch.setattr(passes, "commit_under_test", lambda: "0123abcd")
    monkeypatch.setattr(passes, "note", lambda name, commit, _seconds: written.append((name, commit)))
    failed = suite.run_shards(SHARDS[:1], options, Runner(dry_run=dry_run))
    assert written == ([(SHARDS[0].name, "0123abcd+cache")] if noted else [])
    assert bool(failed) is (code != 0)
    assert os.environ["CI"] == "true"


def test_without_root_the_last_lines_say_that_nothing_real_was_patched(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    assert len(suite.Plan().first()) == 1
    assert "A real patch and a real rollback: ./run test, as root." in suite.left_out()
