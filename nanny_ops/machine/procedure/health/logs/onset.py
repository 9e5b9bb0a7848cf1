"""When a trouble began."""

from nanny_ops.machine.procedure.health.logs.counts import Events

#: An order of successes and failures that is less likely than this is no chance.
CHANCE = 0.01


def began_at(events: Events) -> int:
    """Return the time of the first failure of the present trouble."""
    return events.counts.streak_began if _fails_each_time(events) else events.counts.first_bad


def _fails_each_time(events: Events) -> bool:
    """Return whether the last failures in a row are a trouble of their own, whatever has failed earlier."""
    counts = events.counts
    if events.signal in ("process", "error_line") or not counts.streak:
        return False
    if events.signal == "job" or not counts.between:
        return True
    earlier = counts.bad - counts.streak
    return counts.streak > earlier and (earlier / (earlier + counts.good)) ** counts.streak < CHANCE
