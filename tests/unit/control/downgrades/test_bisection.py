"""The bisection finds the faulty update for every small set of candidates, dependencies and test results."""

import itertools
import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

import pytest

from nanny_ops.control.downgrades.search import bisection, ordering
from nanny_ops.control.downgrades.search.bisection import Conclusion, State, Trial
from nanny_ops.protocol.downgrade_run import SearchStep

pytestmark = pytest.mark.safeguard

Needs = dict[str, list[str]]


@dataclass
class Search:
    """A search on a guest whose failure is a function of the downgraded sources."""

    sources: Sequence[str]
    fails: Callable[[State], bool]
    needs: Needs = field(default_factory=dict)
    are_needs_known: bool = True
    suspect: str = ""
    #: The tests, by their index, that are unclear or give the wrong result; and the states that are never clear.
    unclear: Sequence[int] = ()
    wrong: Sequence[int] = ()
    untestable: Sequence[State] = ()
    steps: list[SearchStep] = field(default_factory=list)
    refused: list[State] = field(default_factory=list)

    def run(self) -> Conclusion:
        groups = ordering.groups(self.sources, self.needs if self.are_needs_known else {})
        while isinstance(step := bisection.next_step(groups, self.steps, self.refused, self.suspect), Trial):
            state, number = step.downgraded, len(self.steps)
            assert number + len(self.refused) < 100
            if not self.can_install(state):
                self.refused.append(state)
                continue
            result = "fails" if self.fails(state) != (number in self.wrong) else "works"
            is_unclear = number in self.unclear or state in self.untestable
            self.steps.append(SearchStep(downgraded=sorted(state), result="unclear" if is_unclear else result))
        assert self.can_install(step.downgraded)
        assert (step.finding == "found") == bool(step.downgraded)
        return step

    def can_install(self, state: State) -> bool:
        return all(source in state or state.isdisjoint(needed) for source, needed in self.needs.items())


def names(count: int) -> list[str]:
    return [f"p{number:02}" for number in range(count)]


def caused_by(*faulty: str) -> Callable[[State], bool]:
    return lambda state: not state.issuperset(faulty)


def graphs(sources: Sequence[str]) -> Iterator[Needs]:
    edges = list(itertools.permutations(sources, 2))
    for chosen in itertools.product([False, True], repeat=len(edges)):
        yield {one: [b for a, b in itertools.compress(edges, chosen) if a == one] for one in sources}


@pytest.mark.parametrize("count", [*range(1, 18), 40])
def test_one_faulty_update_is_found_and_confirmed_within_five_tests_plus_the_logarithm(count: int) -> None:
    assert bisection.max_tests(count) == (5 + math.ceil(math.log2(count)) if count > 1 else 4)
    for faulty in names(count):
        search = Search(names(count), caused_by(faulty))
        assert search.run() == Conclusion("found", frozenset([faulty]), frozenset([faulty]))
        assert len(search.steps) <= bisection.max_tests(count)
        assert search.steps.count(SearchStep(downgraded=[faulty], result="works")) >= 2


@pytest.mark.parametrize("count", [2, 17, 40])
def test_the_suspect_is_tested_first_and_a_wrong_one_costs_one_test(count: int) -> None:
    for faulty in names(count):
        search = Search(names(count), caused_by(faulty), suspect="p01")
        assert search.run().sources == {faulty}
        assert search.steps[1].downgraded == ["p01"]
        assert len(search.steps) <= (4 if faulty == "p01" else bisection.max_tests(count, has_suspect=True))


def test_with_any_dependencies_each_step_is_installable_and_the_final_state_is_minimal() -> None:
    for needs, faulty in [*itertools.product(graphs("abc"), "abc"), *((one, "b") for one in [*graphs("abcd")][::7])]:
        search = Search(list(needs), caused_by(faulty), needs)
        found = search.run()
        assert faulty in found.sources
        assert not search.refused
        assert len(search.steps) <= bisection.max_tests(len(needs))
        smaller = (frozenset(one) for one in itertools.combinations(needs, len(found.downgraded) - 1))
        assert not any(faulty in state and search.can_install(state) for state in smaller)


def test_the_preferred_order_is_kept_except_for_dependencies_and_cycles() -> None:
    groups = ordering.groups("abcde", {"a": ["c", "kernel"], "d": ["e"], "e": ["d", "a"]})
    assert [(one.sources, one.needs) for one in groups] == [
        (["c"], []),
        (["a"], ["c"]),
        (["b"], []),
        (["d", "e"], ["a", "c"]),
    ]


@pytest.mark.parametrize(("fails", "finding", "tests"), [(False, "not_failing", 1), (True, "not_fixed", 2)])
def test_a_result_that_no_update_changes_ends_the_search_at_once(fails: bool, finding: str, tests: int) -> None:
    search = Search(names(40), lambda _: fails)
    assert (search.run().finding, len(search.steps)) == (finding, tests)


@pytest.mark.parametrize("count", range(1, 18))
def test_a_failure_that_ends_by_itself_convicts_no_update(count: int) -> None:
    search = Search(names(count), lambda _: False, wrong=[0])
    assert search.run().finding == "not_returned"
    assert len(search.steps) <= bisection.max_tests(count)


@pytest.mark.parametrize("count", range(1, 18))
def test_an_unrelated_failure_convicts_no_update_whenever_it_ends(count: int) -> None:
    for failed in range(bisection.max_tests(count)):
        assert not Search(names(count), lambda _: False, wrong=range(failed)).run().downgraded


@pytest.mark.parametrize("count", range(2, 18))
def test_an_unrelated_failure_convicts_no_update_after_one_wrong_result(count: int) -> None:
    for wrong in range(bisection.max_tests(count)):
        assert not Search(names(count), lambda _: True, wrong=[wrong]).run().downgraded


def test_a_failure_that_returns_once_and_then_ends_convicts_no_update() -> None:
    assert not Search(names(8), lambda _: False, wrong=[0, 2]).run().sources


@pytest.mark.parametrize("count", range(1, 18))
def test_the_failure_returns_with_the_faulty_update_before_that_update_is_convicted(count: int) -> None:
    for faulty in names(count):
        search = Search(names(count), caused_by(faulty))
        search.run()
        assert any(faulty not in one.downgraded and one.result == "fails" for one in search.steps[2:])


@pytest.mark.parametrize("count", range(2, 10))
def test_two_faulty_updates_are_both_found(count: int) -> None:
    for pair in itertools.combinations(names(count), 2):
        assert Search(names(count), caused_by(*pair)).run() == Conclusion("found", frozenset(pair), frozenset(pair))


@pytest.mark.parametrize("count", range(2, 10))
def test_a_failure_that_needs_two_updates_is_fixed_by_downgrading_one(count: int) -> None:
    for pair in itertools.combinations(names(count), 2):
        search = Search(names(count), frozenset(pair).isdisjoint)
        assert search.run().downgraded == {pair[1]}
        assert len(search.steps) <= bisection.max_tests(count)


def test_three_faulty_updates_count_as_an_unreliable_test() -> None:
    for three in itertools.combinations(names(7), 3):
        assert Search(names(7), caused_by(*three)).run().finding == "unreliable"


@pytest.mark.parametrize("count", range(1, 10))
def test_one_wrong_result_convicts_no_unrelated_update(count: int) -> None:
    for faulty, wrong in itertools.product(names(count), range(bisection.max_tests(count))):
        assert Search(names(count), caused_by(faulty), wrong=[wrong]).run().downgraded <= {faulty}


@pytest.mark.parametrize("count", range(1, 10))
def test_one_unclear_result_is_repeated_and_changes_nothing(count: int) -> None:
    for faulty, unclear in itertools.product(names(count), range(bisection.max_tests(count))):
        search = Search(names(count), caused_by(faulty), unclear=[unclear])
        assert search.run().sources == {faulty}
        assert len(search.steps) <= bisection.max_tests(count) + 1


def test_a_split_that_stays_unclear_is_skipped() -> None:
    sources = names(8)
    for faulty, split in itertools.product(sources, range(1, 7)):
        search = Search(sources, caused_by(faulty), untestable=[frozenset(sources[split:])])
        assert search.run().downgraded == {faulty}


@pytest.mark.parametrize(("first", "tests"), [(0, 2), (1, 3), (2, 2 + bisection.MAX_UNCLEAR)])
def test_a_test_that_stays_unclear_ends_the_search_undecided(first: int, tests: int) -> None:
    search = Search(names(40), caused_by("p07"), unclear=range(first, 100))
    assert (search.run().finding, len(search.steps)) == ("undecided", tests)


def test_with_unknown_dependencies_refused_steps_are_skipped_and_no_unrelated_update_is_convicted() -> None:
    for needs, faulty in itertools.product(graphs("abc"), "abc"):
        search = Search("abc", caused_by(faulty), needs, are_needs_known=False)
        found = search.run()
        assert faulty in found.sources
        assert found.downgraded == ({faulty} if search.can_install(frozenset(faulty)) else set())


def test_a_failure_in_the_final_state_after_its_passed_test_makes_the_result_unreliable() -> None:
    search = Search("ab", caused_by("b"))
    assert search.run().finding == "found"
    search.steps.append(SearchStep(downgraded=["b"], result="fails"))
    assert search.run().finding == "unreliable"
