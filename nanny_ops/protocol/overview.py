"""The overview of a fleet, as the console's first page shows it."""

from dataclasses import dataclass, field

from nanny_ops.protocol.result_record import ResultRecord


@dataclass(frozen=True, kw_only=True)
class Attention:
    """Something that needs a person; ``tone`` is bad, warn or unknown, and ``url`` its page of the console."""

    tone: str
    title: str
    detail: str
    url: str
    #: The id of the guest, or of a host's agent, if the item can be marked as seen.
    target_id: str = ""
    #: For a guest or host, ``detail`` as labelled fields; null for other items.
    record: ResultRecord | None = None


@dataclass(frozen=True, kw_only=True)
class RunningTask:
    """A task in progress, such as a patch run; ``url`` is its page in the console. The texts are for people."""

    id: str
    title: str
    #: Such as ``3 of 5 guests done; patching db1``.
    progress: str
    #: What the task waits for, or its current step; may be empty.
    reason: str = ""
    #: Whether the task waits, for example for its agent, a maintenance window or an answer.
    is_waiting: bool = False
    #: The finished targets and all targets; both are 0 for a task that does not count targets.
    done: int = 0
    total: int = 0
    #: In UTC; for a task that has not started, when it was requested.
    started_at: str
    url: str


@dataclass(frozen=True, kw_only=True)
class NextRun:
    """When a schedule runs next, in UTC and in the time zone of its window."""

    schedule: str
    start: str
    local_start: str
    #: Whether the pause of all changes lasts beyond the start, so that the run takes place only after a resume.
    is_paused: bool = False


@dataclass(frozen=True, kw_only=True)
class FleetOverview:
    """What needs attention, the most urgent first, and the fleet in numbers."""

    attention: list[Attention]
    #: Agents, and how many of them are healthy.
    agents: int
    healthy_agents: int
    #: Guests by their status, and by their updates: security, pending, up_to_date, left_alone or unknown.
    guests: dict[str, int]
    updates: dict[str, int]
    #: The orders of the last 24 hours by their status.
    orders: dict[str, int]
    next_runs: list[NextRun]
    #: The guests that nanny-ops leaves alone, with what keeps them current, as one line.
    left_alone: str = ""
    #: The names of the paused schedules; one whose pause has an end also has a next run.
    paused: list[str] = field(default_factory=list)
    #: The names of the schedules that install updates on guests without a snapshot or backup.
    unprotected_schedules: list[str] = field(default_factory=list)
    #: The names of the schedules that only scan for updates.
    scanning_schedules: list[str] = field(default_factory=list)
    #: The guests that need no repair after a failure; their ``tone`` is ok.
    handled: list[Attention] = field(default_factory=list)
    #: The names of the guests and hosts that need repair, also of those that were marked as seen.
    to_repair: list[str] = field(default_factory=list)
    #: The updates that are held back, each with the names of the guests and hosts that go without it.
    held: dict[str, list[str]] = field(default_factory=dict)
    #: The part of ``held`` that waits for a pin or hold in a target's package manager, which nanny-ops cannot release.
    pinned: dict[str, list[str]] = field(default_factory=dict)
    #: Sentences on the updates that a rollback or a released hold has left pinned; empty without any.
    unheld_pins: str = ""
    #: The last twelve weeks, as one line.
    history: str = ""
    #: How many of the failed ``orders`` are patches that were rolled back, as the tries of a good night are.
    rolled_back: int = 0
    #: A line for each failure since a patch that has no known cause and is not urgent.
    weak_symptoms: list[str] = field(default_factory=list)
    #: The part of ``handled`` whose rollback discarded changes.
    data_loss: list[Attention] = field(default_factory=list)
    #: The first few tasks in progress, and the number of all. Scheduled update checks are not included.
    running: list[RunningTask] = field(default_factory=list)
    running_count: int = 0
