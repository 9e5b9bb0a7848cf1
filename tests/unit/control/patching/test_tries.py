"""The search on clones, against every place of the guilty package and many graphs of dependencies."""

import random
from collections.abc import Callable
from dataclasses import replace

import pytest

from nanny_ops.control.patching.failure.suspect_ranking import Ranking
from nanny_ops.control.patching.failure.suspect_versions import MAX_TRIES, Search, Tries
from nanny_ops.control.patching.store.offered_store import Version


def ranking(versions: list[Version], suspect: Version | None) -> Ranking:
    if suspect in versions:
        return Ranking(sorted(versions, key=lambda version: version != suspect), 1, "unit", 1)
    return Ranking(versions, len(versions), "untested", len(versions))


def play(
    versions: list[Version],
    breaks: Callable[[list[Version]], bool],
    suspect: Version | None = None,
    needs: dict[Version, Version] | None = None,
) -> Tries:
    search = replace(Search().after_failure(ranking(versions, suspect)), tries=Tries(versions=versions))
    needs = needs or {}
    while installed := search.next_try:
        while kept := [one for one in installed if needs.get(one, one) not in installed]:
            installed = [one for one in installed if one not in kept]
        search = search.after_try(ranking(installed, suspect), has_broken=breaks(installed))
    assert search.tries is not None
    assert search.held, "whatever has ended the tries, the next patch holds something back"
    return search.tries


def broken_by(guilty: Version) -> Callable[[list[Version]], bool]:
    return lambda installed: guilty in installed


def updates(count: int) -> list[Version]:
    return [(f"p{number}", f"{number}") for number in range(count)]


@pytest.mark.parametrize(("count", "most"), [(2, 3), (21, 7), (500, MAX_TRIES)])
def test_the_guilty_package_is_proven_wherever_it_is_and_whatever_was_guessed(count: int, most: int) -> None:
    versions = updates(count)
    for guilty in versions[:: 1 + count // 2 if count > 100 else 1]:
        for suspect in (None, guilty, versions[0]):
            tries = play(versions, broken_by(guilty), suspect)
            assert (tries.guilty, {*tries.passed, guilty}, tries.is_complete) == ([guilty], set(versions), True)
            assert tries.count <= (2 if suspect == guilty else most)


def test_dependencies_never_get_an_innocent_package_proven() -> None:
    versions, chance, proven = updates(8), random.Random(1), 0
    for _ in range(300):
        needs, guilty = {one: chance.choice(versions) for one in chance.sample(versions, 4)}, chance.choice(versions)
        tries = play(versions, broken_by(guilty), chance.choice(versions), needs)
        assert tries.guilty in ([], [guilty])
        proven += tries.is_complete
    assert proven > 250


def test_a_clone_that_breaks_with_what_another_has_passed_with_ends_the_tries_without_a_proof() -> None:
    versions, answers = updates(4), iter([False, True, True])
    together = {versions[0]: versions[1], versions[1]: versions[0]}  # so the third clone gets what the first had
    tries = play(versions, lambda _: next(answers), None, together)
    assert (tries.guilty, tries.ended) == ([], "The same updates broke one clone, and not another.")
