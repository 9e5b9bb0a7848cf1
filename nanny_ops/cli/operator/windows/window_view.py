"""Windows and their occurrences, formatted for the terminal."""

from collections.abc import Callable, Sequence
from dataclasses import asdict
from datetime import datetime
from typing import Any

from nanny_ops.cli.operator.support.list_follower import Rows, follow
from nanny_ops.cli.terminal.table import Note, show, show_one, warn
from nanny_ops.cli.terminal.value_format import format_duration
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.window import CalendarSource, Occurrence, Window, WindowPreview

#: Guests that a list names for each window.
NAMED = 3


def show_list(
    fetch: Callable[[], Sequence[Any]],
    row_of: Callable[[Any], dict[str, Any]],
    every: float,
    *,
    as_json: bool,
    note: str = "",
) -> None:
    """Print records as a table with the keys of their rows as headings; again ``every`` seconds, unless that is 0.

    ``note`` is the last heading if its texts may stand below their rows.
    """

    def rows() -> Rows:
        return [asdict(item) if as_json else row_of(item) for item in fetch()]

    def draw(found: Rows) -> None:
        headings = found[0] if found else ["name"]
        show(found, {key: Note(key) if key == note else key for key in headings}, as_json=as_json)

    if every:
        follow(rows, draw, every)
    else:
        draw(rows())


def to_row(window: Window) -> dict[str, Any]:
    """Return a window as lists show it."""
    return {
        "window": window.name,
        "starts": _calendar(window.calendar) if window.calendar else window.cron or window.rrule or window.at,
        "duration": format_duration(window.duration_seconds) if window.duration_seconds else "of each event",
        "zone": window.time_zone,
        "open": period(window.current),
        "next": period(window.next) or "never",
        "guests": first_of(window.guests, NAMED),
    }


def show_window(window: Window, *, as_json: bool) -> None:
    """Print a window, and its warnings on stderr."""
    blackouts = window.blackouts
    more = {
        "guests": window.guests,
        "tags": window.tags,
        "jitter": format_duration(window.jitter_seconds) if window.jitter_seconds else "",
        "blackouts": [
            *(f"{dates.start}{dates.end and '..'}{dates.end} {dates.reason}".strip() for dates in blackouts.dates),
            *(f"holidays in {code}" for code in blackouts.holidays),
            *map(_calendar, blackouts.calendars),
        ],
        "description": window.description,
    }
    show_one(asdict(window) if as_json else to_row(window) | more, as_json=as_json)
    warn(*window.warnings)


def show_preview(preview: WindowPreview, *, as_json: bool) -> None:
    """Print occurrences in local time and UTC, and the warnings on stderr."""
    if as_json:
        show_one(asdict(preview), as_json=True)
        warn(*preview.warnings)
        return
    rows = [
        {
            "local": period(item),
            "utc": between(item.start, item.end),
            "event": item.event,
            "note": f"Suppressed. {item.reason}" if item.suppressed else item.note,
        }
        for item in preview.occurrences
    ]
    event = {"event": "event"} if any(item.event for item in preview.occurrences) else {}
    show(rows, {preview.time_zone: "local", "UTC": "utc", **event, "note": "note"}, as_json=False)
    warn(*preview.warnings)


def period(occurrence: Occurrence | None) -> str:
    """Write an occurrence in local time; None is nothing."""
    return between(occurrence.local_start, occurrence.local_end) if occurrence else ""


def between(start: str, end: str) -> str:
    """Write two times as ``Sat 2027-01-02 22:00-05:00+1d``."""
    first, last = datetime.fromisoformat(start), datetime.fromisoformat(end)
    days = (last.date() - first.date()).days
    return f"{first:%a %Y-%m-%d %H:%M}-{last:%H:%M}" + (f"{days:+}d" if days else "")


def _calendar(source: CalendarSource) -> str:
    where = f"calendar at {source.url}" if source.url else "uploaded calendar"
    return f"'{source.summary}' in {where}" if source.summary else where
