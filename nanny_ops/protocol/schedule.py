"""Schedules: a rollout or node maintenance in each occurrence of a window."""

from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from annotated_types import Ge, Le, MaxLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.maintenance import MaintenanceOptions
from nanny_ops.protocol.rollout import RolloutTerms
from nanny_ops.protocol.window import MAX_DURATION, Description, Name, Occurrence, Time

#: ``blocked``: earlier work is halted or paused. ``failed``: nothing could be started. ``missed``: no control plane
#: ran during the occurrence. ``offline``: the same, but agents opened it.
RunState = Literal["open", "closed", "skipped", "missed", "offline", "blocked", "failed"]
#: In the ``reset`` of a change: each default safeguard that is switched off.
SAFEGUARDS = "safeguards"


@dataclass(frozen=True, kw_only=True)
class ScheduleRequest(RolloutTerms):
    """A schedule; ``window`` is an ID or a name."""

    name: Name
    description: Description = ""
    window: Name
    #: Drain, patch and refill the selected nodes one after the other, instead of a rollout.
    maintenance: MaintenanceOptions | None = None
    #: Let agents whose local policy allows it open the window while they cannot reach the control plane.
    offline: bool = False
    team_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class SchedulePause:
    """A pause; ``until`` is in the time zone of the window unless it has an offset, and empty for no end."""

    until: Time = ""


@dataclass(frozen=True, kw_only=True)
class ScheduleRunRequest:
    """Open a window of this length now; ``force`` also does so in a blackout."""

    duration_seconds: Annotated[int, Ge(1), Le(MAX_DURATION)] = 4 * 3600
    force: bool = False


@dataclass(frozen=True, kw_only=True)
class ScheduleRun:
    """The outcome of an occurrence; ``result`` is the present state or the outcome of the work that it started."""

    id: str
    schedule_id: str
    trigger: Literal["window", "manual"]
    start: str
    end: str
    state: RunState
    reason: str
    rollout_id: str
    maintenance_id: str
    result: str
    #: What else the verdicts of its targets say, such as ``1 waiting for a reboot``.
    remarks: list[str] = field(default_factory=list)
    #: Of a ``partial`` run: all that has not gone well, such as ``2 rolled back``.
    troubles: list[str] = field(default_factory=list)

    @property
    def in_words(self) -> str:
        """Return the result for people, to whom ``partial`` says too little."""
        return ", ".join(self.troubles) or self.summary

    @property
    def summary(self) -> str:
        """Return the result with the remarks."""
        return ", ".join(filter(None, [self.result, *self.remarks]))


@dataclass(frozen=True, kw_only=True)
class ScheduleChanges:
    """What a new definition of a schedule alters; targets are given by their names."""

    #: All of it in plain words; empty if it alters nothing.
    lines: list[str]
    added: list[str]
    removed: list[str]
    #: The targets that the old definition excluded and the new one selects.
    no_longer_excluded: list[str]


@dataclass(frozen=True, kw_only=True)
class Schedule(ScheduleRequest):
    """A schedule; it is ``finished`` when its window will not open again. ``window`` is the window's name."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    window_id: str
    time_zone: str
    state: Literal["active", "paused", "finished"]
    paused_until: str | None
    #: The start of the occurrence that will be skipped.
    skip_at: str | None
    next: Occurrence | None
    last_run: ScheduleRun | None
    missed: int
    created_by: str
    created_at: str
    updated_at: str
    #: Whether it installs updates on guests, and asks for neither a snapshot nor a backup.
    unprotected: bool = False
    #: What will not work in its next runs; null in lists, and in the answer to a pause, a skip or a run.
    warnings: list[str] | None = None
    #: Its next run in plain words; only in the answer to its creation or change, or to a request with preview.
    preview: list[str] | None = None
    #: The lines of ``preview`` that are specific to it, without the usual snapshot, health check and rollback.
    brief: list[str] | None = None
    #: The lines of ``preview`` that need attention, such as guests without protection.
    alarms: list[str] | None = None
    #: When it starts, in words such as ``every Saturday at 02:00``.
    rhythm: str = ""
    #: The start rule and the length of a window that was added with the schedule; empty and 0 for any other.
    time: str = ""
    duration_seconds: int = 0
    #: Whether its window is open and has no run yet, as in the check of a schedule that would begin at once.
    starts_now: bool = False
    #: Only in the answer to a request that replaces its definition, also a dry one.
    changes: ScheduleChanges | None = None
    #: The names of the guests that it selects or excludes one by one, by VMID or id; one that no guest has is missing.
    guest_names: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class CalendarEntry:
    """A past run or a coming occurrence of a schedule; local times are in the time zone of the calendar."""

    schedule_id: str
    name: str
    start: str
    end: str
    local_start: str
    local_end: str
    state: RunState | Literal["planned", "paused", "suppressed"]
    reason: str


@dataclass(frozen=True, kw_only=True)
class ScheduleCalendar:
    """The entries that start in a month, in order; ``truncated`` if there are more."""

    month: str
    time_zone: str
    entries: list[CalendarEntry]
    truncated: bool
