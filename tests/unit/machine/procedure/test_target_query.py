"""Rounds of questions, asked by a real shell on this host."""

from pathlib import Path

import pytest

from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.downgrade import dependencies
from nanny_ops.machine.procedure.target_query import MAX_OUTPUT, Query, QueryResult
from nanny_ops.machine.targets.target import MAX_ARGUMENTS_OF_VM, Host

pytestmark = pytest.mark.process


def ask(*questions: Query) -> list[QueryResult]:
    return target_query.run_queries(Host("/usr/bin:/bin"), questions, lambda: "mark")


def test_each_query_gets_its_own_exit_code_and_output() -> None:
    awkward = ["sh", "-c", 'printf "%s|" "$@"; echo out; echo err >&2; exit 3', "sh", "a b", "", '"$1"', "é"]
    found = ask(
        Query(argv=awkward, seconds=60),
        Query(argv=awkward, seconds=60, stream="stderr"),
        Query(argv=["no-such-program"], seconds=60),
        Query(argv=["sh", "-c", 'echo "mark 4 0"; cat'], seconds=60),
        Query(argv=["true"], seconds=60),
    )
    assert found[0] == QueryResult(code=3, output='a b||"$1"|é|out\n')
    assert found[1] == QueryResult(code=3, output="err\n")
    assert (found[2].code, found[2].output) == (127, "")
    assert found[3].code == 0
    assert found[4] == QueryResult(code=0, output="")


def test_oversized_query_output_is_truncated_without_killing_it() -> None:
    loud, after = ask(
        Query(argv=["sh", "-c", "head -c 300000 /dev/zero | tr '\\0' x; exit 7"], seconds=60),
        Query(argv=["true"], seconds=60),
    )
    assert (loud.code, len(loud.output), loud.complete) == (7, MAX_OUTPUT, False)
    assert after.code == 0


def test_hanging_query_or_leftover_child_does_not_block_later_queries() -> None:
    hangs, leaves, after = ask(
        Query(argv=["sleep", "60"], seconds=1),
        Query(argv=["sh", "-c", "setsid sleep 5 & echo left"], seconds=4),
        Query(argv=["echo", "on"], seconds=60),
    )
    assert hangs.timed_out
    assert (leaves.code, leaves.output) == (0, "left\n")
    assert after.output == "on\n"


def test_unreachable_target_gives_the_error_for_every_query() -> None:
    class Gone(Host):
        def command(self, argv, seconds):
            return question_of(self, ["sh", "-c", "echo gone >&2; exit 255"], seconds)

    question_of = Host.command
    found = target_query.run_queries(Gone(), [Query(argv=["true"], seconds=60)] * 2)
    assert found == [QueryResult(code=None, output="gone")] * 2


def test_a_round_that_is_too_long_is_asked_in_several() -> None:
    sizes = []

    class Counted(Host):
        max_arguments = MAX_ARGUMENTS_OF_VM

        def command(self, argv, seconds):
            sizes.append(sum(map(len, argv)))
            return super().command(argv, seconds)

    many = [Query(argv=["echo", str(number), "x" * 4000], seconds=60) for number in range(10)]
    found = target_query.run_queries(Counted(), many)
    assert [one.output.split()[0] for one in found] == [str(number) for number in range(10)]
    assert len(sizes) > 1
    assert max(sizes) < 64_000 / 3


def test_the_relations_of_all_packages_fit_into_one_call() -> None:
    calls = []

    class Counted(Host):
        def command(self, argv, seconds):
            calls.append(argv)
            return super().command(argv, seconds)

    sizes = [query.max_output for query in dependencies.queries()]
    full = [Query(argv=["head", "-c", str(size), "/dev/zero"], seconds=60, max_output=size) for size in sizes]
    found = target_query.run_queries(Counted(), full)
    assert [(one.code, len(one.output)) for one in found] == [(0, size) for size in sizes]
    assert len(calls) == 1


def test_a_child_that_ignores_sigterm_ends_with_its_hanging_query(tmp_path: Path) -> None:
    with_lock = ["flock", str(tmp_path / "lock")]  # the child holds it for as long as it lives
    hangs, after = ask(
        Query(argv=[*with_lock, "sh", "-c", "(trap '' TERM; sleep 90) & wait"], seconds=1),
        Query(argv=[*with_lock, "true"], seconds=60),
    )
    assert hangs.timed_out
    assert after.code == 0
