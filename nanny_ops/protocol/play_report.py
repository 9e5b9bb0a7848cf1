"""Reports about Ansible plays, sent by the collection's callback plugin at the end of a play.

A report lists the tasks that changed something or failed; a change in check mode is drift. Tasks with ``no_log`` are
listed by name only.
"""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Annotated, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

#: Maximum number of hosts and tasks in a report, and of characters in a message and a diff.
MAX_HOSTS, MAX_TASKS, MESSAGE, DIFF = 5000, 2000, 1024, 8192
#: Maximum number of characters in all messages and diffs of a report; the callback plugin sends far fewer.
MAX_CHARACTERS = 2_000_000
TaskState = Literal["changed", "failed", "ignored", "unreachable"]
Name = Annotated[str, MaxLen(255)]
Count = Annotated[int, Ge(0), Le(2**31)]
Seconds = Annotated[float, Ge(0), Le(10**7)]


class PlayOutcome(StrEnum):
    """The outcome of a play, which is that of its worst host; documented in docs/reference/ansible.md."""

    UNREACHABLE = "unreachable"
    FAILED = "failed"
    CHANGED = "changed"
    OK = "ok"


@dataclass(frozen=True, kw_only=True)
class PlayHost:
    """Task results of a host, counted as in Ansible's recap, and the time that its tasks took."""

    ok: Count = 0
    changed: Count = 0
    failures: Count = 0
    unreachable: Count = 0
    skipped: Count = 0
    rescued: Count = 0
    ignored: Count = 0
    seconds: Seconds = 0.0


@dataclass(frozen=True, kw_only=True)
class PlayTask:
    """The result of a task on a host; ``hidden`` is true for tasks with ``no_log``."""

    host: Annotated[str, MinLen(1), MaxLen(255)]
    task: Name
    state: TaskState
    play: Name = ""
    action: Name = ""
    seconds: Seconds = 0.0
    hidden: bool = False
    message: Annotated[str, MaxLen(MESSAGE)] = ""
    diff: Annotated[str, MaxLen(DIFF)] = ""


@dataclass(frozen=True, kw_only=True)
class PlayReportRequest:
    """The report of an ended play; ``left_out`` counts the tasks beyond the maximum."""

    playbook: Annotated[str, MinLen(1), MaxLen(255)]
    check: bool
    started_at: Annotated[str, MaxLen(64)]
    ended_at: Annotated[str, MaxLen(64)]
    hosts: Annotated[dict[Annotated[str, MinLen(1), MaxLen(255)], PlayHost], MaxLen(MAX_HOSTS)]
    tasks: Annotated[list[PlayTask], MaxLen(MAX_TASKS)] = field(default_factory=list)
    left_out: Count = 0
    ansible_version: Annotated[str, MaxLen(64)] = ""
    team_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class PlayReport:
    """A report in a list; each host is counted once, by its worst result."""

    id: str
    playbook: str
    check: bool
    outcome: PlayOutcome
    hosts: int
    changed: int
    failed: int
    unreachable: int
    left_out: int
    ansible_version: str
    created_by: str
    created_at: str
    started_at: str
    ended_at: str


@dataclass(frozen=True, kw_only=True)
class PlayReportDetail(PlayReport):
    """A report with the results of each host; only operators see messages and diffs."""

    recap: dict[str, PlayHost]
    tasks: list[PlayTask]
