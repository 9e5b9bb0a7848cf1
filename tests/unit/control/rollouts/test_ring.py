"""Rings are stored as the released commits have stored them."""

from collections import Counter
from typing import Any

import msgspec
import pytest
from sqlalchemy import select, update

from nanny_ops.control.db.tables.rollout import rollouts
from nanny_ops.control.rollouts import ring as rollout_ring
from nanny_ops.control.rollouts.store import rollout_store
from tests.fakes.simulated_fleet import SimulatedFleet

RELEASED = {
    "name": "all",
    "concurrency": 5,
    "bake_seconds": 0,
    "error_budget": 0,
    "accept": [],
    "started": True,
    "baked": False,
    "skipped": False,
    "accepted_failed": 0,
    "accepted_missed": 0,
}


@pytest.mark.parametrize("more", [{}, {"has_spare": True}, {"recheck": "due"}])
def test_a_released_ring_is_read_and_saved_without_loss(sim: SimulatedFleet, more: dict[str, Any]) -> None:
    sim.start()
    sim.database.write_now(lambda tx: tx.connection.execute(update(rollouts).values(rings=[RELEASED | more])))
    key = sim.database.read_now(lambda tx: tx.connection.scalar(select(rollouts.c.operation_id)))
    progress = sim.database.read_now(lambda tx: rollout_store.get(tx, key))
    (ring,) = progress.rings
    assert ring.started
    assert ring.recheck == more.get("recheck")
    ring.baked = True
    sim.database.write_now(lambda tx: rollout_store.save(tx, progress))
    saved = sim.database.read_now(lambda tx: tx.connection.scalar(select(rollouts.c.rings)))
    assert saved[0].items() >= (RELEASED | more | {"baked": True}).items()


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("fields", "counts", "is_last", "halts"),
    [
        ({}, {"failed": 1, "succeeded": 1}, True, True),
        ({"error_budget": 1}, {"failed": 1, "succeeded": 1}, False, False),
        ({"error_budget": 1}, {"failed": 1}, False, True),
        ({"skipped": True}, {"failed": 1}, False, False),
        ({}, {"missed": 1}, False, True),
        ({}, {"missed": 1}, True, False),
        ({}, {"missed": 1, "pending": 1}, False, False),
        ({}, {"missed": 1, "running": 1}, False, False),
        ({"accepted_missed": 1}, {"missed": 1}, False, False),
    ],
)
def test_a_ring_halts_beyond_its_budget_or_if_it_has_proved_nothing(
    fields: dict, counts: dict, is_last: bool, halts: bool
) -> None:
    ring = msgspec.convert(RELEASED | fields, rollout_ring.RingProgress)
    assert bool(rollout_ring.failure_reason(ring, Counter(counts), is_last=is_last)) is halts
