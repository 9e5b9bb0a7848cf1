"""The pure search, against every place of the guilty updates, every guess, and many graphs of dependencies."""

import random
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from itertools import combinations, product

import msgspec
import pytest

from nanny_ops.control.patching.failure.search.pool import Evidence, Pool, Version
from nanny_ops.control.patching.failure.search.state import Clones, Limits, Search

THOROUGH = Limits(max_failures=99, is_thorough=True)
ANYWHERE = pytest.mark.parametrize("on_clones", [False, True], ids=["guest", "clones"])


def updates(count: int) -> list[Version]:
    return [(f"p{number}", "2") for number in range(count)]


@dataclass
class Guest:
    """It breaks when it has all versions of one of its ``causes``, and its node names the first ``named`` one."""

    versions: list[Version]
    causes: list[set[Version]]
    named: Collection[Version] = ()
    evidence: Evidence = "strong"
    needs: dict[Version, Version] = field(default_factory=dict)
    fails_once: bool = False
    has: set[Version] = field(default_factory=set)
    tries: int = 0
    rollbacks: int = 0

    @property
    def pending(self) -> set[Version]:
        return set(self.versions) - self.has

    def installable(self, asked: Collection[Version]) -> list[Version]:
        new = [one for one in self.versions if one in asked and one not in self.has]
        while kept := [one for one in new if self.needs.get(one, one) not in {*new, *self.has}]:
            new = [one for one in new if one not in kept]
        return new

    def attempt(self, asked: Collection[Version]) -> tuple[Pool, bool]:
        self.tries += 1
        assert self.tries < 60, "the search does not end"
        new = self.installable(asked)
        pool = Pool(sources=[[one] for one in new]).led_by([one for one in self.named if one in new][:1], self.evidence)
        is_accident = self.fails_once and self.tries == 1
        return pool, is_accident or any(cause <= {*new, *self.has} for cause in self.causes)

    def patch(self, search: Search) -> Search:
        pool, has_broken = self.attempt(self.pending - set(search.held))
        if has_broken:
            self.rollbacks += 1
            return search.after_failure(pool)
        self.has.update(pool.versions)
        return search.after_pass(pool.versions, {name for name, _ in self.pending})

    def play(self, limits: Limits = THOROUGH, *, on_clones: bool = False) -> Search:
        search = self.patch(Search(limits=limits))
        if on_clones:
            search = replace(search, clones=Clones(versions=self.versions))
            while search.for_clone:
                pool, has_broken = self.attempt(search.for_clone)
                search = search.after_clone(pool, has_broken=has_broken)
            search = self.patch(search)
        while search.has_next_try:
            search = self.patch(msgspec.json.decode(msgspec.json.encode(search), type=Search))
        return search


@ANYWHERE
@pytest.mark.parametrize("count", [1, 2, 3, 9])
def test_only_the_guilty_update_is_left_wherever_it_is_and_whatever_is_guessed(count: int, on_clones: bool) -> None:
    versions = updates(count)
    for guilty, guess, evidence in product(versions, [None, *versions], ("strong", "weak")):
        guest = Guest(versions, [{guilty}], [guess] if guess else [], evidence)
        search = guest.play(on_clones=on_clones)
        assert (guest.pending, search.held, search.pools) == ({guilty}, [guilty], [])
        if count > 1 and (on_clones or (guess, evidence) == (guilty, "strong")):
            assert guest.rollbacks == 1


@pytest.mark.parametrize(("is_misled", "rollbacks"), [(False, 6), (True, 9)])
def test_halving_bounds_the_cost_even_if_each_failure_names_another_innocent(is_misled: bool, rollbacks: int) -> None:
    versions = updates(45)
    for guilty in versions:
        guest = Guest(versions, [{guilty}], [one for one in versions if one != guilty and is_misled])
        guest.play()
        assert guest.pending == {guilty}
        assert guest.rollbacks <= rollbacks
        assert guest.tries <= 16


@ANYWHERE
def test_two_guilty_updates_are_both_held_and_of_a_harmful_pair_only_one(on_clones: bool) -> None:
    versions = updates(7)
    for pair in combinations(versions, 2):
        for named in ((), pair, versions):
            both, together = Guest(versions, [{one} for one in pair], named), Guest(versions, [set(pair)], named)
            assert set(both.play(on_clones=on_clones).held) == both.pending == set(pair)
            (held,) = together.play(on_clones=on_clones).held
            assert together.pending == {held} < set(pair)


@ANYWHERE
def test_with_dependencies_only_the_guilty_updates_and_what_needs_them_are_left(on_clones: bool) -> None:
    versions, chance = updates(8), random.Random(1)
    for _ in range(400):
        needs = {one: chance.choice(versions) for one in chance.sample(versions, chance.randint(1, 8))}
        guilty = chance.sample(versions, chance.randint(1, 2))
        guest = Guest(versions, [{one} for one in guilty], chance.sample(versions, chance.randint(0, 2)), needs=needs)
        possible = guest.installable(set(versions) - set(guilty))
        guest.play(on_clones=on_clones)
        assert guest.has == set(possible)


@ANYWHERE
@pytest.mark.parametrize("count", [1, 2, 9])
def test_a_failure_without_strong_evidence_that_does_not_come_again_holds_nothing(count: int, on_clones: bool) -> None:
    for named in ([], updates(1)):
        guest = Guest(updates(count), [], named, "weak", fails_once=True)
        assert (guest.play(on_clones=on_clones).held, guest.pending, guest.rollbacks) == ([], set(), 1)


@pytest.mark.safeguard
def test_a_guest_with_intake_gets_neither_its_suspect_nor_half_of_its_pool() -> None:
    versions, limits = updates(9), replace(THOROUGH, has_intake=True)
    guest = Guest(versions, [{versions[4]}], [versions[4]], "weak")
    assert (guest.play(limits).held, guest.rollbacks) == ([versions[4]], 1)
    assert Guest(versions, [{versions[0]}]).patch(Search(limits=limits)).held == versions[:6]
    guest = Guest(versions[:2], [{versions[1]}])
    assert (guest.play(limits).has_given_up, guest.tries) == (True, 1)


def test_after_too_many_failures_the_rest_stays_held() -> None:
    versions = updates(64)
    guest = Guest(versions, [{versions[-1]}])
    search = guest.play(Limits())
    assert (search.has_given_up, guest.rollbacks, guest.pending) == (True, 4, set(versions[-8:]))


def test_the_last_suspect_is_not_blamed_if_another_was_released() -> None:
    first, second = updates(2)
    search = Search().after_failure(Pool(sources=[[first], [second]])).without([first])
    assert (search.held, search.blamed) == ([], [])


def test_a_clone_that_breaks_with_what_another_has_passed_with_ends_the_clones() -> None:
    versions = updates(4)
    pool = Pool(sources=[[one] for one in versions])
    search = replace(Search().after_failure(pool), clones=Clones(versions=versions, is_shown=True))
    for has_broken in (False, True):
        search = search.after_clone(pool.without(versions[:2]), has_broken=has_broken)
    assert (search.for_clone, search.blamed) == ([], [])


def test_a_proven_version_that_is_released_and_fails_again_keeps_its_proof() -> None:
    bad = updates(1)
    released = Search(found=bad, proven=bad, limits=THOROUGH).without(bad)
    assert (released.held, released.proven) == ([], [])
    failed = Pool(sources=[bad]).led_by(bad, "strong")
    assert released.after_failure(failed).proven == bad
    assert released.after_pass(bad, pending=()).after_failure(failed).proven == []


def test_an_update_that_a_manual_patch_cannot_install_moves_no_hold() -> None:
    app, other, library, tool = updates(4)
    search = Search().after_failure(Pool(sources=[[app], [other], [library], [tool]]))
    search = search.after_pass([tool], {app[0], other[0], library[0]}, is_continued=False)
    assert search.held == [app, other]
