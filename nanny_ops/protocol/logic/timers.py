"""APScheduler's timers, made safe against a system clock that is set; the agent and the control plane both use them.

APScheduler keeps a time of day for each job, so a step of the clock in either direction would stop the jobs:

==================  ==================================================  ============================
the clock is set    APScheduler alone                                   the guard
==================  ==================================================  ============================
back two hours      runs nothing for two hours                          :func:`restart_if_set_back`
forward one year    counts each missed run, and blocks the event loop   :class:`Every`
==================  ==================================================  ============================
"""

from datetime import UTC, datetime, timedelta

from apscheduler.schedulers.base import BaseScheduler
from apscheduler.triggers.interval import IntervalTrigger

#: Seconds by which a job may be later than its interval allows; a smaller step of the clock does no harm.
CLOCK_STEP = 2


class Every(IntervalTrigger):  # type: ignore[misc]
    """A trigger whose next run is one interval from now, and up to ``jitter`` seconds more."""

    def __init__(self, seconds: float, *, jitter: float = 0) -> None:
        """Initialize in UTC, so that the machine's time zone is not looked up."""
        super().__init__(seconds=seconds, jitter=jitter, timezone=UTC)

    def get_next_fire_time(self, previous_fire_time: datetime | None, now: datetime) -> datetime:
        """Return the time of the next run; runs that were missed since the previous one are left out."""
        del previous_fire_time
        next_run: datetime = super().get_next_fire_time(now, now)
        return next_run


def restart_if_set_back(scheduler: BaseScheduler, now: datetime) -> int:
    """Run those jobs now that would wait longer than their interval, and return their number.

    Call this from a loop that sleeps by the monotonic clock. Each job must have the trigger :class:`Every`.
    """
    restarted = 0
    for job in scheduler.get_jobs():
        longest_wait = job.trigger.interval + timedelta(seconds=job.trigger.jitter + CLOCK_STEP)
        if job.next_run_time - now > longest_wait:
            job.modify(next_run_time=now)
            restarted += 1
    return restarted
