"""Windows: the times in which schedules and rollouts may work, and in which guests may be interrupted."""

from dataclasses import dataclass, field
from typing import Annotated, ClassVar

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.selection import Words

Name = Annotated[str, MinLen(1), MaxLen(64)]
Description = Annotated[str, MaxLen(1024)]
Time = Annotated[str, MaxLen(64)]
#: Maximum duration of an occurrence in seconds, and maximum size of a calendar.
MAX_DURATION, MAX_CALENDAR = 31 * 86_400, 2 * 1024 * 1024
#: The length of a window whose request gives none, and the time limit of a careful rollout without a window.
NIGHT_SECONDS = 4 * 3600


@dataclass(frozen=True, kw_only=True)
class CalendarSource:
    """An iCalendar file, by ``url`` or as ``content``.

    Responses have neither, only the ``digest`` and the origin of the URL, whose path is often a secret. A request with
    that ``digest`` keeps the stored calendar.
    """

    url: Annotated[str, MaxLen(2048)] = ""
    content: Annotated[str, MaxLen(MAX_CALENDAR)] = ""
    #: Only events with these words in their summary, in any case; ``*`` is the rest of a word. For a blackout, a part
    #: of a word is enough.
    summary: Annotated[str, MaxLen(255)] = ""
    #: SHA-256 of the URL or content as it was sent.
    digest: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class DateRange:
    """Whole days in the time zone of the window, as ``2027-12-24``; ``end`` is included and defaults to ``start``."""

    start: Time
    end: Time = ""
    reason: Annotated[str, MaxLen(255)] = ""


@dataclass(frozen=True, kw_only=True)
class Blackouts:
    """Times without changes; an occurrence that touches one is suppressed as a whole."""

    dates: Annotated[list[DateRange], MaxLen(200)] = field(default_factory=list)
    #: Public holidays, by the ISO 3166 code of a country or subdivision: ``US``, ``DE-BY``.
    holidays: Annotated[list[Name], MaxLen(10)] = field(default_factory=list)
    calendars: Annotated[list[CalendarSource], MaxLen(3)] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class WindowRequest:
    """A window; its start rule is exactly one of ``cron``, ``rrule``, ``at`` and ``calendar``."""

    name: Name
    description: Description = ""
    #: Five fields, a form such as ``@weekly``, or a schedule as in Proxmox VE: ``sat 02:00``.
    cron: Annotated[str, MaxLen(255)] = ""
    #: A recurrence rule of RFC 5545, optionally after a ``DTSTART``.
    rrule: Annotated[str, MaxLen(512)] = ""
    #: A single start in ISO 8601; without an offset it is in ``time_zone``.
    at: Time = ""
    calendar: CalendarSource | None = None
    #: Elapsed time, at most 31 days; with a calendar, 0 takes the length of each event.
    duration_seconds: int = 0
    time_zone: Time = "UTC"
    #: Each start is delayed by a fixed share of this, which depends on the name; the end stays.
    jitter_seconds: Annotated[int, Ge(0), Le(86_400)] = 0
    blackouts: Blackouts = field(default_factory=Blackouts)
    #: The guests that are interrupted only in this window, or in another one of theirs: by ID, and by any of the tags.
    guest_ids: Words = field(default_factory=list)
    tags: Words = field(default_factory=list)
    team_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class Occurrence:
    """One opening of a window, in UTC and in its time zone; the end is not included."""

    start: str
    end: str
    local_start: str
    local_end: str
    suppressed: bool = False
    #: Why it is suppressed.
    reason: str = ""
    #: How a change of the clock affects it.
    note: str = ""
    #: The title of the calendar's event that opens it.
    event: str = ""


@dataclass(frozen=True, kw_only=True)
class Window(WindowRequest):
    """A window with the occurrence that is open and the next that is not suppressed."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    #: The names of the guests that ``guest_ids`` and ``tags`` select at present.
    guests: list[str] = field(default_factory=list)
    current: Occurrence | None
    next: Occurrence | None
    #: Calendars that could not be read again, and occurrences that are probably not what was meant.
    warnings: list[str]
    created_by: str
    created_at: str
    updated_at: str


@dataclass(frozen=True, kw_only=True)
class WindowPreview:
    """The next occurrences of a window, beginning with one that is open."""

    time_zone: str
    occurrences: list[Occurrence]
    #: As in ``Window``.
    warnings: list[str] = field(default_factory=list)
