"""The fields for a window's time and blackouts, which the forms of windows and of schedules share."""

import re
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from datetime import time
from typing import Any, Literal

from starlette.datastructures import FormData

from nanny_ops.control.console import terms
from nanny_ops.control.console.form import parse
from nanny_ops.control.console.form_values import split
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.text import duration
from nanny_ops.protocol.window import NIGHT_SECONDS, Blackouts, WindowRequest

#: Stands in the field of the rule for a calendar that is stored, whose URL is not shown again.
STORED_CALENDAR = "its calendar"


@dataclass(frozen=True)
class Start:
    """The start of a rule that days and a time express."""

    start: time
    week: Literal["", "#1", "#2", "#3", "#4"] = ""


def usual() -> WindowRequest:
    """Return the window that an empty form shows."""
    return WindowRequest(name="", cron="sat 02:00", duration_seconds=NIGHT_SECONDS, time_zone="")


def shown(window: WindowRequest, sent: FormData) -> dict[str, Any]:
    """Return what the macros of ``window_parts.html`` show; there is always one empty row for a further blackout."""
    simple = terms.simple_rule(window.cron)
    other = STORED_CALENDAR if window.calendar else window.cron or window.rrule or window.at
    dates = [asdict(item) for item in window.blackouts.dates]
    return {
        "simple": simple or terms.SimpleRule([], "", "02:00"),
        "rule": "" if simple else other,
        "length": duration.write(window.duration_seconds) if window.duration_seconds else "",
        "time_zone": window.time_zone,
        "dates": with_empty_rows(dates, {"start": "", "end": "", "reason": ""}, sent, "dates"),
        "blackouts": window.blackouts,
    }


def has_new_time(sent: FormData, window: WindowRequest) -> bool:
    """Return whether a field of the time was changed in the form of a window without a rule, which ticks no day."""
    before = shown(window, FormData())
    unchanged = {"start": before["simple"].start, "duration_seconds": before["length"], "time_zone": window.time_zone}
    is_edited = any(text(sent, name, value) != value for name, value in unchanged.items())
    return is_edited or "days" in sent or bool(text(sent, "rule") or text(sent, "week"))


def read(sent: FormData, old: WindowRequest) -> dict[str, Any]:
    """Return the fields of a window that the form has. Raises ValidationFailed."""
    length = text(sent, "duration_seconds")
    return {
        **{"cron": "", "rrule": "", "at": "", "calendar": None} | _rule(sent, old),
        "duration_seconds": seconds(length, "h", "duration_seconds") if length else 0,
        "time_zone": text(sent, "time_zone") or old.time_zone,
        "blackouts": read_blackouts(sent, old.blackouts),
    }


def read_blackouts(sent: FormData, old: Blackouts) -> dict[str, Any]:
    """Return the blackouts of the form; a stored calendar stays unless it is ticked."""
    dropped, added = sent.getlist("drop_calendar"), text(sent, "calendars")
    kept = [asdict(source) for number, source in enumerate(old.calendars) if str(number) not in dropped]
    dates = [{name: row.get(name, "") for name in ("start", "end", "reason")} for _, row in rows(sent, "dates")]
    if any(not row["start"] and (row["end"] or row["reason"]) for row in dates):
        raise ValidationFailed("A blackout has no first day; give one, or empty all its fields to remove it.")
    return {
        "dates": [row for row in dates if row["start"]],
        "holidays": split(text(sent, "holidays")),
        "calendars": kept + ([{"url": added}] if added else []),
    }


def text(sent: FormData, name: str, default: str = "") -> str:
    """Return a field without the blanks around it."""
    value = sent.get(name, default)
    return value.strip() if isinstance(value, str) else default


def seconds(typed: str, unit: str, field: str) -> int:
    """Read a length of time; a number alone has the unit. Raises ValidationFailed."""
    if (found := duration.parse(typed, unit)) is None:
        raise ValidationFailed(f"{field}: '{typed[:32]}' is not a length of time; write 4h or 90m.", field=field)
    return round(found)


def rows(sent: FormData, name: str) -> Iterator[tuple[int, dict[str, str]]]:
    """Yield the number and the fields of each row, which are named ``NAME.NUMBER.FIELD`` or ``NAME.NUMBER``."""
    found: dict[int, dict[str, str]] = {}
    for key in sent:
        if match := re.fullmatch(rf"{name}\.([0-9]{{1,3}})(?:\.(\w+))?", key):
            found.setdefault(int(match[1]), {})[match[2] or ""] = text(sent, key)
    yield from sorted(found.items())


def with_empty_rows(stored: list[dict[str, Any]], empty: dict[str, Any], sent: FormData, name: str) -> list[Any]:
    """Return the stored rows, a row for each that was filled in since, and an empty one."""
    filled = max((number + 1 for number, row in rows(sent, name) if any(row.values())), default=0)
    return stored + [empty] * (max(0, filled - len(stored)) + 1)


def _rule(sent: FormData, old: WindowRequest) -> dict[str, Any]:
    rule = text(sent, "rule")
    if rule == STORED_CALENDAR and old.calendar:
        return {"calendar": asdict(old.calendar)}
    if "://" in rule:
        return {"calendar": {"url": rule, "summary": old.calendar.summary if old.calendar else ""}}
    if rule:
        return {"rrule" if "FREQ=" in rule.upper() else "at" if _is_instant(rule, old) else "cron": rule}
    days = [day for day in terms.DAYS if day in sent.getlist("days")]
    if not days:
        raise ValidationFailed("Select at least one day.", field="days")
    given = parse(Start, {"start": text(sent, "start"), "week": text(sent, "week")})
    if terms.simple_rule(old.cron) == (days, given.week, f"{given.start:%H:%M}"):
        return {"cron": old.cron}
    if not given.week:
        return {"cron": f"{','.join(days)} {given.start:%H:%M}"}
    return {"cron": f"{given.start.minute} {given.start.hour} * * {','.join(day + given.week for day in days)}"}


def _is_instant(rule: str, old: WindowRequest) -> bool:
    return rule == old.at or re.match(r"[0-9]{4}-[0-9]{2}-[0-9]{2}T", rule) is not None
