"""Which shards CI runs, and which unit tests mirror a change."""

from tests.support import passes, selection
from tests.support.passes import Pass
from tests.support.shards import SHARDS, Shard

ONE, TWO, THREE = SOME = [Shard("one"), Shard("two"), Shard("three")]


def took(**shares_of_the_room: float) -> dict[str, Pass]:
    return {name: Pass("", "", round(share * selection.ROOM)) for name, share in shares_of_the_room.items()}


def test_a_turn_has_the_shards_that_fit_together() -> None:
    assert selection.turns(took(one=0.3, two=0.3, three=0.3), SOME) == [SOME]
    assert selection.turns(took(one=0.6, two=0.6, three=0.3), SOME) == [[ONE, THREE], [TWO]]


def test_a_shard_that_is_long_or_has_no_duration_is_a_turn_by_itself() -> None:
    assert selection.turns(took(one=1.5, three=0.1), SOME) == [[ONE], [TWO], [THREE]]


def test_successive_commits_take_every_shard_once() -> None:
    turns = selection.turns(passes.read())
    taken = [shard.name for commits in range(100, 100 + len(turns)) for shard in selection.in_turn(turns, commits)]
    assert sorted(taken) == sorted(shard.name for shard in SHARDS)


def test_a_shard_is_found_by_name_or_number() -> None:
    assert selection.named("2") == selection.named(SHARDS[1].name) == SHARDS[1]
    assert selection.named("0") is None


def test_changed_files_have_their_mirrors_once() -> None:
    changed = ["nanny_ops/agent/worker.py", "nanny_ops/cli/node/status.py", "nanny_ops/cli/node/none.py", "run"]
    assert selection.mirrors(changed) == ["tests/unit/agent/test_worker.py", "tests/unit/cli/node"]
