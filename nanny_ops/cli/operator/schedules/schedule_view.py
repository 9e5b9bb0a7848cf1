"""Schedules, their runs and their month, formatted for the terminal."""

import shlex
import sys
from calendar import Calendar
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import asdict
from datetime import date, datetime
from typing import Any
from zoneinfo import ZoneInfo

from nanny_ops.cli.operator.windows.window_view import between, period
from nanny_ops.cli.terminal.table import (
    age,
    for_people,
    is_piped,
    is_window,
    print_lines,
    shortened,
    show,
    show_one,
    warn,
)
from nanny_ops.cli.terminal.value_format import printable
from nanny_ops.protocol.logic import plan_words, schedule_words
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.schedule import Schedule, ScheduleCalendar, ScheduleRun
from nanny_ops.protocol.text import printed_command

#: The mark of a day for each state of an entry; ``*`` for all others.
MARKS = dict.fromkeys(("suppressed", "skipped", "paused"), "-") | dict.fromkeys(("missed", "blocked", "failed"), "!")
WIDTH = 100
LEGEND = "* runs   - suppressed, skipped or paused   ! missed, blocked or failed"


def to_row(schedule: Schedule) -> dict[str, Any]:
    """Return a schedule as lists show it."""
    run = schedule.last_run
    row: dict[str, Any] = {"schedule": schedule.name, "runs": schedule.rhythm or f"in the window {schedule.window}"}
    if is_piped():
        row["mode"] = schedule.policy.mode
        row["state"] = schedule.state
        row["next run"] = schedule.next and f"{period(schedule.next)} {schedule.time_zone}"
    else:
        row["next run"] = ", ".join([_next_start(schedule), *_peculiarities(schedule)])
    row["last run"] = run and f"{_last_result(run)}, {age(run.start)}"
    row["patches"] = schedule_words.targets(schedule)
    if not is_window():
        row["warning"] = "unprotected" if schedule.unprotected else None
    return row


def _peculiarities(schedule: Schedule) -> list[str]:
    notes = ["dry run"] if schedule.policy.mode != "apply" else []
    if schedule.unprotected and is_window():
        notes.append("unprotected")
    if schedule.state != "active":
        notes.append(schedule.state)
    return notes


def _next_start(schedule: Schedule) -> str:
    if schedule.next is None:
        return "none"
    start = datetime.fromisoformat(schedule.next.start).astimezone(ZoneInfo(schedule.time_zone))
    return f"{start:%a %Y-%m-%d %H:%M %Z}"


def _last_result(run: ScheduleRun) -> str:
    return _result(run) if run.result and run.state in {"open", "closed"} else run.state


def _result(run: ScheduleRun) -> str:
    return run.summary if is_piped() else run.in_words


def is_partial(run: ScheduleRun) -> bool:
    """Return whether a run's work has ended with failed or missed targets; a result begins with the outcome."""
    return run.result.partition(",")[0] == Outcome.PARTIAL


def to_run_row(run: ScheduleRun, headline: str = "") -> dict[str, Any]:
    """Return a run as lists show it; people get the ``headline`` of its report in place of its result."""
    row = {
        "UTC": between(run.start, run.end),
        "trigger": run.trigger,
        "state": run.state,
        "order": run.rollout_id or run.maintenance_id,
        "result": run.summary,
        "reason": run.reason,
    }
    if is_piped():
        return row
    state = f"window {run.state}" if run.state in {"open", "closed"} else run.state
    return row | {"state": state, "result": headline or _result(run)}


def show_preview(schedule: Schedule, verb: str, *, as_json: bool) -> None:
    """Print the rhythm and the next run of a schedule in plain words; ``verb`` is such as ``would run``."""
    if as_json:
        show_one(asdict(schedule), as_json=True)
        return
    print_lines([f"The schedule {schedule.name} {verb} {_rhythm(schedule)}."])
    _print_changes(schedule)
    _print_points(schedule, schedule.preview or ())


def show_stored(schedule: Schedule, done: str, *, as_json: bool) -> None:
    """Print that a schedule was ``added`` or ``changed``, with its rhythm and what is peculiar to its next run."""
    if as_json:
        show_one(asdict(schedule), as_json=True)
        return
    if schedule.changes is not None and not schedule.changes.lines:
        done = "stored, with no change to its time, targets or options"
    print_lines([f"The schedule {schedule.name} was {done}. It runs {_rhythm(schedule)}."])
    _print_changes(schedule)
    _print_points(schedule, schedule.brief or ())
    print_lines([f"Each step: {shlex.join(['nanny-ops', 'schedule', 'preview', schedule.name])}"])


def show_state(schedule: Schedule, done: str, *, as_json: bool) -> None:
    """Print in one line what was done to a schedule, and when it runs next."""
    if as_json:
        show_one(asdict(schedule), as_json=True)
    else:
        print_lines([f"The schedule {schedule.name} {done}. {_next_run(schedule)}"])


def show_started(schedule: Schedule, *, as_json: bool) -> None:
    """Print that a run was started by hand and how to follow it, or why it does nothing."""
    run = schedule.last_run
    if as_json:
        show_one(asdict(schedule), as_json=True)
    elif run is not None and (run.rollout_id or run.maintenance_id):
        command = f"rollout show {run.rollout_id}" if run.rollout_id else f"node patch show {run.maintenance_id}"
        state = "awaits approval" if run.result == "awaiting_approval" else "has started"
        print_lines([f"The run of {schedule.name} {state}.", f"Follow it: nanny-ops {shortened(command)} --watch"])
    else:
        print_lines([f"The schedule {schedule.name} started nothing. {run.reason if run else ''}".strip()])


def _rhythm(schedule: Schedule) -> str:
    return f"{schedule.rhythm or f'in the window {schedule.window}'} ({schedule.time_zone})"


def _next_run(schedule: Schedule) -> str:
    if schedule.next is None:
        return "No run is planned."
    return f"The next run is on {datetime.fromisoformat(schedule.next.local_start):%A, %Y-%m-%d, at %H:%M}."


def _print_changes(schedule: Schedule) -> None:
    for line in schedule.changes.lines if schedule.changes else ():
        _print_point(line)


def _print_point(line: str) -> None:
    print(printed_command.wrap(printable(line), WIDTH, "- "))


def _print_points(schedule: Schedule, lines: Sequence[str]) -> None:
    """Print lines as a list, and the warnings that they do not contain on stderr."""
    for line in lines:
        _print_point(line)
    warn(*plan_words.unsaid(schedule.warnings or (), lines))


def show_schedule(schedule: Schedule, *, as_json: bool) -> None:
    """Print the settings of a schedule in words, below a line with its rhythm."""
    if as_json:
        show_one(asdict(schedule), as_json=True)
        return
    run = schedule.last_run
    state = {
        "state": " ".join(schedule_words.interruptions(schedule)) or schedule.state,
        "next run": period(schedule.next) or "none",
        "last run": run and f"{_last_result(run)}, {age(run.start)}. {run.reason}".strip(),
        "its work": run and shortened(run.rollout_id or run.maintenance_id),
        "missed runs": schedule.missed or None,
    }
    print_lines([f"{schedule.name}: {schedule_words.time(schedule)}"])
    settings = schedule_words.settings(schedule)
    if for_people("order") != "order":  # this label means the sequence of the rings, and must not become 'task'
        settings = {"rings" if label == "order" else label: words for label, words in settings.items()}
    show_one(state | settings, as_json=False)
    warn(*schedule.warnings or ())
    if schedule.unprotected:
        warn(f"It takes no snapshots; 'nanny-ops schedule change {shlex.quote(schedule.name)} --careful' adds them.")


def show_month(calendar: ScheduleCalendar) -> None:
    """Print a month as cal(1) does, with a mark on each day that has entries, and then the entries."""
    first, marks = date.fromisoformat(f"{calendar.month}-01"), defaultdict[int, set[str]](set)
    for entry in calendar.entries:
        marks[int(entry.local_start[8:10])].add(MARKS.get(entry.state, "*"))
    print(f"{first:%B %Y}, {calendar.time_zone}\nMo    Tu    We    Th    Fr    Sa    Su")
    for week in Calendar().monthdayscalendar(first.year, first.month):
        print("".join(f"{day or '':>2}{''.join(sorted(marks[day])):<4}" for day in week).rstrip())
    if calendar.entries:
        print(f"{LEGEND}\n")
        rows = [vars(entry) | {"when": between(entry.local_start, entry.local_end)} for entry in calendar.entries]
        show(rows, {"when": "when", "schedule": "name", "state": "state", "reason": "reason"}, as_json=False)
    if calendar.truncated:
        print("The month has more entries than are shown; choose one schedule with --schedule.", file=sys.stderr)
