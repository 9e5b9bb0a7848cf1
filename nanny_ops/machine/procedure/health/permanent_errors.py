"""Find the services with an error that no wait mends, such as a missing module; see ``logs/permanent_errors.sh``."""

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.finding import ONCE_MORE, Finding, loss
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.health.unit import TIMESTAMP, number, seconds_of

#: Seconds between two lines which show that an error is not only logged at a start.
REPEATED = 10
#: Looks that show the same if each has a further line; two lines may be those of two starts.
LOOKS = 3
#: Seconds after its start within which a service opens its log file.
OPENING = 60
#: Seconds that a start is taken to last without systemd; the other init systems record only its end.
STARTING = 5
_WORDS = {
    "abi": "a part of it does not fit its runtime",
    "library": "a library or a symbol is missing",
    "module": "a module is missing",
    "migration": "a migration has failed",
    "schema": "its database does not have what it expects",
}
#: A database logs the wrong queries of its clients, also those with which a good migration probes for a table.
_DATABASE = re.compile(r"postgres|mariadb|mysql")


class PermanentError(NamedTuple):
    """An error that is enough by itself, and that its log did not have earlier."""

    #: The service or the log file.
    source: str
    kind: str
    #: Of its first and its last line: the times in the journal, or the places in a file.
    first: float
    last: float
    line: str
    #: In a file: the latest time at which its last line can have been written; 0 if it is unknown.
    written_by: int = 0


def in_files(look: Sample) -> list[PermanentError]:
    """Return the permanent errors that stand only near the end of a log file."""
    undated = [[*fields, "0", line] for *fields, line in look.fields("telling_file", 5)]
    return [
        PermanentError(path, kind, number(first), number(last), line, number(written_by))
        for path, kind, first, last, written_by, line in (*undated, *look.fields("telling_file", 6))
    ]


def _begins(look: Sample, tag: str, source: str) -> int:
    """Return how far back a log with a permanent error reaches; 0 if that is unknown."""
    return next((number(time) for name, time in look.fields(tag, 2) if name == source), 0)


def find(course: Course, now: Sample) -> Iterator[Finding]:
    """Yield a finding for each permanent error that a service has logged since the patch, and never before."""
    before = course.before
    for name, kind, first, last, line in now.fields("telling_journal", 5):
        error = PermanentError(name, kind, seconds_of(first), seconds_of(last), line)
        if _is_new_in_journal(course, now, error) and _counts(before, error.source, error):
            yield _finding(error.source, error)
    services = [item.name for item in before.services]
    for error in in_files(now):
        name = _owner(services, now, error.source)
        if name and _is_new_in_file(course, now, name, error) and _counts(before, name, error):
            yield _finding(name, error)


def _owner(services: list[str], now: Sample, path: str) -> str:
    """Return the service of a log file: ``apache2`` rather than ``apache-htcacheclean``. Empty if there is none."""
    fitting = [name for name in services if now.is_log_of(name, path)]
    return max(fitting, key=lambda name: name.removesuffix(".service") in path, default="")


def _is_of_replaced_process(course: Course, now: Sample, name: str, time: float) -> bool:
    """Return whether a line is older than the watch, and than the last start of its service.

    A process that has met a half-installed update says nothing about its successor.
    """
    unit = now.find(name)
    if unit is None:
        return False
    began = [seconds_of(at, TIMESTAMP) for one, at in now.fields("start_began", 2) if one == unit.name]
    # systemd may fail to guess the main process of a daemon, and then has no time for it.
    started = min(filter(None, [*began, unit.started]), default=0)
    return time < min(started, (course.first or now).time)


def _is_new_in_journal(course: Course, now: Sample, error: PermanentError) -> bool:
    before = course.before
    old = before.find(error.source)
    unit = now.find(error.source)
    if old is None or unit is None or not (old.is_up or old.on_demand):
        return False
    if _is_of_replaced_process(course, now, error.source, error.last):
        return False
    begins = _begins(now, "journal_begins", error.source)
    if begins and begins <= (old.started or before.time) + 1:
        return True
    # The journal has lost the previous start, and the service may log this line at each start.
    is_repeated = error.first >= unit.started and error.last - error.first >= REPEATED
    return (is_repeated or _keeps_coming(course, error)) and not before.errors.get(error.source)


def _is_new_in_file(course: Course, now: Sample, name: str, error: PermanentError) -> bool:
    before = course.before
    path = error.source
    if path not in before.logs and not before.has("telling"):  # such a look has listed fewer files
        return False
    # An old file may be found only now, as when its service has just opened it.
    if path not in before.logs and 0 < _begins(now, "file_created", path) < before.time:
        return False
    size_before = before.logs.get(path, 0)
    was_rotated = now.logs.get(path, 0) < size_before
    if error.first < size_before and not was_rotated:
        return False
    # A new line that seems older than the patch has a misleading stamp.
    is_dated = error.written_by >= before.time > 0
    margin = 0 if now.has_systemd else STARTING
    if is_dated and _is_of_replaced_process(course, now, name, error.written_by + margin):
        return False
    if _has_lost_previous_start(course, now, name, path) and not _keeps_coming(course, error):
        return False
    if now.boot == before.boot:
        return True
    # A line without a stamp of its own may still be from before the boot, and so of a half-installed update.
    return error.last >= (course.first or now).logs.get(path, 0)


def _has_lost_previous_start(course: Course, now: Sample, name: str, path: str) -> bool:
    """Return whether a service has started anew, and its log file no longer shows what it logs at each start."""
    old = course.before.find(name)
    unit = now.find(name)
    if old is None or unit is None or not course.is_new(unit, now):
        return False
    was_emptied = now.logs.get(path, 0) < course.before.logs.get(path, 0)
    return was_emptied or _begins(now, "file_begins", path) > old.started + OPENING


def _keeps_coming(course: Course, error: PermanentError) -> bool:
    return len(course.permanent_errors.get((error.source, error.line), ())) >= LOOKS


def _counts(before: Sample, name: str, error: PermanentError) -> bool:
    if error.kind == "schema" and _DATABASE.match(name):
        return False
    # The request of the look before the patch may have been the first ever to meet an old fault.
    had_failing_page = any(state.startswith("500") for state in before.pages.values())
    listens = any(item.unit == name and item.kind in ("port", "socket") for item in before.served.items)
    return error.kind in _WORDS and not (had_failing_page and listens)


def _finding(name: str, error: PermanentError) -> Finding:
    # Only the evidence quotes the line, since the node's policy may forbid that.
    predicate = f"logs an error that it never had: {_WORDS[error.kind]}"
    item = Item("service", name, "running", unit=name)
    return replace(loss(item, "changed", predicate, "weak", ONCE_MORE), line=error.line)
