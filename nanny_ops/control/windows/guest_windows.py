"""The windows that belong to guests: when a guest, or several guests together, may be interrupted."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import NEVER
from nanny_ops.control.support import validators
from nanny_ops.control.windows import store as window_store
from nanny_ops.control.windows.occurrence import Occurrences, Span
from nanny_ops.protocol.text.plural import first_of

#: Occurrences that are followed to find where windows meet or end: more than a year of weekly ones.
MAX_STEPS = 60
#: Windows that a sentence names.
NAMED = 3


class Owner(Protocol):
    """A guest."""

    @property
    def id(self) -> str:
        """Return its ID."""

    @property
    def name(self) -> str:
        """Return its name."""

    @property
    def tags(self) -> str:
        """Return its tags as Proxmox VE writes them."""


@dataclass(frozen=True)
class Allowance:
    """The windows of one guest; it may be interrupted while any of them is open."""

    guest: str
    windows: Sequence[Occurrences]

    @property
    def names(self) -> list[str]:
        """Return the names of the windows."""
        return [one.window.name for one in self.windows]

    def opening(self, at: datetime) -> Span | None:
        """Return the open or next period, in which adjoining occurrences are joined; None if no window opens again."""
        first = self._first(at)
        if first is None:
            return None
        end = first.end
        for _ in range(MAX_STEPS):
            following = self._first(end)
            if following is None or following.start > end:
                break
            end = following.end
        return Span(first.start, end)

    def is_open(self, at: datetime) -> bool:
        """Return whether the guest may be interrupted at a time."""
        return any(one.current(at) for one in self.windows)

    def local(self, at: datetime) -> str:
        """Write a time in the time zone of the first window."""
        return f"{at.astimezone(self.windows[0].zone):%a %Y-%m-%d %H:%M %Z}"

    def describe(self, after: datetime) -> str:
        """Return a sentence with the windows, and with their first opening after a time."""
        starts = [span.start for one in self.windows if (span := next(one.allowed_after(after), None))]
        noun = "window" if len(self.windows) == 1 else "windows"
        when = f"The next opening is on {self.local(min(starts))}." if starts else "No further opening is planned."
        return f"{self.guest} may be interrupted only in its maintenance {noun} {first_of(self.names, NAMED)}. {when}"

    def _first(self, at: datetime) -> Span | None:
        spans = (span for one in self.windows if (span := next(one.upcoming(at), None)))
        return min(spans, key=lambda span: span.start, default=None)


class GuestWindows:
    """The windows of a team that have guests."""

    def __init__(self, windows: Sequence[Occurrences]) -> None:
        """Index the windows by guest and by tag."""
        self._by_key: dict[tuple[str, str], list[Occurrences]] = {}
        for one in windows:
            keys = [*(("id", key) for key in one.window.guest_ids), *(("tag", tag.lower()) for tag in one.window.tags)]
            for key in keys:
                self._by_key.setdefault(key, []).append(one)

    def __bool__(self) -> bool:
        """Return whether any window has guests."""
        return bool(self._by_key)

    @classmethod
    def of_team(cls, tx: Tx, team_id: str) -> "GuestWindows":
        """Read the windows."""

        def read() -> GuestWindows:
            stored = window_store.with_guests(tx, team_id)
            return cls([Occurrences(one.definition, window_store.calendars(tx, one)) for one in stored])

        return tx.found(("guest windows", team_id), read)

    def of(self, guest: Owner | None) -> Allowance | None:
        """Return the windows of a guest; None for a host, and for a guest that may be interrupted at any time."""
        if guest is None or not self._by_key:
            return None
        keys = [("id", guest.id), *(("tag", tag) for tag in validators.tags(guest.tags))]
        found = {one.window.name: one for key in keys for one in self._by_key.get(key, ())}
        return Allowance(guest.name, [found[name] for name in sorted(found)]) if found else None

    def among(self, guests: Iterable[Owner | None]) -> list[Allowance]:
        """Return the windows of those guests that have any."""
        return [found for guest in guests if (found := self.of(guest))]


def common(allowances: Sequence[Allowance], at: datetime, before: datetime = NEVER) -> Span | None:
    """Return the first period from a time on in which all guests may be interrupted.

    None is returned if it does not begin by ``before``. Without any guest, the period has no end.
    """
    for _ in range(MAX_STEPS):
        spans = [one.opening(at) for one in allowances]
        if None in spans:
            return None
        start = max([at, *(span.start for span in spans if span)])
        end = min((span.end for span in spans if span), default=NEVER)
        if start > before:
            return None
        if start < end:
            return Span(start, end)
        at = start
    return None


def why_closed(allowances: Sequence[Allowance], at: datetime) -> str:
    """Return a sentence on the first guest that may not be interrupted at a time; empty if all may."""
    return next((one.describe(at) for one in allowances if not one.is_open(at)), "")
