"""Read the events before and since a patch from the logs of a target; ``sources.sh`` counts them there."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import cast, get_args

from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.health.logs.counts import Counts, Course, Events, Signal
from nanny_ops.machine.procedure.health.unit import number
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.redaction import masked_text

#: Seconds before a patch from which on the logs count; a weekly job has run twice in them.
HISTORY = 15 * 86400
#: Characters of each list among the arguments, and spans of time; a VM's guest agent takes 64 KiB after encoding.
MAX_LIST, MAX_SPANS = 700, 30
#: Unwatched jobs that are named.
MAX_NAMED = 5
_SIGNALS = set(get_args(Signal)) - {"work"}
_COUNTS = re.compile(r"[0-9]{1,10}( [0-9]{1,10}){9}")
_UNREAD = {
    "failed": "A log could not be read: {}.",
    "slow": "The search for its log files took too long, so some may be missed.",
    "missing": "It has neither a journal nor a syslog, so jobs and crashes cannot be seen.",
    "undated": "The lines of {} have no known form of date and time, so they were not counted.",
    "many": "It has more than 60 log files; only those that were written last were read.",
    "full": "Its logs show more failing subjects than one check can list.",
}


@dataclass(frozen=True)
class Reading:
    """The events in the logs of a target."""

    before: list[Events] = field(default_factory=list)
    since: list[Events] = field(default_factory=list)
    #: A sentence for each log that could not be read.
    unread: list[str] = field(default_factory=list)
    #: For each service or file that was read only in part, the lines that were read before and since the patch.
    sampled: dict[str, tuple[int, int]] = field(default_factory=dict)
    #: The target's clock; 0 if the whole reading has failed.
    time: int = 0
    #: A sentence for the admin's own jobs whose outcome no log shows.
    unwatched: list[str] = field(default_factory=list)
    #: By the key of the events that have failures since the patch.
    courses: dict[tuple[str, str, str], Course] = field(default_factory=dict)


def query(
    began: int,
    since: int,
    *,
    has_systemd: bool = False,
    own_checks: Sequence[tuple[int, int]] = (),
    followed: Iterable[str] = (),
    old_sizes: Mapping[str, int] | None = None,
) -> Query:
    """Return the query that counts the events until ``began`` and from ``since`` on, by the target's clock.

    The spans of ``own_checks`` do not count either. The ``followed`` subjects are listed however rare they are.
    ``old_sizes`` are those of the log files before the patch, which divide a file whose lines have no time.
    """
    spans = " ".join(f"{start} {end}" for start, end in own_checks[-MAX_SPANS:])
    sizes = (f"size {size} {path}" for path, size in (old_sizes or {}).items())
    arguments = [str(began - HISTORY), str(began), str(since), spans, _lines(followed), _lines(sizes)]
    return shell.query("logs/sources", *arguments, seconds=120, max_output=100_000, has_systemd=has_systemd)


def _lines(texts: Iterable[str]) -> str:
    joined = "\n"
    for text in texts:
        if text.isascii() and text.isprintable() and len(joined) + len(text) < MAX_LIST:
            joined += f"{text}\n"
    return joined


def read(answer: QueryResult) -> Reading:
    """Return the reading in the answer to :func:`query`; an incomplete answer gives no events, and says why."""
    rows = answer.output.splitlines()
    if answer.code != 0 or rows[-1:] != ["end"]:
        return Reading(unread=[f"Its logs could not be read. {_why_unread(answer)}"])
    before, since, unread, time = [], [], [], 0
    partial: set[str] = set()
    courses: dict[tuple[str, str, str], Course] = {}
    lines: dict[tuple[str, str], tuple[int, int]] = {}
    for row in rows:
        match [plain(text)[:512] for text in row.split("\t")]:
            case ["tally", signal, owner, log, subject, old, new, quote] if signal in _SIGNALS:
                names = cast("Signal", signal), owner, log, subject
                before.append(Events(*names, _counts(old)))
                since.append(Events(*names, _counts(new), masked_text(quote).strip()))
            case ["course", result, flags, occasions] if since:
                courses[since[-1].key] = _course(result, flags, occasions)
            case ["error", line] if since and (course := courses.get(since[-1].key)):
                courses[since[-1].key] = replace(course, errors=(*course.errors[:5], masked_text(line).strip()))
            case ["unread", reason, name] if reason in _UNREAD:
                unread.append(_UNREAD[reason].format(name))
            case ["partial", name]:
                partial.add(name)
            case ["lines", owner, log, old, new]:
                lines[owner, log] = number(old), number(new)
            case ["now", seconds]:
                time = number(seconds)
    sampled = {log or owner: counts for (owner, log), counts in lines.items() if (log or owner) in partial}
    unread = list(dict.fromkeys(unread))
    return Reading(_happened(before), _happened(since), unread, sampled, time, _unwatched(rows), courses)


def _course(result: str, flags: str, occasions: str) -> Course:
    return Course(
        status=number(result),
        result="" if number(result) else result,
        is_group="group" in flags,
        is_visited="visited" in flags,
        occasions=number(occasions),
    )


def _unwatched(rows: Sequence[str]) -> list[str]:
    found = (masked_text(row.partition("\t")[2])[:120] for row in rows if row.startswith("unwatched\t"))
    jobs = sorted({plain(name) or "a command" for name in found})
    if not jobs:
        return []
    names = ", ".join(jobs[:MAX_NAMED])
    if len(jobs) > MAX_NAMED:
        names += f" and {len(jobs) - MAX_NAMED} more"
    advice = 'On Debian and Ubuntu, set EXTRA_OPTS="-L 5" in /etc/default/cron and restart cron.'
    return [f"These cron jobs are not monitored, because no log or local mail shows their result: {names}. {advice}"]


def _counts(text: str) -> Counts:
    return Counts(*map(int, text.split())) if _COUNTS.fullmatch(text) else Counts()


def _happened(events: list[Events]) -> list[Events]:
    return sorted((one for one in events if one.counts.good or one.counts.bad), key=lambda one: one.key)


def _why_unread(answer: QueryResult) -> str:
    if answer.code is None:
        return plain(answer.output)
    if answer.timed_out:
        return "The reading took too long."
    if not answer.complete:
        return "The answer is too large."
    needs = "/proc, awk, base64, find, gzip and timeout"
    return f"The answer is incomplete, with exit code {answer.code}; the reading needs {needs}."
