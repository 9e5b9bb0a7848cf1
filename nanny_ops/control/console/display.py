"""How templates write values."""

from datetime import datetime

from nanny_ops.control.support.shown_text import short as short
from nanny_ops.control.support.shown_text import words as words
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.text.clock import from_seconds, parse_stamp
from nanny_ops.protocol.text.duration import describe
from nanny_ops.protocol.text.plural import counted

_WORDS = {
    "ok": "ok success nothing_to_do completed done succeeded online quorate healthy active available up_to_date "
    "supported approved ready current",
    "busy": "pending delivered running in_progress open checking ordered queued waiting",
    "warn": "warning blocked expired stale paused awaiting_approval ending forbidden limited needs_attention",
    "bad": "degraded failed offline no_quorum halted unreachable not_ready",
    "unknown": "unknown",
    "plain": "cancelled",
}
TONES = {outcome.value: "bad" for outcome in Outcome} | {
    word: name for name, words in _WORDS.items() for word in words.split()
}


def tone(word: str | None) -> str:
    """Return the tone of a status or outcome; an unfamiliar one never looks like success."""
    return TONES.get((word or "unknown").replace(" ", "_"), "plain")


def number(value: object) -> str:
    """Write a count with separators; None is unknown."""
    return f"{value:,}" if isinstance(value, int) else "?" if value is None else str(value)


def plural(count: int, noun: str) -> str:
    """Write ``1 guest`` or ``2 guests``."""
    return counted(count, noun)


def duration(seconds: float, *, exact: bool = False) -> str:
    """Write a time span in its largest unit; ``exact`` adds the rest."""
    return describe(seconds, 4 if exact else 1)


def instant(value: datetime | str | int | None) -> datetime | None:
    """Read a time, an ISO 8601 text or seconds since 1970; None if it is missing or invalid, as a machine's may be."""
    if not value or isinstance(value, datetime):
        return value or None
    try:
        found = parse_stamp(value) if isinstance(value, str) else from_seconds(value)
    except ValidationFailed:
        return None
    return found if 1 < found.year < 9999 else None  # these could overflow in another zone


def ago(at: datetime, now: datetime) -> str:
    """Write how long ago a time was, or how far ahead it is."""
    seconds = (now - at).total_seconds()
    if abs(seconds) < 60:
        return "just now" if seconds > -5 else "in under 1 min"
    return f"{duration(seconds)} ago" if seconds > 0 else f"in {duration(-seconds)}"
