"""Find work that a log showed again and again before the patch, and that is refused now or has ceased.

New errors alone prove no loss, and neither does silence: an update may change what is logged. A function is lost when
both meet in one log, so that refusals have taken the place of the successes.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from nanny_ops.diagnosis.profile import Item
from nanny_ops.diagnosis.sources import decisive_line
from nanny_ops.machine.procedure.health.finding import RETRYING, SILENT, Finding, loss
from nanny_ops.machine.procedure.health.logs.repeats import Repeat
from nanny_ops.machine.procedure.health.sample import Sample


def find(before: Sample, now: Sample, restarted: Collection[str]) -> Iterator[Finding]:
    """Yield the services whose repeated work is refused, and then those whose work has only ceased."""
    ceased = []
    for name, habit in _habits(before):
        if now.time - _last_seen(habit, now) <= habit.longest_gap:
            continue
        successors = _successors(habit, before, now)
        if any(one.tone == "good" for one in successors):  # it has other words now
            continue
        item = Item("service", name, "running", unit=name)
        errors = (one for one in successors if one.tone == "bad" and _repeats_since_start(one, name, now))
        refusals = (one for one in errors if _takes_its_place(one, habit, before, now))
        if refusal := next(refusals, None):
            # The other machine may be in its own patch.
            patience = SILENT if decisive_line.blames_another(refusal.line) else max(RETRYING, habit.longest_gap)
            predicate = f"logs refusals or errors in place of the work that it logged every {habit.period} s"
            yield replace(loss(item, "refusing", predicate, "lost", patience), line=refusal.line)
        elif name in restarted and now.has_journal and _is_regular_success(habit, name, before):
            predicate = f"logged a success every {habit.period} s before the patch, and no longer does"
            ceased.append(loss(item, "deserted", predicate, "weak", RETRYING))
    yield from ceased


def seconds_until_shown(before: Sample, first: Sample | None, now: Sample | None) -> float:
    """Return the seconds until each habit has either shown itself since the ``first`` look, or has ceased."""
    if first is None or now is None:
        return 0
    gaps = [habit.longest_gap for _, habit in _habits(before) if _last_seen(habit, now) < first.time]
    return first.time + max(gaps) + 1 - now.time if gaps else 0


def _habits(before: Sample) -> Iterator[tuple[str, Repeat]]:
    """Yield the habits with their services. Those of an earlier process do not count, such as a clone has."""
    services = [item.name for item in before.served.items if item.kind == "service" and item.works]
    for habit in before.habits:
        name = habit.source
        if name.startswith("/"):
            name = next((name for name in services if before.is_log_of(name, habit.source)), "")
        if name in before.containers and habit.form != "request":  # a new image may change all other lines
            continue
        unit = before.find(name)
        if unit is not None and habit.last >= unit.started:
            yield name, habit


def _is_regular_success(habit: Repeat, name: str, before: Sample) -> bool:
    """Return whether a habit tells of a success, and cannot come from the starts and questions of earlier tries."""
    if any(answer.unit == name for answer in before.all_answers.values()):
        return False
    if habit.lines * habit.longest_gap < habit.last - habit.first:  # bursts, as of downloads, have pauses anyway
        return False
    return habit.form == "line" and habit.tone == "good" and _repeats_since_start(habit, name, before)


def _repeats_since_start(kind: Repeat, name: str, look: Sample) -> bool:
    """Return whether the present process of a service repeats a line, and has not just logged it at each start."""
    unit = look.find(name)
    return unit is not None and kind.last - unit.started >= kind.period


def _last_seen(habit: Repeat, now: Sample) -> int:
    return next((one.last for one in now.repeats if one.key == habit.key), habit.last)


def _successors(habit: Repeat, before: Sample, now: Sample) -> list[Repeat]:
    """Return the kinds that have begun to repeat in the log of a habit; for a request, only the same request."""
    going = [one for one in now.repeats if one.source == habit.source and one.lines > 1 and one.goes_on(now.time)]
    if habit.form == "request":  # so the errors of strangers do not count
        going = [one for one in going if one.checksum == habit.checksum]
    else:
        going = [one for one in going if one.form == "line"]
    usual = {one.key for one in before.repeats if one.goes_on(before.time)}
    return [one for one in going if one.key not in usual]


def _takes_its_place(refusal: Repeat, habit: Repeat, before: Sample, now: Sample) -> bool:
    """Return whether a refusal is tied to a habit; in a mail server's log, kinds of lines come and go all night."""
    if habit.form == "request" or abs(refusal.period - habit.period) <= max(1, habit.period / 5):
        return True
    others = (one for one in before.habits if one.source == habit.source)
    return all(now.time - _last_seen(one, now) > one.longest_gap for one in others)
