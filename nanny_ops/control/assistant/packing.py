"""Placement of a cluster's running guests on its online nodes, by assigned memory."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import copy
from typing import Self

from nanny_ops.control.assistant.fleet_view import Target


class Layout:
    """Where each guest is. Guests that share a group are moved onto the same node only after a failure."""

    def __init__(
        self, capacity: Mapping[Target, float], homes: Mapping[Target, Target], groups: Mapping[Target, Sequence[str]]
    ) -> None:
        """Initialize with the GiB of each node, the node of each guest, and each guest's anti-affinity groups."""
        self.capacity, self.homes, self._groups = dict(capacity), homes, groups
        self._memory = {guest: guest.memory for guest in homes}
        self._cores = {item: item.cores for item in (*capacity, *homes)}
        self.free = dict(capacity)
        self.guests: dict[Target, list[Target]] = {node: [] for node in capacity}
        #: The new node of each guest that has moved.
        self.moves: dict[Target, Target] = {}
        self._members: Counter[tuple[Target, str]] = Counter()
        for guest, node in homes.items():
            self._put(guest, node)

    @property
    def headroom(self) -> float:
        """Return the GiB that are left after the loss of the largest node."""
        return sum(self.free.values()) - max(self.capacity.values(), default=0)

    @property
    def imbalance(self) -> float:
        """Return the difference between the fullest and the emptiest node, in percentage points."""
        loads = [self._load(node) for node in self.capacity]
        return 100 * (max(loads) - min(loads))

    def without(self, lost: Collection[Target], *, apart: bool = False) -> tuple[Self, list[Target]]:
        """Place the guests of some nodes on the others, best fit decreasing; also return those that fit nowhere."""
        layout, stranded = self._copy(), []
        for node in lost:
            del layout.capacity[node], layout.free[node], layout.guests[node]
        for guest in sorted(
            (item for node in lost for item in self.guests[node]), key=lambda item: -self._memory[item]
        ):
            by_room = sorted(layout.free, key=layout.free.__getitem__)
            if best := next((node for node in by_room if layout._fits(guest, node, apart=apart)), None):
                layout._put(guest, best)
            else:
                stranded.append(guest)
        return layout, stranded

    def survives_any_loss(self) -> bool:
        """Return whether the guests of any one node fit on the others."""
        return self.headroom >= 0 and not any(self.without([node])[1] for node in self.capacity)

    def consolidations(self) -> Iterator[Self]:
        """Yield layouts with one node less each, emptying the least used ones, while all guests fit."""
        layout = self
        for node in sorted(self.capacity, key=lambda node: self.capacity[node] - self.free[node])[:-1]:
            reduced, stranded = layout.without([node], apart=True)
            if not stranded:
                layout = reduced
                yield layout

    def balancings(self, limit: int) -> Iterator[Self]:
        """Yield layouts with one move more each, from the fullest node to the emptiest, while their gap narrows."""
        layout = self
        for _ in range(limit):
            source, sink = max(layout.capacity, key=layout._load), min(layout.capacity, key=layout._load)
            gap, per_gib = (
                layout._load(source) - layout._load(sink),
                1 / self.capacity[source] + 1 / self.capacity[sink],
            )
            gaps = {
                item: abs(gap - self._memory[item] * per_gib)
                for item in layout.guests[source]
                if layout._fits(item, sink)
            }
            guest = min(gaps, key=gaps.__getitem__, default=None)
            if guest is None or gaps[guest] > gap - 0.001:
                return
            layout = layout._copy()
            layout.guests[source].remove(guest)
            layout.free[source] += self._memory[guest]
            layout._members.subtract((source, group) for group in self._groups[guest])
            layout._put(guest, sink)
            yield layout

    def _load(self, node: Target) -> float:
        return 1 - self.free[node] / self.capacity[node]

    def _fits(self, guest: Target, node: Target, *, apart: bool = True) -> bool:
        if self._memory[guest] > self.free[node] or 0 < self._cores[node] < self._cores[guest]:
            return False
        return not (apart and any(self._members[node, group] for group in self._groups[guest]))

    def _put(self, guest: Target, node: Target) -> None:
        self.guests[node].append(guest)
        self.free[node] -= self._memory[guest]
        for group in self._groups[guest]:
            self._members[node, group] += 1
        self.moves.pop(guest, None)
        if node is not self.homes[guest]:
            self.moves[guest] = node

    def _copy(self) -> Self:
        clone = copy(self)
        clone.capacity, clone.free, clone.moves = dict(self.capacity), dict(self.free), dict(self.moves)
        clone.guests, clone._members = (
            {node: list(guests) for node, guests in self.guests.items()},
            self._members.copy(),
        )
        return clone


def pareto_front(points: Sequence[tuple[float, ...]]) -> list[int]:
    """Return the positions of the distinct points that no other is at least as low as in every dimension."""
    return [
        position
        for position, point in enumerate(points)
        if point not in points[:position]
        and not any(other != point and all(a <= b for a, b in zip(other, point, strict=True)) for other in points)
    ]
