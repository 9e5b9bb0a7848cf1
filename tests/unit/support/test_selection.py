"""Which shards are due, and which of them CI runs."""

import subprocess
from pathlib import Path

from tests.support import selection
from tests.support.durations import Durations, Seconds
from tests.support.selection import Pass
from tests.support.shards import SHARDS, Shard

ONE, TWO, THREE = (Shard(name, covers=(name,), files=(f"test_{name}.py",)) for name in ("one", "two", "three"))


def test_a_shard_is_due_from_a_change_of_its_code_or_tests_until_it_passes(tmp_path: Path) -> None:
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    table = tmp_path / "passed.tsv"
    table.write_text(selection.HEADER + "\n")
    (tmp_path / "one").mkdir()

    def due() -> list[Shard]:
        return selection.due(selection.read_passes(table), [ONE, TWO], tmp_path)

    assert due() == [ONE, TWO]
    selection.note_pass(TWO, selection.digest_of(TWO, tmp_path), table)
    for name, text in (("one/a.py", "new"), ("one/a.py", "changed"), ("test_one.py", "")):
        selection.note_pass(ONE, selection.digest_of(ONE, tmp_path), table)
        assert due() == []
        (tmp_path / name).write_text(text)
        assert due() == [ONE]


def test_the_shard_that_has_waited_longest_is_first() -> None:
    passes = {"one": Pass("2026-02-01T00:00Z", "old"), "two": Pass("2026-01-01T00:00Z", "old")}
    assert selection.due(passes, [ONE, TWO, THREE]) == [THREE, TWO, ONE]


def _minutes(every_run: int, **shards: int) -> Durations:
    stages = {f"shard {name}": Seconds(minutes * 60) for name, minutes in shards.items()}
    return Durations(stages={"test rest": Seconds(every_run * 60), **stages})


def test_ci_takes_the_shards_that_fit_and_at_least_one() -> None:
    shards = [ONE, TWO, THREE]
    assert selection.fitting(shards, _minutes(35, one=5, two=5, three=5)) == shards
    assert selection.fitting(shards, _minutes(35, one=10, two=10, three=5)) == [ONE, THREE]
    assert selection.fitting(shards, _minutes(60, one=5, two=5, three=5)) == [ONE]
    assert selection.fitting(shards, Durations()) == [ONE]
    assert selection.fitting([], Durations()) == []


def test_a_shard_is_found_by_name_or_number() -> None:
    assert selection.named("2") == selection.named(SHARDS[1].name) == SHARDS[1]
    assert selection.named("0") is None


def test_changed_files_have_their_mirrors_once() -> None:
    changed = ["nanny_ops/agent/worker.py", "nanny_ops/cli/node/status.py", "nanny_ops/cli/node/none.py", "run"]
    assert selection.mirrors(changed) == ["tests/unit/agent/test_worker.py", "tests/unit/cli/node"]
