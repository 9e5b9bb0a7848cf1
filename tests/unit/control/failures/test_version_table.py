"""Which versions a target holds after failures, passes, downgrades and releases."""

import random

import pytest

from nanny_ops.control.failures.version_table import Failure, Version, VersionTable

pytestmark = pytest.mark.safeguard

A, B, C, D = ((name, str(number)) for number, name in enumerate("abcd"))
EMPTY = VersionTable()


def failure(*versions: Version, named: Version | None = None, guessed: Version | None = None) -> Failure:
    suspects = [one for one in (named, guessed) if one]
    return Failure(sources=[[one] for one in versions], suspects=suspects, is_strong=named is not None)


def test_after_a_rollback_the_suspect_is_held_and_the_others_are_installed() -> None:
    table = EMPTY.after_failure(failure(A, B, C, named=A))
    assert (table.held, table.blamed, table.untested, table.undecided) == ([A], [A], [B, C], [])
    table = table.after_pass([B, C], {"a"})
    assert [(row.key, row.evidence, row.state) for row in table.rows] == [(A, "suspected", "held")]
    assert table.after_pass([("a", "9")], ()) == EMPTY


def test_a_suspect_is_held_with_its_whole_source() -> None:
    table = EMPTY.after_failure(Failure(sources=[[A, B], [C]], suspects=[A], is_strong=True))
    assert (table.held, table.blamed) == ([A, B], [A, B])


def test_if_no_update_stands_out_all_are_held_for_the_admin() -> None:
    table = EMPTY.after_failure(failure(A, B))
    assert (table.held, table.blamed, table.needs_admin) == ([A, B], [], True)


def test_the_only_update_of_a_failed_patch_is_suspected() -> None:
    assert EMPTY.after_failure(failure(A)).blamed == [A]


def test_a_guess_becomes_a_suspect_once_all_others_have_passed() -> None:
    table = EMPTY.after_failure(failure(A, B, C, guessed=A))
    assert (table.held, table.blamed, table.undecided, table.needs_admin) == ([A], [], [A, B, C], False)
    table = table.after_pass([B], {"a", "c"})
    assert table.blamed == []
    assert table.after_pass([C], {"a"}).blamed == [A]
    assert table.after_pass([("c", "9")], {"a"}).blamed == []  # the replaced version may have been the faulty one


def test_after_a_second_failure_all_stay_held_even_after_a_pass_in_between() -> None:
    table = EMPTY.after_failure(failure(A, B, C, D, named=A)).after_pass([B], {"a", "c", "d"})
    table = table.after_failure(failure(C, D, guessed=C))
    assert (sorted(table.held), table.untested, table.needs_admin) == ([A, C, D], [], True)
    assert table.blamed == []  # the target fails without the first suspect too


def test_a_second_failure_with_a_cause_of_its_own_keeps_the_first_suspect() -> None:
    table = EMPTY.after_failure(failure(A, B, C, named=A)).after_failure(failure(B, C, named=B))
    assert (sorted(table.held), sorted(table.blamed)) == ([A, B, C], [A, B])


def test_a_released_suspect_that_fails_again_is_held_alone() -> None:
    table = EMPTY.after_failure(failure(A, B, C, named=A)).releasing([A])
    assert (table.held, table.blamed) == ([], [])
    assert table.after_failure(failure(A, B, C)).held == [A]


def test_a_released_candidate_that_fails_alone_ends_the_holds_of_the_others() -> None:
    table = EMPTY.after_failure(failure(A, B, C)).releasing([B]).after_failure(failure(B))
    assert (table.held, table.blamed, table.untested) == ([B], [B], [A, C])


def test_a_confirmation_outlasts_a_release_and_weaker_evidence() -> None:
    table = EMPTY.blaming([A], "confirmed").releasing([A])
    assert (table.held, table.confirmed) == ([], [A])
    for again in (table.after_failure(failure(A, B, named=B)), table.blaming([A], "refused")):
        assert A in again.held
        assert again.confirmed == [A]


def test_downgraded_updates_stay_held_until_the_bisection_reinstalls_them() -> None:
    table = EMPTY.blaming([A, B, C], "candidate").undoing([A, B, C], "downgrade", is_local=True)
    assert table.after_pass([D], {"a", "b", "c"}).held == [A, B, C]
    table = table.clearing([B]).blaming([A], "confirmed")
    assert (table.held, table.blamed, table.undecided) == ([A, C], [A], [])


def test_a_release_of_the_suspicion_does_not_end_the_hold_of_an_undone_version() -> None:
    table = EMPTY.blaming([A]).undoing([A], "rollback").releasing([A])
    assert (table.held, table.blamed) == ([A], [])
    assert table.not_undone([A]) == EMPTY


def test_a_broken_target_clears_no_suspect() -> None:
    table = EMPTY.blaming([A]).undoing([B], "rollback")
    assert table.while_broken(()).held == [A]
    assert table.while_broken({"b"}) == table


def test_an_accepted_version_outlasts_every_pass_until_it_is_released() -> None:
    table = EMPTY.after_failure(failure(A, B, guessed=A)).accepting([A]).after_pass([A, B], ())
    assert (table.in_state("accepted"), table.held) == ([A], [])
    assert table.releasing([A]) == EMPTY


@pytest.mark.parametrize("seed", range(4))
def test_whatever_the_evidence_the_same_updates_fail_at_most_twice(seed: int) -> None:
    chance = random.Random(seed)
    for _ in range(50):
        pending = [(f"p{number}", str(number)) for number in range(chance.randint(1, 8))]
        faulty = set(chance.sample(pending, chance.randint(1, min(2, len(pending)))))
        table, failures = EMPTY, 0
        while patch := [one for one in pending if one not in table.held]:
            if faulty.isdisjoint(patch):
                pending = [one for one in pending if one not in patch]
                table = table.after_pass(patch, {name for name, _ in pending})
                continue
            lead = {chance.choice(["named", "guessed"]): chance.choice([None, *patch])}
            table, failures = table.after_failure(failure(*patch, **lead)), failures + 1
            assert failures <= 2
            assert len({row.key for row in table.rows}) == len(table.rows)
        assert faulty <= set(table.held)


def test_a_pass_ends_no_hold_of_a_version_that_is_still_offered_and_a_clearing_no_acceptance() -> None:
    table = EMPTY.blaming([A, B, C]).accepting([C])
    assert table.after_pass([D], {"b"}).held == [B]
    assert [row.key for row in table.clearing([A, C]).rows] == [B, C]


def test_a_guess_is_not_blamed_while_one_replaced_candidate_or_a_second_guess_is_left() -> None:
    table = EMPTY.after_failure(failure(A, B, C, guessed=A))
    assert table.after_pass([B, ("c", "9")], {"a"}).blamed == []
    assert (
        EMPTY.after_failure(Failure(sources=[[A], [B], [C]], suspects=[A, B])).after_pass([C], {"a", "b"}).blamed == []
    )


def test_a_second_failure_leaves_an_undone_or_confirmed_suspect_blamed() -> None:
    table = EMPTY.after_failure(failure(A, B, C, named=A))
    for proven in (table.undoing([A], "downgrade"), table.blaming([A], "confirmed")):
        assert proven.after_failure(failure(B, C)).blamed == [A]


def test_a_release_for_one_target_ends_if_its_patch_leaves_the_target_broken() -> None:
    table = EMPTY.blaming([A, B]).allowing([A, B])
    assert (table.held, table.while_broken({"a"}).held) == ([], [B])


def test_an_undone_version_stays_held_when_its_failure_is_accepted_or_another_is_the_cause() -> None:
    table = EMPTY.blaming([A, B, C], "candidate").undoing([B], "downgrade")
    assert table.accepting([A, B]).held == [B, C]
    assert table.blaming([A]).held == [A, B]


def test_only_the_blamed_versions_of_one_group_are_inseparable() -> None:
    table = EMPTY.blaming([A, B, C, D], "confirmed", [[A, B], [C, D]])
    assert (table.group_of(A), table.group_of(D)) == ([A, B], [C, D])
    assert table.blaming([A]).group_of(A) == []
