"""The verdict of ``./run test``, and what it writes down."""

import os
import sys
from pathlib import Path

import pytest

from tests.support import durations, selection, suite
from tests.support.lanes import MAX_TRIED_AGAIN, Runner, Step
from tests.support.shards import SHARDS
from tests.support.tree import ROOT


def step(script: str, *, prepares: bool = False) -> Step:
    return Step(("sh", "-c", script, "pytest"), prepares)


@pytest.mark.parametrize(("first", "beside", "passed"), [(0, 0, True), (1, 0, False), (0, 1, False), (0, 5, True)])
def test_a_failure_in_any_lane_counts_and_stops_nothing(
    capfd: pytest.CaptureFixture[str], first: int, beside: int, passed: bool
) -> None:
    lanes = [[step(f"exit {first}"), step("echo one")], [step(f"exit {beside}"), step("echo two")]]
    assert Runner().run(lanes) is passed
    assert [line for line in capfd.readouterr().out.splitlines() if line in {"one", "two"}] == ["one", "two"]


#: Fails at its first runs, as many as given.
COUNTING = """
def test_it():
    with open(__file__ + ".runs", "a") as runs:
        runs.write("x")
        assert runs.tell() > {failures}
"""


@pytest.mark.process
@pytest.mark.parametrize(
    ("files", "failures", "runs", "passed"), [(1, 1, 2, True), (1, 2, 2, False), (MAX_TRIED_AGAIN + 1, 1, 1, False)]
)
def test_a_few_failed_files_get_one_more_try_and_are_named(
    tmp_path: Path, files: int, failures: int, runs: int, passed: bool
) -> None:
    (tmp_path / "test_sound.py").write_text(COUNTING.format(failures=0))
    for number in range(files):
        (tmp_path / f"test_{number}.py").write_text(COUNTING.format(failures=failures))
    plugins = ("-p", "tests.support.failure_list", "-p", "tests.support.stopwatch")
    call = ("env", "-C", str(tmp_path), f"PYTHONPATH={ROOT}", sys.executable, "-m", "pytest", *plugins)
    runner = Runner()
    assert runner.run([[Step(call, again=call)]]) is passed
    assert runner.flaky == (["test_0.py"] if passed else [])
    assert [len((tmp_path / f"test_{name}.py.runs").read_text()) for name in ("0", "sound")] == [runs, 1]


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
    passes = []
    monkeypatch.setenv("CI", "false")
    monkeypatch.setattr(suite.Plan, "shard", lambda *_: [[step(f"exit {code}")]])
    monkeypatch.setattr(durations, "note_stage", lambda *_: None)
    monkeypatch.setattr(selection, "note_pass", lambda shard, _: passes.append(shard))
    failed = suite.run_shards(SHARDS[:1], options, Runner(dry_run=dry_run))
    assert (bool(passes), bool(failed), os.environ["CI"]) == (noted, code != 0, "true")


def test_without_root_the_last_lines_say_that_nothing_real_was_patched(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    assert len(suite.Plan().first()) == 1
    assert "A real patch and a real rollback: ./run test, as root." in suite.left_out()
