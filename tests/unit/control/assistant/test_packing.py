import random

import pytest

from nanny_ops.control.assistant.fleet_view import Target
from nanny_ops.control.assistant.packing import Layout, pareto_front


def machine(gib: int = 0) -> Target:
    return Target("", "", "", "", "", "", "", "", 0, body={"memory_mb": gib * 1024})


@pytest.mark.parametrize("seed", range(20))
def test_plans_are_feasible_and_never_worse(seed: int) -> None:
    rng = random.Random(seed)
    capacity = {machine(): rng.choice([64, 128]) for _ in range(5)}
    homes = {machine(rng.randint(1, 12)): node for node in capacity for _ in range(rng.randint(1, 5))}
    pair = [next(iter(homes)), next(reversed(homes))]
    now = Layout(capacity, homes, {guest: ["db"] * (guest in pair) for guest in homes})
    balanced, packed = list(now.balancings(10)), list(now.consolidations())
    assert packed
    assert all(plan.imbalance <= now.imbalance + 1e-9 for plan in balanced)
    for plan in (*balanced, *packed):
        places = homes | plan.moves
        assert places[pair[0]] is not places[pair[1]]
        for node in capacity:
            assert sum(guest.memory for guest in homes if places[guest] is node) <= plan.capacity.get(node, 0)


def test_enough_memory_in_total_is_not_enough() -> None:
    homes = {machine(6): machine() for _ in range(3)}
    layout = Layout(dict.fromkeys(homes.values(), 10), homes, dict.fromkeys(homes, ()))
    assert (layout.headroom, layout.survives_any_loss()) == (2, False)


def test_the_front_has_no_dominated_or_repeated_point() -> None:
    assert pareto_front([(1, 3), (2, 2), (2, 3), (1, 3), (3, 1)]) == [0, 1, 4]
