"""Choose the next step of a search from its stored results, so that a restart loses nothing.

A state is the set of downgraded source packages. The algorithm runs from its start each time, and stops at the first
state whose result it does not have yet.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Literal

from nanny_ops.control.downgrades.progress import Group
from nanny_ops.protocol.downgrade_run import SearchStep

State = frozenset[str]
#: ``found``: downgrading the faulty updates fixes the failure. ``not_failing``: the first test passed.
#: ``not_fixed``: the test fails without any candidate. ``not_returned``: the failure ended and did not come back.
#: ``unreliable``: the results contradict each other. ``undecided``: a necessary test was unclear or impossible.
Finding = Literal["found", "not_failing", "not_fixed", "not_returned", "unreliable", "undecided"]

#: A state is skipped after this many unclear results, and the search ends after this many in total.
MAX_UNCLEAR_PER_STATE, MAX_UNCLEAR = 2, 6
ALL_INSTALLED: State = frozenset()


@dataclass(frozen=True)
class Trial:
    """The state to test next."""

    downgraded: State


@dataclass(frozen=True)
class Conclusion:
    """The end of a search, with the state in which it leaves the target."""

    finding: Finding
    downgraded: State = ALL_INSTALLED
    #: For ``found``, the faulty updates. For ``undecided``, the updates to which the tests narrowed the failure.
    sources: State = frozenset()


def max_tests(count: int) -> int:
    """Return the most tests that one faulty update among this many groups needs, if all results are clear."""
    return 3 + (count - 1).bit_length()


def next_step(
    groups: Sequence[Group], steps: Sequence[SearchStep], refused: Iterable[Collection[str]] = ()
) -> Trial | Conclusion:
    """Return what follows the finished tests. ``refused`` lists the states that apt could not install."""
    try:
        return _Bisection(groups, steps, refused).run()
    except _Stop as error:
        return error.step


class _Stop(Exception):
    """Leaves the algorithm as soon as the next step is known."""

    def __init__(self, step: Trial | Conclusion) -> None:
        super().__init__()
        self.step = step


class _Bisection:
    def __init__(
        self, groups: Sequence[Group], steps: Sequence[SearchStep], refused: Iterable[Collection[str]]
    ) -> None:
        self._groups = groups
        self._refused = {frozenset(state) for state in refused}
        self._unclear = [frozenset(one.downgraded) for one in steps if one.result == "unclear"]
        self._unread = [(frozenset(one.downgraded), one.result == "works") for one in steps if one.result != "unclear"]
        #: The clear results that the algorithm has read so far, in its own order.
        self._seen: list[tuple[State, bool]] = []

    def run(self) -> Conclusion:
        if self._require(ALL_INSTALLED):
            return Conclusion("not_failing")
        if not self._require(_sources(self._groups)):
            return Conclusion("not_fixed")
        first = self._locate(self._groups, ALL_INSTALLED)
        found = self._found(first)
        if self._have_all_passed(1):
            # Every test since the first has passed, which is also what a failure that ended by itself looks like.
            if self._require(ALL_INSTALLED):
                return Conclusion("not_returned")
            if (found.downgraded, True) in self._seen and len(self._seen) >= max_tests(len(self._groups)):
                return self._checked(found)
        if self._require(found.downgraded, found.sources):
            return self._checked(found)
        return self._with_second(first)

    def _with_second(self, first: Group) -> Conclusion:
        """Search the updates that were still downgraded when the first faulty update brought the failure back."""
        base = self._found(first).downgraded
        rest = [one for one in self._groups[self._groups.index(first) + 1 :] if base.isdisjoint(one.sources)]
        if not rest:
            return Conclusion("unreliable")
        start = len(self._seen)
        second = self._locate(rest, base)
        if self._have_all_passed(start) and self._require(base):  # the one failed test was wrong
            return Conclusion("unreliable")
        for found in (self._found(second), self._found(first, second)):
            if self._require(found.downgraded, found.sources):
                return self._checked(found)
        return Conclusion("unreliable")

    def _locate(self, groups: Sequence[Group], base: State) -> Group:
        """Return the group whose installation brings the failure back, while ``base`` stays downgraded."""
        works, fails = 0, len(groups)
        splits = list(range(1, fails))
        while splits:
            split = splits.pop(len(splits) // 2)
            if (result := self._test(base | _sources(groups[split:]))) is not None:
                works, fails = (split, fails) if result else (works, split)
                splits = [one for one in splits if works < one < fails]
        if fails - works == 1:
            return groups[works]
        for group in reversed(groups[works:fails]):  # every split between them was skipped
            if self._test(base | self._found(group).downgraded):
                return group
        raise _Stop(Conclusion("undecided", sources=_sources(groups[works:fails])))

    def _have_all_passed(self, start: int) -> bool:
        return all(works for _, works in self._seen[start:])

    def _found(self, *faulty: Group) -> Conclusion:
        sources = _sources(faulty)
        return Conclusion("found", sources | _sources(one for one in self._groups if sources & set(one.needs)), sources)

    def _checked(self, found: Conclusion) -> Conclusion:
        """Return a finding unless one state has both results, counting tests that the algorithm did not ask for."""
        results = {*self._seen, *self._unread}
        return Conclusion("unreliable") if any((state, not works) in results for state, works in results) else found

    def _require(self, state: State, narrowed: State = frozenset()) -> bool:
        if (works := self._test(state)) is None:
            raise _Stop(Conclusion("undecided", sources=narrowed))
        return works

    def _test(self, state: State) -> bool | None:
        """Return whether the next unread test of a state passed, or None if the state is skipped."""
        if (result := next((one for one in self._unread if one[0] == state), None)) is not None:
            self._unread.remove(result)
            self._seen.append(result)
            return result[1]
        if state in self._refused or self._unclear.count(state) >= MAX_UNCLEAR_PER_STATE:
            return None
        raise _Stop(Conclusion("undecided") if len(self._unclear) >= MAX_UNCLEAR else Trial(state))


def _sources(groups: Iterable[Group]) -> State:
    return frozenset(source for group in groups for source in group.sources)
