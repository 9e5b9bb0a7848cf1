"""Read recent lines of the journal, of log files and of the kernel's log."""

import re
import shlex
from datetime import datetime

from nanny_ops.diagnosis.sources.counters import clock, extract, known_time
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.survey import Output, Place, Survey, Unchecked, optional, shared

JOURNAL = "journalctl -q --no-pager -o short-unix"
RECENT_MINUTES = 30
MAX_FILES = 12
DAY = 86400
#: Rotated and binary files, and logs that quote what others sent or ran.
_IGNORED = (
    "[.](gz|xz|zst|[0-9]+|journal.?)$|tmp$|lastlog|faillog|access|nanny|/(apt|pve|vzdump|lxc|audit|sysstat)/"
    "|/(dpkg|bootstrap|alternatives|auth)[.]log"
)
_PROBLEM = "error|fail|fatal|emerg|denied|cannot|can.t|could not|unable|too many|no space|read-only|in use|not valid"
_KERNEL = "oom-kill:|memory: usage|error|read-only|corrupt|unit hang|denied|blocked for|table full|shut"


def journal_lines(output: Output, time: float | None) -> list[LogLine]:
    """Parse the journal's format short-unix; without the present time, the lines have no age."""
    entries = output.findall(r"^ *(\d+)\.\d+ \S+ ([^\s:\[]+)(?:\[\d+\])?: (.*)$")
    return [LogLine(source, text, time and max(0, time - int(stamp))) for stamp, source, text in entries]


def age_of(survey: Survey, line: str) -> float | None:
    """Return the age of a line that begins with a numeric date and time, which is local unless it has a zone."""
    match = re.search(r"(\d{4})[-/](\d\d)[-/](\d\d)[ T]+(\d\d:\d\d:\d\d)[.,\d]*(Z| UTC|[+-]\d\d:?\d\d)?", line[:48])
    if not match or (present := known_time(survey)) is None:
        return None
    zone = (match[5] or extract(r"^\d+ ([+-]\d{4})", clock(survey).text) or "Z").replace(" UTC", "Z")
    try:
        time = datetime.fromisoformat(f"{match[1]}-{match[2]}-{match[3]}T{match[4]}{zone}")
    except ValueError:
        return None
    return max(0, present - time.timestamp())


@shared
def recent_lines(survey: Survey) -> list[LogLine]:
    """Return recent problems in the journal and the ends of recently written log files. Raises Unchecked."""
    clock(survey)
    journal = survey.run(
        f"{JOURNAL} --since=-{RECENT_MINUTES}min -n 3000 | grep -a -i -E '{_PROBLEM}' | tail -n 150 | cut -c 1-400"
    )
    listing = survey.run(
        f"find /var/log -maxdepth 3 -type f -mmin -{RECENT_MINUTES} -size +0 | grep -v -E '{_IGNORED}' | head -n 200"
    )
    others = survey.run(f"timeout 3 find /opt /srv -maxdepth 3 -name '*.log' -mmin -{RECENT_MINUTES} | head -n 4")
    unread = [output for output in (listing, journal) if not output.ran and not output.missing]
    if not listing.ran and not journal.ran:
        raise Unchecked(listing.failure)
    for output in unread:
        survey.skip(output.failure)
    paths = [path for output in (listing, others) for path in output.findall(r"^/[\w@+./ -]+$")]
    paths.sort(key=lambda path: (not survey.mentions(re.findall(r"\w{4,}", path)), "err" not in path, path))
    if len(paths) > MAX_FILES:
        survey.skip(f"only {MAX_FILES} of {len(paths)} recently written files were read")
    # By bytes, since a file that fills the disk may be a single line.
    ends = {path: survey.run(f"tail -c 6000 {shlex.quote(path)} | tr '\\000' ' '") for path in paths[:MAX_FILES]}
    lines = [line for line in journal_lines(journal, known_time(survey)) if not line.source.startswith("nanny")]
    for path, output in ends.items():
        if not output.ran:
            survey.skip(output.failure)
        texts = [text.strip()[:400] for text in output.lines[-40:] if not text.startswith("tail: ")]
        lines += [LogLine(path, text, age_of(survey, text)) for text in texts]
    return [line for line in lines if (line.age or 0) <= RECENT_MINUTES * 60]


def logged(survey: Survey, expression: str) -> list[LogLine]:
    """Return the recent lines that match, ignoring case, the latest of each source first."""
    lines = optional(recent_lines, survey) or []
    return [line for line in reversed(lines) if re.search(expression, line.text, re.IGNORECASE)]


def last_logged(survey: Survey, expression: str) -> str:
    """Return a recent line that matches, with its source; empty if there is none."""
    return next(map(str, logged(survey, expression)), "")


def path_in(text: str) -> str:
    """Return the last absolute path in a message; an earlier one is usually the program that logged it."""
    return extract(r"""^.*(?:^|[\s"'`(=\u2018])(/[\w.@+/-]*\w)""", re.split(r", client: | at /\S+ line \d", text)[0])


def kernel_lines(survey: Survey, on: Place = "node") -> list[LogLine]:
    """Return the problems that a kernel logged in the last day, oldest first. Raises Unchecked."""
    selection = f"grep -a -i -E '{_KERNEL}|dmesg:' | tail -n 120 | cut -c 1-500"
    clock(survey, on)
    journal = survey.run(f"{JOURNAL} -k --since=-1d -n 5000 | {selection}", on)
    ring, uptime = survey.run(f"dmesg | {selection}", on), survey.run("cat /proc/uptime", on)
    if lines := journal_lines(journal, known_time(survey, on)):
        return lines
    if not ring.ran or ring.findall(r"^(?:\S+: )*(?:line \d+: )?dmesg: "):
        raise Unchecked(ring.failure)
    time = float(uptime.require().text.split()[0])
    entries = ring.findall(r"^\[ *(\d+\.\d+)\] (.*)$")
    return [LogLine("kernel", text, max(0, time - float(at))) for at, text in entries if time - float(at) < DAY]
