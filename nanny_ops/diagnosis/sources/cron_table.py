"""Read the entries of cron that have one of some words in the name of their file or program, and its complaints."""

import re
from collections.abc import Collection
from posixpath import basename

from nanny_ops.diagnosis.sources.changed_files import file_times
from nanny_ops.diagnosis.sources.counters import extract, known_time
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.recent_logs import JOURNAL, journal_lines
from nanny_ops.diagnosis.sources.unit_table import is_system, unit_lines
from nanny_ops.diagnosis.survey import Output, Survey, optional

MAX_JOBS = 3
_TABLES = "/etc/crontab /etc/cron.d/* /var/spool/cron/crontabs/* /var/spool/cron/[!c]* /etc/crontabs/*"
#: Only the schedule, the user, paths and percent signs are read, since arguments may be passwords.
_PARTS = r"^\s*(@[a-z]+|[0-9*]\S*(\s+\S+){4})(\s+[a-z_][a-z0-9_-]*\b)?|\s/[^ ;&|)]+|.%"
_SCRIPTS = "/etc/cron.hourly/* /etc/cron.daily/* /etc/cron.weekly/* /etc/cron.monthly/*"
#: How Debian's cron and cronie say that they skip a table or a line of it.
_REJECTED = re.compile(r"(?:\(\S+\) )?((?:INSECURE MODE|WRONG |BAD |NUMBER OF|ERROR .*ignored|(?:Error: )?bad ).*)")
#: With this many lines, the runs of jobs may have pushed the daemon's own out of its unit's journal.
_CROWDED = 50


def request(survey: Survey) -> tuple[Output, Output]:
    """Request the tables, and the scripts in the folders."""
    return survey.run(f"grep -s -H -n -o -E '{_PARTS}' {_TABLES}"), survey.run(f"stat -L -c '%a %n' {_SCRIPTS}")


def entries(survey: Survey, words: Collection[str]) -> list[tuple[str, list[str]]]:
    """Return the file of each entry, and its parts: the schedule with the next word, then paths and percent signs."""
    lines: dict[tuple[str, str], list[str]] = {}
    for file, number, part in request(survey)[0].findall(r"^(/[^:\n]*):(\d+):(.*)$"):
        lines.setdefault((file, number), []).append(part)
    return [
        (file, parts)
        for (file, _), parts in lines.items()
        if re.match(r"\s*[\d*@]", parts[0]) and _is_named(words, file if "cron.d" in file else "", *parts[1:])
    ][:MAX_JOBS]


def scripts(survey: Survey, words: Collection[str]) -> list[tuple[str, str]]:
    """Return mode and path of the scripts in /etc/cron.daily and the like, without old copies."""
    found = request(survey)[1].findall(r"^([0-7]+) (/etc/cron\.\w+/\S+)$")
    current = [(mode, path) for mode, path in found if not re.search(r"\.(?:dpkg|ucf|rpm|bak|old|disabled)|~$", path)]
    return [(mode, path) for mode, path in current if _is_named(words, path)][:MAX_JOBS]


def daemon_log(survey: Survey) -> Output:
    """Request the lines of the daemon, without those about each run."""
    return survey.run(f"{JOURNAL} -t cron -t crond -n 100 | cut -c 1-300")


def rejections(survey: Survey, unit: str) -> dict[str, str]:
    """Return cron's last complaint about each table that has not been written, removed or given a new mode since."""
    lines, time = unit_lines(survey, unit), known_time(survey)
    if len(lines) >= _CROWDED:
        lines = journal_lines(daemon_log(survey), time) or lines
    last: dict[str, LogLine] = {}
    for line in lines:
        if line.source in {"cron", "crond"} and (found := _REJECTED.match(line.text)) and (file := _table(line.text)):
            last[file] = LogLine(line.source, found[1], line.age)
    times = optional(lambda _: file_times(survey, last), survey) or {}
    return {
        file: line.text
        for file, line in last.items()
        if time and file in times and times[file][1] <= time - (line.age or 0)
    }


def _table(text: str) -> str:
    """Return the file that a line of cron is about; Debian's calls one in /etc/cron.d *system*NAME."""
    if path := extract(r"(?a)(/(?:etc|var/spool)/cron[\w./-]*\w)", text):
        return path
    if name := extract(r"(?a)^\(\*system\*([\w-]+)\)", text):
        return f"/etc/cron.d/{name}"
    user = extract(r"(?a)\(crontabs/([\w-]+)\)", text)
    return user and f"/var/spool/cron/crontabs/{user}"


def _is_named(words: Collection[str], *paths: str) -> bool:
    names = [basename(path).lower() for path in paths if not path.strip().startswith(("/dev/", "/run/"))]
    own = {word for name in names if not is_system(name) for word in re.findall(r"[a-z]{4,}", name)}
    return not (own - {"cron"}).isdisjoint(words)
