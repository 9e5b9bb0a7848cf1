"""When a trouble began, and whether its subject had worked with the patch until then."""

from collections.abc import Sequence

from nanny_ops.machine.procedure.health.logs.counts import Counts, Course, Events

#: An order of successes and failures that is less likely than this is no chance.
CHANCE = 0.01


def began_at(events: Events) -> int:
    """Return the time of the first failure of the present trouble."""
    return events.counts.streak_began if _fails_each_time(events) else events.counts.first_bad


def worked_at(before: Counts, events: Events, course: Course, later_patches: Sequence[int]) -> int:
    """Return when the subject is last known to have worked before its trouble; 0 if never."""
    counts = events.counts
    if not counts.bad or _fails_each_time(events):
        return counts.last_good or before.last_good
    patch = max((time for time in later_patches if time <= counts.first_bad), default=0)
    if _is_beyond_chance(sum(uses for time, uses in course.earlier_uses if time >= patch), events, course):
        return counts.first_bad - 1
    until_patch = {time: uses for time, uses in course.earlier_uses if time < patch}
    if _is_beyond_chance(sum(until_patch.values()), events, course):
        return max(until_patch)
    return before.last_good


def _fails_each_time(events: Events) -> bool:
    """Return whether the last failures in a row are a trouble of their own, whatever has failed earlier."""
    counts = events.counts
    if events.signal in ("process", "error_line") or not counts.streak:
        return False
    if events.signal == "job" or not counts.between:
        return True
    earlier = counts.bad - counts.streak
    return counts.streak > earlier and (earlier / (earlier + counts.good)) ** counts.streak < CHANCE


def _is_beyond_chance(sound_uses: int, events: Events, course: Course) -> bool:
    """Return whether failures that were possible all along would hardly all have come after so many uses."""
    if not sound_uses:
        return False
    if events.signal in ("process", "error_line"):
        later = max(course.later_uses, course.occasions)
    else:
        later = course.later_uses + course.occasions
    return (later / (later + sound_uses)) ** course.occasions < CHANCE
