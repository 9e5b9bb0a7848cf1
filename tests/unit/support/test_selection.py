"""Which shards are due, and which of them CI runs."""

from pathlib import Path

from tests.support import passes, selection
from tests.support.passes import Pass
from tests.support.shards import SHARDS, Shard
from tests.support.tree import git

ONE, TWO, THREE = SOME = [Shard("one"), Shard("two"), Shard("three")]


def commit(root: Path) -> None:
    git(root, "add", "--all")
    git(root, "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--message=Change")


def due(root: Path) -> list[Shard]:
    return selection.due(passes.read(root), passes.commit_under_test(root), [ONE, TWO])


def test_a_shard_is_due_until_it_passes_on_this_very_commit(tmp_path: Path) -> None:
    git(tmp_path, "init")
    (tmp_path / "tests").mkdir()
    (tmp_path / passes.TABLE).write_text(passes.HEADER + "\n")
    commit(tmp_path)
    assert due(tmp_path) == [ONE, TWO]

    passes.note("two", passes.commit_under_test(tmp_path), 61.4, tmp_path)
    assert passes.read(tmp_path)["two"].seconds == 61
    assert due(tmp_path) == [ONE]

    (tmp_path / "new.py").touch()
    passes.note("one", passes.commit_under_test(tmp_path), 5, tmp_path)
    assert due(tmp_path) == [ONE, TWO]

    commit(tmp_path)
    assert due(tmp_path) == [ONE, TWO]


def took(**shares_of_the_room: float) -> dict[str, Pass]:
    return {name: Pass("", "", round(share * selection.ROOM)) for name, share in shares_of_the_room.items()}


def test_a_turn_has_the_shards_that_fit_together() -> None:
    assert selection.turns(took(one=0.3, two=0.3, three=0.3), SOME) == [SOME]
    assert selection.turns(took(one=0.6, two=0.6, three=0.3), SOME) == [[ONE, THREE], [TWO]]


def test_a_shard_that_is_too_long_or_has_no_duration_is_in_no_turn() -> None:
    assert selection.turns(took(one=1.5, three=0.1), SOME) == [[THREE]]


def test_a_commit_takes_no_shard_if_none_fits() -> None:
    assert selection.in_turn(selection.turns(took(one=1.5), SOME), 100) == []


def test_successive_commits_take_every_shard_that_fits_once() -> None:
    recorded = passes.read()
    turns = selection.turns(recorded)
    taken = [shard.name for commits in range(100, 100 + len(turns)) for shard in selection.in_turn(turns, commits)]
    assert taken
    assert sorted(taken) == sorted(name for name, last in recorded.items() if last.seconds <= selection.ROOM)


def test_a_shard_is_found_by_name_or_number() -> None:
    assert selection.named("2") == selection.named(SHARDS[1].name) == SHARDS[1]
    assert selection.named("0") is None


def test_changed_files_have_their_mirrors_once() -> None:
    changed = ["nanny_ops/agent/worker.py", "nanny_ops/cli/node/status.py", "nanny_ops/cli/node/none.py", "run"]
    assert selection.mirrors(changed) == ["tests/unit/agent/test_worker.py", "tests/unit/cli/node"]
