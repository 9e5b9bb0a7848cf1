"""A circuit breaker for nodes: requests to a node that does not respond are paused, so that cycles stay short."""

from dataclasses import dataclass

#: Consecutive failures after which requests are paused.
FAILURES = 3
#: First and maximum pause in seconds; it doubles each time.
FIRST_PAUSE, MAX_PAUSE = 60.0, 1800.0


@dataclass
class _Circuit:
    failures: int = 0
    pause: float = 0.0
    until: float = 0.0


class Breaker:
    """The state of all nodes. Times are seconds of a monotonic clock."""

    def __init__(self) -> None:
        """Start with all nodes available."""
        self._circuits: dict[str, _Circuit] = {}

    def allows(self, node: str, now: float) -> bool:
        """Return whether requests to a node are allowed; after a pause, a single failure starts the next one."""
        line = self._circuits.get(node)
        return line is None or now >= line.until

    def record_success(self, node: str) -> None:
        """Record that a node has responded, also with an error."""
        self._circuits.pop(node, None)

    def record_failure(self, node: str, now: float) -> None:
        """Record that a node has not responded."""
        line = self._circuits.setdefault(node, _Circuit())
        line.failures += 1
        if line.failures >= FAILURES and now >= line.until:
            line.pause = min(line.pause * 2 or FIRST_PAUSE, MAX_PAUSE)
            line.until = now + line.pause
