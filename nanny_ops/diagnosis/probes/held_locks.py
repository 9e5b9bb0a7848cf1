"""File locks that make other programs fail; those leave no waiter in the kernel's list."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources import error_causes
from nanny_ops.diagnosis.sources.counters import known_time
from nanny_ops.diagnosis.sources.process_table import guest_of, kernel_uptime, processes
from nanny_ops.diagnosis.sources.recent_logs import JOURNAL, journal_lines, logged
from nanny_ops.diagnosis.survey import Survey

MAX_HOLDERS = 12
_SQLITE = re.compile(r"\.(?:db|sqlite)3?(?:-shm)?$")


@dataclass(kw_only=True)
class HeldLock:
    """A file that one process kept locked for writing; ``complaints`` counts recent errors about it."""

    path: str
    holder: str
    unit: str
    stopped: bool
    age: Seconds
    complaints: int
    error: str


def held_locks(survey: Survey) -> Iterator[HeldLock]:
    """Measure the locks that are the same at both readings."""
    journal = survey.run(
        f"{JOURNAL} --since=-5min -n 3000 | grep -a -i -E '{error_causes.LOCKED}' | tail -n 40 | cut -c 1-400"
    )
    before, after = (
        set(output.require().findall(r"^\d+: \w+ +\w+ +WRITE +(\d+) (\S+)"))
        for output in survey.twice("cat /proc/locks")
    )
    table = processes(survey)
    pids = {int(pid) for pid, _ in before & after if int(pid) in table and not guest_of(table[int(pid)].group)}
    holders = sorted(pids, reverse=True)[:MAX_HOLDERS]
    descriptors = {pid: survey.run(f"grep -s -H '^lock:.* WRITE ' /proc/{pid}/fdinfo/*") for pid in holders}
    links = {pid: survey.run(f"ls -l /proc/{pid}/fd | head -n 300") for pid in holders}
    lines = [
        line for line in logged(survey, error_causes.LOCKED) if line.source.startswith("/") and (line.age or 0) <= 300
    ]
    lines += reversed(journal_lines(journal, known_time(survey)))
    for pid in holders:
        holder, locked = table[pid], descriptors[pid].findall(r"^/proc/\d+/fdinfo/(\d+):")
        for path in sorted({path for number, path in links[pid].findall(r" (\d+) -> (/.*)$") if number in locked}):
            own = [line for line in lines if path in line.text or (_SQLITE.search(path) and "is locked" in line.text)]
            yield HeldLock(
                path=path,
                holder=holder.label,
                unit=holder.unit,
                stopped=holder.state == "T",
                age=kernel_uptime(survey) - holder.started,
                complaints=len(own),
                error=str(own[0]) if own else "",
            )


PROBES = (Probe("held_lock", "file locks", HeldLock, held_locks),)
