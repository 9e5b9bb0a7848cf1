"""Whether periodic work still runs."""

import time
from collections.abc import Callable
from dataclasses import dataclass

#: Seconds without a beat after which the work counts as stopped. An overloaded control plane is late by far less.
STALLED = 300


@dataclass
class Pulse:
    """When some work last ended well, by the monotonic clock, which nobody can set."""

    monotonic: Callable[[], float] = time.monotonic
    #: None until the work has been started.
    last_beat: float | None = None

    def beat(self) -> None:
        """Note that the work has been started, or has ended well once more."""
        self.last_beat = self.monotonic()

    def has_stalled(self) -> bool:
        """Return whether the work was started, and has not ended well for :data:`STALLED` seconds."""
        return self.last_beat is not None and self.monotonic() - self.last_beat >= STALLED
