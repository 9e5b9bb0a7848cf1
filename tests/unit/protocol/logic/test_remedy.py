"""The order of remedies, for all combinations of the facts and of the remedies that were tried."""

from collections.abc import Iterator
from dataclasses import fields, replace
from itertools import combinations, product

import pytest

from nanny_ops.protocol.logic.remedy import Facts, choose, why_no_rollback
from nanny_ops.protocol.remedies import Reason, Remedy

pytestmark = pytest.mark.safeguard
SUSPECTS, OTHERS, BISECT, ROLL_BACK, ALERT, NONE = Remedy
ACTIONS = (SUSPECTS, OTHERS, BISECT, ROLL_BACK)
TRIED = [frozenset(some) for count in range(len(ACTIONS) + 1) for some in combinations(ACTIONS, count)]
BROKEN = Facts(suspects=1, others=2, has_snapshot=True)


def all_facts() -> Iterator[Facts]:
    """A number matters only as none, one or several."""
    values = {one.name: (False, True) if one.type is bool else (0, 1, 2) for one in fields(Facts)}
    return (Facts(**dict(zip(values, row, strict=True))) for row in product(*values.values()))


def allowed_remedies(facts: Facts, tried: frozenset[Remedy]) -> Iterator[Remedy]:
    """Yield the remedies whose conditions hold, in the order of docs/reference/patches.md."""
    if facts.works:
        undone = (facts.suspects if SUSPECTS in tried else 0) + (facts.others if OTHERS in tried else 0)
        if undone > 1 and not tried & {BISECT, ROLL_BACK}:
            yield BISECT
        yield NONE
    if facts.is_allowed and not facts.is_in_doubt and ROLL_BACK not in tried:
        if facts.is_running and not facts.has_migrated and facts.can_protect_downgrade and OTHERS not in tried:
            if facts.suspects and SUSPECTS not in tried:
                yield SUSPECTS
            if facts.others:
                yield OTHERS
        is_harmless = facts.can_keep_state and not facts.shares_volume and not facts.has_outside_changes
        if facts.has_snapshot and is_harmless and not facts.was_rolled_back:
            yield ROLL_BACK
    yield ALERT


def is_true(reason: Reason, facts: Facts, tried: frozenset[Remedy]) -> bool:
    return {
        Reason.KEEPS_DATA: lambda: not facts.has_migrated,
        Reason.REPAIRED: lambda: facts.works,
        Reason.SWITCHED_OFF: lambda: not facts.is_allowed,
        Reason.NOT_RUNNING: lambda: not facts.is_running,
        Reason.MIGRATED: lambda: facts.has_migrated,
        Reason.NO_DOWNGRADE: lambda: not facts.can_protect_downgrade or facts.suspects + facts.others == 0,
        Reason.INEFFECTIVE: lambda: bool(tried & {SUSPECTS, OTHERS}),
        Reason.IN_DOUBT: lambda: facts.is_in_doubt,
        Reason.ROLLED_BACK_BEFORE: lambda: facts.was_rolled_back or ROLL_BACK in tried,
        Reason.NO_SNAPSHOT: lambda: not facts.has_snapshot,
        Reason.OUTSIDE_CHANGES: lambda: facts.has_outside_changes,
        Reason.SHARED_VOLUME: lambda: facts.shares_volume,
        Reason.STATE_NOT_KEPT: lambda: not facts.can_keep_state,
    }[reason]()


def test_each_choice_is_the_first_allowed_remedy_with_a_true_reason_and_none_is_repeated() -> None:
    seen = set()
    for facts, tried in product(all_facts(), TRIED):
        remedy, reason = choice = choose(facts, tried)
        assert remedy is next(allowed_remedies(facts, tried)), (facts, tried)
        assert remedy not in tried, (facts, tried)
        assert is_true(reason, facts, tried), (facts, tried, reason)
        seen.add(choice)
    assert ({one.remedy for one in seen}, {one.reason for one in seen}) == (set(Remedy), set(Reason))


def test_a_plan_foresees_whether_the_last_resort_is_a_rollback() -> None:
    for facts in all_facts():
        last = choose(replace(facts, works=False, is_in_doubt=False), [SUSPECTS, OTHERS])
        assert why_no_rollback(facts) == (None if last.remedy is ROLL_BACK else last.reason), facts


@pytest.mark.parametrize(
    ("facts", "remedies"),
    [
        (BROKEN, [SUSPECTS, OTHERS, ROLL_BACK]),
        (replace(BROKEN, suspects=0), [OTHERS, ROLL_BACK]),
        (replace(BROKEN, has_migrated=True), [ROLL_BACK]),
        (replace(BROKEN, is_running=False), [ROLL_BACK]),
        (replace(BROKEN, was_rolled_back=True), [SUSPECTS, OTHERS]),
        (replace(BROKEN, has_migrated=True, can_keep_state=False), []),
    ],
)
def test_a_guest_that_nothing_repairs_gets_these_remedies_before_the_alert(
    facts: Facts, remedies: list[Remedy]
) -> None:
    tried: list[Remedy] = []
    while (remedy := choose(facts, tried).remedy) is not ALERT:
        assert remedy not in tried
        tried.append(remedy)
    assert tried == remedies
