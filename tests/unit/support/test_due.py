"""``./run test due`` in a small repository, whose ``./run`` notes its calls."""

import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

import nanny_ops
from tests.support.due import clone, passes
from tests.support.due.command import Refusal, longest_first, run_due
from tests.support.due.parts import PARTS, Part
from tests.support.lanes import Runner
from tests.support.shards import SHARDS
from tests.support.tree import ROOT, git

SOME = (
    Part("first", ("first",), alone=True),
    Part("one", ("one", "more")),
    Part("two", ("two",)),
)
RUN = """#!/bin/sh
echo "$1" >>"$NOTES/calls"
echo "$1 in $PWD with CI=$CI and the cache $(ls "$XDG_CACHE_HOME")"
mkdir -p "$XDG_CACHE_HOME/image"
[ ! -e "$NOTES/interrupts-$1" ] || kill -USR1 $PPID
[ ! -e "$NOTES/fails-$1" ]
"""


def commit(root: Path, path: str, text: str = "") -> None:
    (root / path).parent.mkdir(parents=True, exist_ok=True)
    (root / path).write_text(text)
    git(root, "add", "--all")
    git(root, "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--message", "Change")


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(clone, "PARENT", tmp_path)
    monkeypatch.setenv("NOTES", str(tmp_path))
    root = tmp_path / "repository"
    git(tmp_path, "init", root.name)
    (root / "run").write_text(RUN)
    (root / "run").chmod(0o755)
    (root / ".gitignore").write_text(".cache\n")
    commit(root, passes.TABLE, passes.HEADER + "\n")
    return root


@pytest.fixture
def runner() -> Iterator[Runner]:
    """A runner that a signal interrupts, as Ctrl-C does in ``./run test``."""
    runner = Runner()
    before = signal.signal(signal.SIGUSR1, lambda *_: setattr(runner, "interrupted", True))
    yield runner
    signal.signal(signal.SIGUSR1, before)


def due(root: Path, *names: str) -> bool:
    return run_due(names, Runner(), root, SOME)


def take_calls(root: Path) -> list[str]:
    """Return the commands that have run since the last look, without those that prepare."""
    notes = root.parent / "calls"
    calls = notes.read_text().split() if notes.exists() else []
    notes.unlink(missing_ok=True)
    return sorted(call for call in calls if call not in {"setup", "images"})


def test_each_part_runs_once_in_a_fresh_clone_and_the_table_ends_the_run(
    root: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert due(root)
    assert take_calls(root) == ["first", "more", "one", "two"]
    folder = (root / clone.LINK).resolve()
    assert f"first in {folder}/tree with CI=true and the cache \n" in (folder / "first.log").read_text()
    *_, first, one, two, total = capsys.readouterr().out.splitlines()
    assert [line.split()[:3] for line in (first, one, two)] == [
        [part.name, "passed", git(root, "rev-parse", "HEAD")[0][:8]] for part in SOME
    ]
    assert total.startswith("3 of 3 parts have passed.")

    assert due(root)
    assert take_calls(root) == []


def test_a_failure_stops_no_other_part_and_only_its_own_stays_due(
    root: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (root.parent / "fails-one").touch()
    assert not due(root)
    assert take_calls(root) == ["first", "one", "two"]
    assert ["one", "FAILED"] in [line.split() for line in capsys.readouterr().out.splitlines()]

    (root.parent / "fails-one").unlink()
    assert due(root)
    assert take_calls(root) == ["more", "one"]


def test_a_part_that_runs_alone_finds_no_packages_of_other_parts(root: Path) -> None:
    assert due(root, "two")
    packages = root / clone.LINK / "tree/.venv"
    packages.mkdir()
    assert due(root, "one")
    assert packages.exists()
    assert due(root, "first")
    assert not packages.exists()


def test_a_run_goes_on_after_an_interruption_which_is_no_pass(root: Path, runner: Runner) -> None:
    assert due(root, "two")
    folder = (root / clone.LINK).resolve()
    (root.parent / "interrupts-first").touch()
    assert not run_due([], runner, root, SOME)
    assert take_calls(root) == ["first", "two"]

    (root.parent / "interrupts-first").unlink()
    assert due(root)
    assert take_calls(root) == ["first", "more", "one"]
    assert (root / clone.LINK).resolve() == folder


def test_a_new_version_begins_all_anew(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert due(root)
    folder = (root / clone.LINK).resolve()
    take_calls(root)
    monkeypatch.setattr(nanny_ops, "__version__", "99.0.0")
    assert due(root)
    assert take_calls(root) == ["first", "more", "one", "two"]
    assert not folder.exists()


def test_after_a_mend_the_named_parts_run_again_and_the_others_show_the_change(
    root: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert due(root)
    take_calls(root)
    commit(root, "nanny_ops/mended.py", "one\ntwo\n")
    assert due(root, "two")
    assert take_calls(root) == ["two"]
    assert (root / clone.LINK / "tree/nanny_ops/mended.py").exists()
    *_, one, two, _total = capsys.readouterr().out.splitlines()
    assert one.endswith("1 file changed, 2 insertions(+)")
    assert two.endswith("no change")


def test_a_part_that_fails_when_it_runs_again_loses_its_pass(root: Path) -> None:
    assert due(root)
    (root.parent / "fails-two").touch()
    assert not due(root, "two")
    assert not run_due([], Runner(dry_run=True), root, SOME)


def test_a_pass_of_an_unknown_commit_does_not_count(root: Path) -> None:
    passes.note("two", "0123abcd", 5, root)
    assert due(root)
    assert "two" in take_calls(root)


def test_a_dry_run_only_prints_the_table(root: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert not run_due([], Runner(dry_run=True), root, SOME)
    assert not os.path.lexists(root / clone.LINK)
    assert "0 of 3 parts have passed." in capsys.readouterr().out


def test_an_unknown_part_and_uncommitted_changes_are_refused(root: Path) -> None:
    with pytest.raises(Refusal, match="there are: first, one, two"):
        due(root, "three")
    (root / "new.py").touch()
    with pytest.raises(Refusal, match="commit them first"):
        due(root)


def test_the_parts_have_every_shard_and_all_that_ci_runs() -> None:
    commands = {command for part in PARTS for command in part.commands}
    stages = set(re.findall(r"(?m)^stage ([a-z -]*[a-z])", (ROOT / ".ci/run").read_text()))
    assert stages - commands == {"setup"}
    assert {f"test shard {shard.name}" for shard in SHARDS} <= commands


def test_the_part_that_took_longest_begins_first_unless_one_was_never_timed() -> None:
    parts = [Part(name, ()) for name in ("short", "long", "new")]
    last = {name: passes.Pass("0.1.0", "", "", seconds) for name, seconds in (("short", 60), ("long", 3000))}
    assert [part.name for part in longest_first(parts, last)] == ["new", "long", "short"]
