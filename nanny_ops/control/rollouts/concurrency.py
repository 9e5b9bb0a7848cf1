"""Which further targets of a ring may get an order now, and which of them go first.

A try on a clone takes no room, and a patch that only watches its services makes room for another.
"""

from collections import Counter
from collections.abc import Sequence
from functools import cached_property
from math import ceil
from sys import intern
from typing import NamedTuple

from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.orders import capacity as order_capacity
from nanny_ops.control.orders import watched
from nanny_ops.control.rollouts import limits
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts.limits import Limit
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.rollout import PlannedTarget

#: Stands for the updates of a target that no dry run has checked.
_UNKNOWN = "*"
#: Plans that a process keeps; to read one at each step would take time by the square of its targets.
_MAX_KEPT = 16


class _Demand(NamedTuple):
    """What the plan of a target says about the room that it takes."""

    storages: tuple[str, ...]
    updates: tuple[str, ...]
    was_missed: bool


#: By the ID of the rollout and the hash of its plan, in the order of its targets.
_kept: dict[tuple[str, str], list[_Demand]] = {}


def of(run: Run, fleet: Availability) -> "Room":
    """Return the room that the running targets leave in the current ring."""
    room = WideningRoom(run, fleet) if run.ring.widen else Room(run.ring.concurrency)
    running = rollout_store.in_state(run.tx, run.progress, "running")
    watching = watched.among(run.tx, [one.order_id for one in running]) if run.request.compares_services else set()
    for target in running:
        room.take(target, is_watched=target.order_id in watching)
    return room


class Room:
    """The room in a ring with a fixed concurrency; its orders queue on their nodes for the other limits."""

    def __init__(self, width: int) -> None:
        """Begin without any target."""
        self._ring = Limit("ring", "", "", width)
        self._taken = Counter[Limit]()
        self._watched = Counter[Limit]()

    def in_order(self, waiting: Sequence[Target]) -> Sequence[Target]:
        """Return targets, given in the order of the plan, in the order in which they get room."""
        return waiting

    def admits(self, target: Target) -> bool:
        """Return whether a target may get its next order; ask in the order of starting."""
        return all(
            self._taken[limit] < limit.size + watched.allowance(self._watched[limit], limit.size)
            for limit in self._limits(target)
        )

    def take(self, target: Target, *, is_watched: bool = False) -> None:
        """Count a target that has an open order."""
        self._taken.update(self._limits(target))
        if is_watched:
            self._watched.update(self._limits(target))

    def _limits(self, target: Target) -> list[Limit]:
        del target
        return [self._ring]


class WideningRoom(Room):
    """The room in a ring that takes one more target for each that has succeeded, and so doubles with each round.

    It places no order that would have to queue: that would expire, and keep targets of other nodes waiting.
    """

    def __init__(self, run: Run, fleet: Availability) -> None:
        """Begin without any target."""
        super().__init__(run.ring.concurrency + run.ring_counts()["succeeded"])
        self._run = run
        self._fleet = fleet
        self._bounds = order_capacity.stored_bounds(run.tx)
        self._demands = _demands(run)
        self._passed_over: set[TargetId] = set()
        self._known_limits: dict[tuple[str, str, tuple[str, ...]], list[Limit]] = {}
        #: The positions of the targets that are getting their updates, or have yet to be found healthy with them.
        self._under_way = rollout_store.awaiting_verdict(run.tx, run.order.id)

    def in_order(self, waiting: Sequence[Target]) -> Sequence[Target]:
        """Return the missed targets, and then those whose node or storage needs the most rounds from them on.

        The plan is ordered by VMID. Where nodes have ranges of VMIDs, that order would leave the last nodes to work
        alone, far below the limit of the cluster. The plan itself must not depend on nodes, since guests migrate.
        """
        queued = Counter[Limit]()
        rounds: dict[int, int] = {}
        missed = [target for target in waiting if self._demands[target.position].was_missed]
        others = [target for target in waiting if not self._demands[target.position].was_missed]
        for target in reversed(others):
            longest = 0.0
            for limit in self._limits(target):
                if limit.kind in {"node", "storage"}:
                    queued[limit] += 1
                    longest = max(longest, queued[limit] / limit.size)
            rounds[target.position] = ceil(longest)
        return [*missed, *sorted(others, key=lambda target: -rounds[target.position])]

    def admits(self, target: Target) -> bool:
        """Return whether a target may get its next order; ask in the order of starting."""
        if super().admits(target) and (target.step != "patch" or self._may_begin(target)):
            return True
        self._passed_over.add(target.place)
        return False

    def take(self, target: Target, *, is_watched: bool = False) -> None:
        """Count a target that has an open order."""
        super().take(target, is_watched=is_watched)
        self._under_way.add(target.position)

    def _limits(self, target: Target) -> list[Limit]:
        storages = self._demands[target.position].storages
        key = target.scope, target.node, storages
        if key not in self._known_limits:  # each step asks for all waiting targets
            self._known_limits[key] = [self._ring, *limits.of(target, storages, self._bounds)]
        return self._known_limits[key]

    def _may_begin(self, target: Target) -> bool:
        """Keep a client behind its server, and an update that no target has passed to the ring's first width."""
        if self._passed_over.intersection(self._fleet.dependencies.servers(target.place)):
            return False
        untried = set(self._demands[target.position].updates) - self._passed
        if not untried:
            return True
        trials = Counter(name for at in self._under_way for name in untried.intersection(self._demands[at].updates))
        return max(trials.values(), default=0) < self._run.ring.concurrency

    @cached_property
    def _passed(self) -> set[str]:
        positions = rollout_store.succeeded(self._run.tx, self._run.order.id)
        return set[str]().union(*(self._demands[at].updates for at in positions))


def _demands(run: Run) -> list[_Demand]:
    key = run.order.id, run.progress.plan_hash
    found = _kept.get(key)
    if found is None:
        entries = rollout_plan.load(run.tx, run.progress, run.request).entries
        found = [_Demand(tuple(planned.storages), _updates(planned), planned.was_missed) for _, planned in entries]
        if len(_kept) >= _MAX_KEPT:
            _kept.clear()
        _kept[key] = found
    return found


def _updates(planned: PlannedTarget) -> tuple[str, ...]:
    if planned.packages is None:
        return (_UNKNOWN,)
    packages = (intern(f"{item.name}={item.version}") for item in planned.packages)
    return (*packages, *planned.image_updates, *planned.application_updates)
