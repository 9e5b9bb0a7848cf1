"""URLs of calendars are stored encrypted, since their password, path or query is the key to the calendar."""

from dataclasses import replace
from urllib.parse import urlsplit

from nanny_ops.control.db.database import Tx
from nanny_ops.control.support import outbound, secret_box
from nanny_ops.control.windows.store import Calendar
from nanny_ops.errors import Conflict

PURPOSE = b"calendar url"


def seal(tx: Tx, window_id: str, calendar: Calendar) -> Calendar:
    """Return a calendar as it is stored: with its URL encrypted, and only the origin in clear."""
    if calendar.sealed or not calendar.url:
        return calendar
    sealed = secret_box.seal(tx, PURPOSE, window_id, calendar.url.encode()).hex()
    return replace(calendar, url=outbound.origin(calendar.url), sealed=sealed)


def unseal(tx: Tx, calendar: Calendar) -> str:
    """Return the whole URL of a stored calendar; empty for an uploaded one. Raises Conflict."""
    if not calendar.sealed:
        return calendar.url
    url = secret_box.unseal(tx, PURPOSE, calendar.window_id, bytes.fromhex(calendar.sealed))
    if url is None:
        raise Conflict("Its URL was encrypted with another secret_key; give the URL again.")
    return url.decode()


def may_be_guessed(tx: Tx, calendar: Calendar) -> bool:
    """Return whether a URL may hold a password that a person chose, which its digest would let one guess offline."""
    try:
        parts = urlsplit(unseal(tx, calendar))
    except Conflict:
        return True
    return "@" in parts.netloc or "=" in parts.query
