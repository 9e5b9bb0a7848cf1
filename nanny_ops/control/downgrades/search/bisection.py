"""Choose the next step of a search from its stored results, so that a restart loses nothing.

A state is the set of downgraded source packages. The algorithm runs from its start each time, and stops at the first
state whose result it does not have yet. An update is found only after the failure has returned with it, and has ended
without it a second time, so one wrong result never convicts an update.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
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


def max_tests(count: int, *, has_suspect: bool = False) -> int:
    """Return the most tests that one faulty update among this many groups needs, if all results are clear."""
    return 4 if count == 1 else 5 + has_suspect + (count - 1).bit_length()


def next_step(
    groups: Sequence[Group], steps: Sequence[SearchStep], refused: Iterable[Collection[str]] = (), suspect: str = ""
) -> Trial | Conclusion:
    """Return what follows the finished tests.

    ``refused`` lists the states that apt could not install. The source ``suspect`` is tested alone before all others.
    """
    try:
        return _Bisection(groups, steps, refused).run(suspect)
    except _Stop as error:
        return error.step


def without(
    groups: Sequence[Group], steps: Sequence[SearchStep], installed: Collection[str]
) -> tuple[list[Group], list[SearchStep]]:
    """Return a search as if some sources had never been candidates; its confirming tests verify that assumption."""
    rest = [replace(one, downgraded=[name for name in one.downgraded if name not in installed]) for one in steps]
    return [one for one in groups if set(one.sources).isdisjoint(installed)], rest


def smallest_working(steps: Sequence[SearchStep]) -> State | None:
    """Return the state with the fewest downgrades that has passed a test and failed none; None without one."""
    passed, failed = ({frozenset(one.downgraded) for one in steps if one.result == of} for of in ("works", "fails"))
    return min(passed - failed, key=lambda state: (len(state), sorted(state)), default=None)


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

    def run(self, suspect: str) -> Conclusion:
        if self._require(ALL_INSTALLED):
            return Conclusion("not_failing")
        groups = self._narrowed(suspect)
        if not self._require(_sources(groups)):
            return Conclusion("not_fixed")
        first = self._locate(groups, ALL_INSTALLED)
        if self._require(self._found(first).downgraded, _sources([first])):
            return self._confirmed(first)
        return self._with_second(groups, first)

    def _narrowed(self, suspect: str) -> Sequence[Group]:
        """Return the suspect and the updates that need it if their downgrade ends the failure, and else all groups."""
        own = [one for one in self._groups if suspect in one.sources]
        state = self._found(*own).downgraded
        if not own or state == _sources(self._groups):
            return self._groups
        if (works := self._test(state)) is False:
            self._seen.pop()  # it may only have lacked a restart, which the search learns from a test that passes
        return [one for one in self._groups if state.issuperset(one.sources)] if works else self._groups

    def _with_second(self, groups: Sequence[Group], first: Group) -> Conclusion:
        """Search the updates that were still downgraded when the first faulty update brought the failure back."""
        base = self._found(first).downgraded
        rest = [one for one in groups[groups.index(first) + 1 :] if base.isdisjoint(one.sources)]
        if not rest:
            return Conclusion("unreliable")
        second = self._locate(rest, base)
        for faulty in ([second], [first, second]):
            if self._require(self._found(*faulty).downgraded, _sources(faulty)):
                return self._confirmed(*faulty)
        return Conclusion("unreliable")

    def _confirmed(self, *faulty: Group) -> Conclusion:
        """Repeat the deciding tests: the failure must return with each faulty update, and end again without them."""
        found = self._found(*faulty)
        for group in faulty:
            state = found.downgraded.difference(group.sources)
            if self._require(state, found.sources, again=True):
                # If all tests since the first have passed, the failure may have ended by itself.
                has_ended = all(works for _, works in self._seen[1:])
                has_ended = has_ended and (not state or self._require(ALL_INSTALLED, again=True))
                return Conclusion("not_returned" if has_ended else "unreliable")
        self._require(found.downgraded, found.sources, again=True)
        results = {*self._seen, *self._unread}  # with the tests that the algorithm did not ask for
        return Conclusion("unreliable") if any((state, not works) in results for state, works in results) else found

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

    def _found(self, *faulty: Group) -> Conclusion:
        sources = _sources(faulty)
        return Conclusion("found", sources | _sources(one for one in self._groups if sources & set(one.needs)), sources)

    def _require(self, state: State, narrowed: State = frozenset(), *, again: bool = False) -> bool:
        if (works := self._test(state, again=again)) is None:
            raise _Stop(Conclusion("undecided", sources=narrowed))
        return works

    def _test(self, state: State, *, again: bool = False) -> bool | None:
        """Return whether a state passed, or None if it is skipped. ``again`` asks for a test that was not read yet."""
        if not again and state in (known := dict(self._seen)):
            return known[state]
        if (result := next((one for one in self._unread if one[0] == state), None)) is not None:
            self._unread.remove(result)
            self._seen.append(result)
            return result[1]
        if state in self._refused or self._unclear.count(state) >= MAX_UNCLEAR_PER_STATE:
            return None
        raise _Stop(Conclusion("undecided") if len(self._unclear) >= MAX_UNCLEAR else Trial(state))


def _sources(groups: Iterable[Group]) -> State:
    return frozenset(source for group in groups for source in group.sources)
