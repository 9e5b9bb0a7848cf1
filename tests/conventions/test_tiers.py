"""Every test is quick, in the rest or in one shard, and the proofs of a safe night are in each run of CI."""

import subprocess
import sys
from collections.abc import Iterator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.support import durations, suite, tiers
from tests.support.lanes import Lane
from tests.support.molecule.scenario import names
from tests.support.processes import TIME_LIMIT
from tests.support.shards import SHARDS, Shard, shard_of
from tests.support.tiers import NIGHT, PROMISES, REAL, RECORDED, SQLITE_ONLY, is_quick
from tests.support.tree import ROOT

#: They need a Java or a model, and have a word of their own after ``./run test``.
APART = ("tests/rulebook/", "tests/ollama/")
FILES = [str(path.relative_to(ROOT)) for path in ROOT.glob("tests/**/test_*.py")]


def _calls(lanes: list[Lane], marks: str, test: str) -> int:
    """Return how many calls of pytest collect a test and select these marks."""
    steps = [step for lane in lanes for step in lane if marks in step.argv]
    return sum(test.startswith(tuple(word for word in step.argv if word.startswith("tests/"))) for step in steps)


def test_one_call_collects_each_file_for_the_rest_and_one_each_test_that_may_be_quick(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(suite.lxc, "missing", list)
    first, rest = suite.Plan().first(), suite.Plan().rest()
    files = [file for file in FILES if not file.startswith(APART)]
    assert len(files) > 500
    assert [file for file in files if _calls(rest, "not quick and not shard", file) != 1] == []
    may_be_quick = [*REAL, *(file for file in files if durations.can_be_quick(file, ()))]
    assert [test for test in may_be_quick if _calls(first, "quick", test) != 1] == []


def test_no_test_of_this_run_is_in_two_parts(request: pytest.FixtureRequest) -> None:
    for item in request.session.items:
        assert len([*item.iter_markers("quick"), *item.iter_markers("shard")]) <= 1, item.nodeid


@pytest.mark.parametrize("shard", SHARDS, ids=lambda shard: shard.name)
def test_a_shard_gets_and_collects_the_places_that_it_names(shard: Shard) -> None:
    assert all(shard_of(place, is_repeat=False) == shard for place in shard.files)
    assert all(shard_of(place, is_repeat=True) == shard for place in shard.repeats)
    lanes = suite.Plan().shard(shard)
    assert all(_calls(lanes, f"shard(name='{shard.name}')", place) == 1 for place in shard.files + shard.repeats)


def test_the_tables_name_files_that_exist() -> None:
    for path in {
        *NIGHT,
        *SQLITE_ONLY,
        *tiers.ONLY_IN_FULL,
        *(path for shard in SHARDS for path in shard.files + shard.repeats),
    }:
        assert (ROOT / path).exists(), path


@pytest.mark.parametrize("test", REAL)
def test_the_real_patch_and_rollback_exist_and_are_in_no_shard(test: str) -> None:
    assert f"\ndef {durations.function_of(test)}(" in (ROOT / durations.file_of(test)).read_text()
    assert shard_of(test, is_repeat=False) is None
    assert is_quick(test, ["lxc"])


def test_a_unit_test_is_quick_unless_it_is_recorded_as_slow_or_needs_more(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(RECORDED.functions, "test_slow", durations.Seconds(9, 9))
    assert is_quick("tests/unit/test_new.py::test_new[a::b]", ["parametrize"])
    assert not is_quick("tests/unit/moved/test_new.py::test_slow[1]", [])
    assert is_quick("tests/unit/test_new.py::test_slow[1]", ["safeguard"])
    assert is_quick("tests/unit/test_new.py::test_slow[1]", ["safeguard", "process"])
    assert is_quick("tests/unit/test_new.py::test_slow[few]", ["few_examples"])
    assert not is_quick("tests/unit/test_new.py::test_slow[few]", ["few_examples", "postgres"])
    assert not is_quick("tests/unit/test_new.py::test_new", ["process"])
    assert not is_quick("tests/unit/test_new.py::test_slow[postgres]", ["safeguard", "postgres"])
    assert not is_quick("tests/unit/test_new.py::test_new", ["postgres"])
    assert not is_quick("tests/e2e/test_new.py::test_new", [])


@pytest.fixture(scope="module")
def example_numbers() -> Iterator[list[int]]:
    found: list[int] = []
    yield found
    assert len(found) == tiers.FEW_EXAMPLES


@pytest.mark.few_examples
@settings(max_examples=500, database=None)
@given(number=st.integers())
def test_the_quick_case_of_a_property_has_few_examples(example_numbers: list[int], number: int) -> None:
    """The limit is set through a private attribute of Hypothesis, which an update may ignore."""
    example_numbers.append(number)
    assert len(example_numbers) <= tiers.FEW_EXAMPLES


def test_postgres_repeats_one_slow_test_of_each_file_and_all_of_orders(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(RECORDED.functions, "test_slow", durations.Seconds(9, 9))
    files = ["tests/unit/test_a.py", "tests/unit/test_b.py", f"{tiers.ORDERS}test_c.py"]
    repeats = [f"{file}::{test}" for file in files for test in ("test_slow[1]", "test_new", "test_slow[2]")]
    assert tiers.surplus_on_postgres(repeats) == {f"{file}::test_slow[2]" for file in files[:2]}


@pytest.mark.parametrize("path", NIGHT)
def test_a_proof_of_a_safe_night_is_in_no_shard(path: str) -> None:
    assert shard_of(path, is_repeat=False) is None
    assert "mark.repeat" not in (ROOT / path).read_text()


@pytest.mark.process
def test_the_proof_of_each_promise_is_in_every_run() -> None:
    files = sorted({durations.file_of(test) for test in PROMISES.values()})
    argv = [sys.executable, "-m", "pytest", "--collect-only", "--quiet", "-m", suite.REST, *files]
    done = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=TIME_LIMIT, check=True)
    assert [promise for promise, test in PROMISES.items() if test not in done.stdout.splitlines()] == []


def test_a_shard_plays_each_molecule_scenario() -> None:
    lines = [command for shard in SHARDS for command in shard.commands]
    assert sorted(word for line in lines if line.startswith("molecule ") for word in line.split()[1:]) == names()


def test_the_page_on_tests_names_each_shard() -> None:
    text = (ROOT / "docs/development/tests.md").read_text()
    assert [shard.name for shard in SHARDS if f"| `{shard.name}` |" not in text] == []
