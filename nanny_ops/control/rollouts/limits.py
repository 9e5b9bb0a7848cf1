"""The limits of node, storage and cluster that the patch of a rollout's target counts against.

``orders/capacity.py`` enforces them when an order asks to begin. A rollout only foresees them, by its plan.
"""

from collections.abc import Sequence
from typing import NamedTuple

from nanny_ops.control.orders.capacity import Bounds
from nanny_ops.control.rollouts.store.rollout_store import Target


class Limit(NamedTuple):
    """What several targets share, and how many of them it takes at a time."""

    kind: str
    scope: str
    name: str
    size: int


def of(target: Target, storages: Sequence[str], bounds: Bounds) -> list[Limit]:
    """Return the limits of a target that has these storages in its plan."""
    return [
        Limit("cluster", target.scope, "", bounds.cluster),
        Limit("node", target.scope, target.node, bounds.node),
        *(Limit("storage", target.scope, name, bounds.storage) for name in storages),
    ]
