"""Runs of playbooks on the control plane."""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Annotated, Any, ClassVar, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.playbook import Origin

#: Maximum time limit of a run in seconds.
MAX_TIMEOUT = 86_400
#: Kinds of events during a run.
PlaybookEventKind = Literal["play", "task", "host", "no_hosts", "stats"]
HostState = Literal["", "ok", "changed", "failed", "ignored", "unreachable", "skipped"]


class RunStatus(StrEnum):
    """The status of a run."""

    PENDING = "pending"
    RUNNING = "running"
    COMPLETED = "completed"
    FAILED = "failed"
    CANCELLED = "cancelled"


class RunOutcome(StrEnum):
    """The outcome of a run; documented in docs/reference/ansible.md."""

    OK = "ok"
    NOTHING_TO_DO = "nothing_to_do"
    PARTIAL = "partial"
    PLAY_FAILED = "play_failed"
    UNREACHABLE = "unreachable"
    REFUSED = "refused"
    TIMED_OUT = "timed_out"
    CANCELLED = "cancelled"
    UNKNOWN = "unknown"


#: The outcomes of orders of all kinds.
ALL_OUTCOMES = tuple(dict.fromkeys(map(str, (*Outcome, *RunOutcome))))
#: Outcomes that count as success.
GOOD_RUNS = frozenset({RunOutcome.OK, RunOutcome.NOTHING_TO_DO})


@dataclass(frozen=True, kw_only=True)
class NewHost:
    """A host that is not in the fleet yet; ``address`` is an IP address."""

    name: Annotated[str, MinLen(1), MaxLen(253)]
    address: Annotated[str, MinLen(1), MaxLen(64)]


@dataclass(frozen=True, kw_only=True)
class PlaybookRunRequest:
    """Order a run of a playbook.

    ``limit`` names hosts or groups of the inventory; empty means all of the team. With ``check`` nothing is changed. A
    run that changes something needs a successful check with the same options first, or ``no_check_first`` with a
    ``reason``. ``new_hosts`` form the group ``new``. ``host_keys`` are lines of a known_hosts file for this run only.
    """

    playbook: Annotated[str, MinLen(1), MaxLen(64)]
    vars: Annotated[dict[Annotated[str, MaxLen(128)], Any], MaxLen(100)] = field(default_factory=dict)
    limit: Annotated[list[Annotated[str, MinLen(1), MaxLen(255)]], MaxLen(1000)] = field(default_factory=list)
    new_hosts: Annotated[list[NewHost], MaxLen(1000)] = field(default_factory=list)
    host_keys: Annotated[list[Annotated[str, MaxLen(4096)]], MaxLen(3000)] = field(default_factory=list)
    check: bool = False
    no_check_first: bool = False
    reason: Annotated[str, MaxLen(1024)] = ""
    #: 0 means the time limit of the playbook or the settings.
    timeout_seconds: Annotated[int, Ge(0), Le(MAX_TIMEOUT)] = 0
    team_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class HostStats:
    """Task results of a host, counted as in Ansible's recap."""

    ok: int = 0
    changed: int = 0
    failures: int = 0
    unreachable: int = 0
    skipped: int = 0
    rescued: int = 0
    ignored: int = 0


@dataclass(frozen=True, kw_only=True)
class PlaybookRun:
    """A run of a playbook.

    ``checked_by`` is the ID of the check before it, ``unchecked_reason`` the reason if there was none. ``events``
    counts the stored events, ``left_out`` those beyond the maximum. ``excluded`` lists hosts that must not be
    contacted, such as machines of a lab, with the reason.
    """

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    playbook: str
    origin: Origin
    check: bool
    vars: dict[str, Any]
    limit: list[str]
    new_hosts: list[NewHost] = field(default_factory=list)
    timeout_seconds: int
    status: RunStatus
    outcome: RunOutcome | None
    reason: str
    checked_by: str
    unchecked_reason: str
    hosts: dict[str, HostStats]
    exit_code: int | None
    events: int
    left_out: int
    excluded: dict[str, str] = field(default_factory=dict)
    created_by: str
    created_at: str
    started_at: str | None
    ended_at: str | None
    cancel_requested_at: str | None


@dataclass(frozen=True, kw_only=True)
class PlaybookScope:
    """The hosts of a run, and those that it leaves out, with the reason."""

    hosts: list[str]
    excluded: dict[str, str]


@dataclass(frozen=True, kw_only=True)
class PlaybookEvent:
    """An event of a run: the start of a play or task, or the result of a task on a host.

    ``seconds`` is the time that the host took. Failed items of a loop are listed in ``message``.
    """

    kind: PlaybookEventKind
    at: str
    play: str = ""
    task: str = ""
    action: str = ""
    host: str = ""
    state: HostState = ""
    message: str = ""
    seconds: float | None = None


@dataclass(frozen=True, kw_only=True)
class PlaybookRunEvent:
    """An event of a run with the further fields of its kind: those of :class:`PlaybookEvent`, or as below.

    ``excluded`` has a ``message`` with the hosts that are left out, ``ended`` the run's ``outcome`` and ``reason``.
    """

    run_id: str
    #: Orders events; a stream continues after it.
    seq: int
    kind: str
    at: str
