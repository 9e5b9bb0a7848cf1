"""Count recent events for a bounded number of keys, in the memory of this process."""

from array import array
from bisect import insort
from collections import OrderedDict
from collections.abc import Hashable

#: Maximum number of idle keys dropped per count; more than one, so that idle keys do not accumulate.
SWEPT = 2


class RateCounter:
    """Times of events by key within the last ``window`` seconds, for at most ``room`` keys (least recently used).

    All times are seconds since the epoch. Not thread-safe.
    """

    def __init__(self, window: float, room: int) -> None:
        """Create an empty counter."""
        self.window, self._room = window, room
        self._seen: OrderedDict[Hashable, array[float]] = OrderedDict()

    def __len__(self) -> int:
        """Return the number of keys."""
        return len(self._seen)

    def of(self, key: Hashable, now: float) -> "array[float]":
        """Return a key's times after ``now - window``, oldest first; the caller must not change them.

        Times after ``now`` are dropped: the clock was set back, and clients must not wait for it to catch up.
        """
        seen = self._seen.get(key)
        if seen is None:
            return array("d")
        start = now - self.window
        while seen and seen[0] <= start:
            del seen[0]
        while seen and seen[-1] > now:
            del seen[-1]
        return seen

    def add(self, key: Hashable, instant: float, now: float) -> None:
        """Count one event, and drop keys that have been idle for longer than the window."""
        seen = self._seen.get(key)
        if seen is None:
            seen = self._seen[key] = array("d")
        else:
            self._seen.move_to_end(key)
        insort(seen, instant)
        self._sweep(now - self.window)

    def _sweep(self, start: float) -> None:
        for _ in range(SWEPT):
            key, seen = next(iter(self._seen.items()))
            if len(self._seen) <= self._room and seen and seen[-1] > start:
                return
            del self._seen[key]
            if not self._seen:
                return
