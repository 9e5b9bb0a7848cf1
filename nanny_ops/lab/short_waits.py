"""Shorter waits of the health check, for the demo and for tests.

They are replaced in the process that forks the jobs, so that a real agent has no setting that weakens its checks.
"""

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from unittest import mock

from nanny_ops.machine.jobs import guest_return
from nanny_ops.machine.procedure.health import watcher
from nanny_ops.machine.procedure.health.judgement import Judgement
from nanny_ops.machine.procedure.health.sample import Sample


@dataclass
class ShortWatch(Judgement):
    """The real judgement with all its looks; most of each pause is skipped, and counted as if it had passed."""

    #: How many times shorter the pauses are.
    speed: float = 1
    skipped: float = 0

    def see(self, look: Sample, at: float, **allowed: bool) -> None:
        """Judge a further look."""
        super().see(look, at + self.skipped, **allowed)
        self.skipped += self.pause - self.pause / self.speed
        self.pause /= self.speed

    def note_restarts(self, names: Collection[str], at: float) -> None:
        """Record the restarts of services."""
        super().note_restarts(names, at + self.skipped)

    def miss(self, why: str, at: float, *, stopped: bool) -> None:
        """Take a failed look into account; the pause after it keeps its length, as this machine may be overloaded."""
        super().miss(why, at + self.skipped, stopped=stopped)


@contextmanager
def shortened(speed: float) -> Iterator[None]:
    """Let the jobs of this process and of its forks wait so many times less."""
    with (
        mock.patch.multiple(watcher, Judgement=partial(ShortWatch, speed=speed)),
        mock.patch.multiple(guest_return, POLL=1.0, SETTLE=guest_return.SETTLE / speed),
    ):
        yield
