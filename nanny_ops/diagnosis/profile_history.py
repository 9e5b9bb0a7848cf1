"""What the profiles of a target have shown over time: each state of each item, and when it was seen.

A state that is no longer seen stays for :data:`KEPT`, so that checks after a breakage do not overwrite the good state.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from nanny_ops.diagnosis import comparison, profile
from nanny_ops.diagnosis.profile import Change, Item, Profile
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.text import clock

#: Longer than a month, so that a target which is only patched monthly has its last good state.
KEPT = timedelta(days=35)
MAX_ENTRIES = 1000


@dataclass(frozen=True, kw_only=True)
class Entry:
    """A state of an item; ``missed`` is the time of the first profile without it since it was last seen."""

    item: Item
    first: datetime
    last: datetime
    missed: datetime | None = None
    #: Profiles that had it, and how often it came back after one that had not.
    seen: int = 1
    returns: int = 0

    @property
    def steady(self) -> bool:
        """Return whether it is more than something that comes and goes."""
        return comparison.STATE.is_steady(self.seen, self.returns)


@dataclass(frozen=True)
class History:
    """The entries of one system, since the profile of the time ``first``."""

    system: str
    first: datetime
    entries: tuple[Entry, ...] = ()

    def pages(self) -> list[str]:
        """Return the URLs of the pages that profiles had."""
        return list(dict.fromkeys(entry.item.name for entry in self.entries if entry.item.kind == "page"))

    def all_along(self, item: Item) -> bool:
        """Return whether an item is as it was in the first profile, and was never seen better."""
        own = [entry for entry in self.entries if (entry.item.kind, entry.item.name) == (item.kind, item.name)]
        return len(own) == 1 and own[0].first == self.first and not own[0].returns and _continues(own[0].item, item)


def updated(history: History | None, taken: Profile, at: datetime) -> History:
    """Return a history with a further profile; that of another system is forgotten."""
    if history is None or history.system != taken.system:
        history = History(taken.system, at)
    entries, unseen = [], {(item.kind, item.name): item for item in taken.items}
    for entry in history.entries:
        key = entry.item.kind, entry.item.name
        if key in unseen and _continues(entry.item, unseen[key]):
            item, returns = unseen.pop(key), entry.returns + (entry.missed is not None)
            item = entry.item if item.state == "starting" else item
            entries.append(Entry(item=item, first=entry.first, last=at, seen=entry.seen + 1, returns=returns))
        elif at - entry.last <= KEPT:
            entries.append(replace(entry, missed=entry.missed or at) if taken.knows(entry.item) else entry)
    entries += [Entry(item=item, first=at, last=at) for item in unseen.values()]
    # What was seen once, such as the socket of a test, must not push out what ran for weeks.
    entries.sort(key=lambda entry: (entry.missed is None, min(entry.seen, 3), entry.last), reverse=True)
    return replace(history, entries=tuple(entries[:MAX_ENTRIES]))


def after_repair(history: History) -> History:
    """Return a history in which the return of what is missing now will not count as coming and going."""
    return replace(
        history, entries=tuple(replace(entry, missed=None) if entry.item.works else entry for entry in history.entries)
    )


def changes(history: History, now: Profile, at: datetime) -> list[tuple[Change, Entry | None]]:
    """Return how a profile differs from the last good state of each item, with that state's entry if it has one."""
    recent = [entry for entry in history.entries if at - entry.last <= KEPT]
    earlier = [entry.item for entry in recent]
    born = {(e.item.kind, e.item.name): e.first for e in sorted(history.entries, key=lambda e: e.first, reverse=True)}
    found: dict[Item, tuple[Change, Entry | None]] = {}
    for entry in _last_good(recent, now, born):
        new = [item for item in now.items if born.get((item.kind, item.name), at) > entry.last]
        if change := profile.change_of(entry.item, earlier, now, new):
            found[change.item] = change, entry
    told = {(item.kind, item.name) for item in found}
    for item in now.items:
        first = born.get((item.kind, item.name), at)
        is_new = recent and first > history.first and at - first <= KEPT and (item.kind, item.name) not in told
        if is_new and (change := profile.arrival(item)):
            found[item] = change, None
    return [(change, found[change.item][1]) for change in profile.grouped([change for change, _ in found.values()])]


def _last_good(entries: Iterable[Entry], now: Profile, born: Mapping[tuple[str, str], datetime]) -> Iterable[Entry]:
    """Return the best state of each item; of equal ones, the latest that is not the present one."""

    def order(entry: Entry) -> tuple[bool, bool, bool, bool, datetime]:
        item, present = entry.item, now.find(entry.item.kind, entry.item.name)
        serves = not item.on_loopback and not (item.kind == "page" and item.state[0] == "4")
        is_present = present is not None and _continues(item, present)
        # What has returned to its first state is as it should be.
        return item.works, serves, is_present and entry.first == born[item.kind, item.name], not is_present, entry.last

    return {(entry.item.kind, entry.item.name): entry for entry in sorted(entries, key=order)}.values()


def _continues(earlier: Item, item: Item) -> bool:
    if not (earlier.works and item.works):
        return earlier.state == item.state
    return not profile.has_lost(earlier, item) and not profile.drift(earlier, item)


def to_text(history: History) -> str:
    """Write a history as lines: one for the system, then each entry's times and counts before its row."""
    lines = [f"history {history.system} {clock.stamp(history.first)}"]
    for entry in history.entries:
        times = " ".join(clock.stamp_optional(time) or "-" for time in (entry.first, entry.last, entry.missed))
        lines.append(f"{times} {entry.seen} {entry.returns} {entry.item.row}")
    return "\n".join(lines) + "\n"


def from_text(text: str) -> History | None:
    """Read what :func:`to_text` wrote, without lines that are damaged; None if it is no history."""
    head, *lines = text.splitlines() or [""]
    try:
        word, system, first = head.split(" ")
        entries = tuple(filter(None, map(_entry, lines[:MAX_ENTRIES])))
        return History(system, clock.parse_stamp(first), entries) if word == "history" else None
    except (ValueError, ValidationFailed):
        return None


def _entry(line: str) -> Entry | None:
    try:
        first, last, missed, seen, returns, row = line.split(" ", 5)
        if (item := profile.parse_item(row)) is None:
            return None
        return Entry(
            item=item,
            first=clock.parse_stamp(first),
            last=clock.parse_stamp(last),
            missed=None if missed == "-" else clock.parse_stamp(missed),
            seen=int(seen),
            returns=int(returns),
        )
    except (ValueError, ValidationFailed):
        return None
