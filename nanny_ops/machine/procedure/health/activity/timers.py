"""The jobs that a timer starts so often that a watch can wait for their next run."""

from nanny_ops.machine.procedure.health.logs.repeats import SLOWEST
from nanny_ops.machine.procedure.health.sample import Sample

#: Seconds for which a run is waited for; systemd may start it a minute after it is due.
LONGEST_WAIT = SLOWEST + 60
#: Seconds that a run is given until the next look.
_RUN = 5


def seconds_until_run(before: Sample, first: Sample | None, now: Sample | None, steady: float) -> float:
    """Return the seconds until the next look for a frequent job; 0 once each has run since the ``first`` look.

    One run may find nothing to do, so all that are due within ``steady`` seconds are waited for.
    """
    if first is None or now is None:
        return 0
    deadline = first.time + LONGEST_WAIT
    ends: list[float] = [now.time]
    for name in before.frequent_jobs:
        unit, due = now.units.get(name), now.next_runs.get(name)
        if unit is None:
            continue
        if unit.is_at_work:
            ends.append(now.time + _RUN)
        elif due is not None and due < deadline and (unit.started < first.time or due < first.time + steady):
            ends.append(max(due, now.time) + _RUN)
    return max(0, min(max(ends), deadline) - now.time)
