"""What an event of an iCalendar file means: whether it is selected or cancelled, and whether it can be expanded."""

import re
from datetime import date, datetime, time, timedelta
from typing import Any

from nanny_ops.control.windows.recurrence_rule import MAX_PER_HOUR, fires

#: The properties of an event that hold its times.
TIMES = ("DTSTART", "DTEND", "DURATION", "RRULE", "RDATE", "EXDATE", "RECURRENCE-ID")
#: Outlook leaves a cancelled meeting confirmed and changes its title, in the language of its organizer.
_CANCELLED_WORD = (
    "(?:(?:event|meeting|termin|événement|evento) )?"
    "(?:cancell?ed|abgesagte?r?|storniert|entfällt|annulée?|cancelad[oa]|annullat[oa]|geannuleerd|inställt|avbokad|"
    "avlyst|aflyst|annulleret|peruutettu|anulowan[oe]|odwołan[oe]|zrušeno|отменено|iptal edildi|キャンセル(?:済み)?|"
    "已取消|취소됨)(?: (?:event|meeting|termin))?"
)
#: The word as a label, before or after the title; "Catch up on cancelled patches" is not cancelled.
_CANCELLED_TITLE = re.compile(
    rf"^\W*{_CANCELLED_WORD}(?: ?[:\uff1a!*|\])]| [-\u2013\u2014]|$)"
    rf"|(?:[:\[(*]|[-\u2013\u2014|] ) ?{_CANCELLED_WORD}\W*$"
    rf"|[\[(]{_CANCELLED_WORD}[\])]",
    re.IGNORECASE,
)
#: A letter or digit of a script that puts spaces between its words; Thai, Chinese, Japanese and Korean are left out.
_LETTER = r"[^\W_\u0e00-\u0eff\u2e80-\ud7ff]"
#: What turns the words of a summary into their opposite, directly before and directly after them.
_NEGATION = re.compile(r"\b(?:no|not|don['\u2019]?t|never|kein\w*|nicht)[ -]$")
_FREEZE = re.compile(r"[ -]?(?:freeze|blackout|moratorium|stopp|verbot)\b")


def title(event: Any) -> str:
    """Return the summary in one line."""
    return " ".join(str(event.get("SUMMARY", "")).split())


def words_pattern(summary: str) -> re.Pattern[str]:
    """Return what finds a text as whole words of a title in lower case, also as "patches" or "patching".

    A ``*`` stands for the rest of a word.
    """
    text = " ".join(summary.casefold().split())
    before = f"(?<!{_LETTER})" if re.match(_LETTER, text) else ""
    after = f"(?:e?s|ed|ing)?(?!{_LETTER})" if re.match(_LETTER, text[-1:]) else ""
    return re.compile(before + r"\S*".join(map(re.escape, re.split(r"\*+", text.strip("*")))) + after)


def forbids(title: str, pattern: re.Pattern[str]) -> bool:
    """Return whether a title has the words of a summary only to rule them out, as "No patching" and "Patch freeze"."""
    text = title.casefold()
    found = [match for match in pattern.finditer(text) if match[0]]
    return bool(found) and all(
        _NEGATION.search(text[max(match.start() - 16, 0) : match.start()]) or _FREEZE.match(text, match.end())
        for match in found
    )


def is_cancelled(event: Any, *, by_title: bool) -> bool:
    """Return whether an event is cancelled by its status, or by a label in its title."""
    status = str(event.get("STATUS", "")).strip().upper()
    return status in {"CANCELLED", "CANCELED"} or (by_title and bool(_CANCELLED_TITLE.search(title(event))))


def start_and_end(event: Any, *, blackout: bool) -> tuple[date, date]:
    """Return the times of an occurrence; an all-day event without a length lasts for its day.

    Some feeds write such a day as an instant at midnight, which as a blackout would block nothing.
    """
    start: date = event["DTSTART"].dt
    end: date = event["DTEND"].dt
    flagged = str(event.get("X-MICROSOFT-CDO-ALLDAYEVENT", "")).upper() == "TRUE"
    all_day = not isinstance(start, datetime) or flagged or (blackout and start.time() == time())
    return start, start + timedelta(days=1) if all_day and end == start else end


def find_problem(event: Any) -> str:
    """Return why the library would guess or drop the times of an event, or take too long; else an empty text."""
    broken = [name for name, _ in event.errors if name in TIMES] or ([] if "DTSTART" in event else ["DTSTART"])
    if broken:
        return f"has no valid {broken[0]}; correct or delete it."
    for value in (event[name] for name in ("DTSTART", "DTEND") if name in event):
        if "TZID" in value.params and isinstance(value.dt, datetime) and value.dt.tzinfo is None:
            return (
                f"has the time zone {value.params['TZID'][:60]!r}, which the file does not define; "
                "export it with its VTIMEZONE, or write an IANA name such as Europe/Berlin."
            )
    return next(filter(None, (_rule_problem(rule, event["DTSTART"].dt) for rule in event.rrules)), "")


def _rule_problem(rule: Any, start: date) -> str:
    frequency = set(rule.get("FREQ", ()))
    per_hour = len(rule.get("BYMINUTE", [0])) * len(rule.get("BYSECOND", [0]))
    if frequency & {"SECONDLY", "MINUTELY"} or per_hour > MAX_PER_HOUR:
        return "repeats by the second or minute; let it repeat hourly at most."
    if any(interval < 1 for interval in rule.get("INTERVAL", ())):
        return "has an INTERVAL below 1; correct or delete it."
    # Only in short periods does the search for a day that never comes take long.
    if frequency & {"HOURLY", "DAILY", "WEEKLY"} and rule.keys() - {"FREQ", "INTERVAL", "COUNT", "UNTIL", "WKST"}:
        endless = re.sub(";(COUNT|UNTIL)=[^;]*", "", rule.to_ical().decode())
        wall = start.replace(tzinfo=None) if isinstance(start, datetime) else datetime.combine(start, time())
        if not fires(endless, wall):
            return "has an RRULE that is invalid or never fires; correct or delete it."
    return ""
