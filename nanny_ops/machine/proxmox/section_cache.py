"""A cache of data that is read at longer intervals, with its quality and due time."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

import msgspec

from nanny_ops.errors import ProxmoxError, ProxmoxGone
from nanny_ops.machine.proxmox.data_quality import DataQuality, Quality, of_error
from nanny_ops.machine.proxmox.permissions import Permissions
from nanny_ops.machine.proxmox.row import PARSE_ERRORS, describe_unexpected
from nanny_ops.machine.proxmox.sections import ABSENT, HOUR, Get, Section, Subject

#: Seconds until a failed request is repeated, and one for data that does not exist.
RETRY_INTERVAL, ABSENT_INTERVAL = 300.0, 6 * HOUR

#: Status for functions that this release of Proxmox VE does not have.
_NOT_IMPLEMENTED = 501

Turn = tuple[Section, Subject]
UNREAD = Quality("failed", reason="Not read yet; it follows in one of the next cycles.")

#: Names of section and subject.
Key = tuple[str, str]


@dataclass(frozen=True, slots=True)
class CacheEntry:
    """The last response as JSON, to save memory; ``tried`` is a monotonic time."""

    value: bytes
    line: Quality
    tried: float
    #: Seconds until the next reading, if they are not those of its section and state.
    pause: float = 0.0
    #: Number of failed readings in a row.
    failures: int = 0
    #: Whether the value is known to be outdated, so that even an urgent reading must replace it.
    is_outdated: bool = False


class SectionCache:
    """The cached sections of a reader."""

    def __init__(self) -> None:
        """Start with an empty cache."""
        self._entries: dict[Key, CacheEntry] = {}

    def due(self, wanted: Iterable[Turn], now: float) -> list[Turn]:
        """Return the sections that are due, longest overdue first."""
        candidates = [(self._overdue(section, subject, now), section, subject) for section, subject in wanted]
        due = [item for item in candidates if item[0] >= 0]
        return [(section, subject) for _, section, subject in sorted(due, key=lambda item: -item[0])]

    def calls(
        self,
        due: Iterable[Turn],
        get: Callable[[str], Get],
        permissions: Permissions,
        release: str,
        now: float,
    ) -> dict[Turn, Callable[[], Any]]:
        """Return the calls for due sections; if the token lacks a privilege, that is recorded instead."""
        calls: dict[Turn, Callable[[], Any]] = {}
        for section, subject in due:
            missing, place = section.missing_privilege(subject, permissions, release)
            if missing:
                reason = f"The API token lacks {missing} on {place}."
                self._set(
                    section, subject, CacheEntry(b"", Quality("forbidden", privilege=missing, reason=reason), now)
                )
            else:
                calls[section, subject] = partial(read_section, section, get(subject.node), subject)
        return calls

    def store(self, answers: Mapping[Turn, Any], tick: float, wall: float) -> None:
        """Store responses; after an error the last good one is kept as ``stale``."""
        for (section, subject), answer in answers.items():
            if isinstance(answer, ProxmoxGone):
                self._entries.pop((section.name, subject.name), None)
            elif isinstance(answer, ProxmoxError):
                self._fail(section, subject, answer, tick, wall)
            else:
                self._set(section, subject, CacheEntry(msgspec.json.encode(answer), Quality("ok", wall), tick))

    def get_fields(
        self, quality: DataQuality, section: Section, subject: Subject, *, silent: str = ""
    ) -> dict[str, Any]:
        """Return the known fields and record their quality; ``silent`` is the reason if no request is possible now."""
        key = section.name, subject.name
        entry = self._entries.get(key)
        line = UNREAD if entry is None else entry.line
        quality.note(*key, line.not_queried(silent) if silent else line)
        fields: dict[str, Any] = msgspec.json.decode(entry.value) if entry is not None and entry.value else {}
        return fields

    def line(self, section: Section, subject: Subject) -> Quality:
        """Return the quality of a section."""
        entry = self._entries.get((section.name, subject.name))
        return UNREAD if entry is None else entry.line

    def has(self, section: Section, subject: Subject) -> bool:
        """Return whether there is any data."""
        entry = self._entries.get((section.name, subject.name))
        return entry is not None and bool(entry.value)

    def was_tried(self, section: Section, subject: Subject) -> bool:
        """Return whether a reading has ended, with data or with an error."""
        return (section.name, subject.name) in self._entries

    def can_wait(self, section: Section, subject: Subject) -> bool:
        """Return whether an urgent reading may leave a section out: it is not read in each cycle, and was read before.

        One that was forbidden cannot wait, since the reading may have been asked for because of a new privilege.
        """
        entry = self._entries.get((section.name, subject.name))
        return bool(section.every) and entry is not None and entry.line.state != "forbidden" and not entry.is_outdated

    def forget(self, section: Section, subject: str) -> None:
        """Read a section again in the next cycle; the old data is used until then."""
        key = (section.name, subject)
        if key in self._entries:
            self._entries[key] = replace(self._entries[key], tried=float("-inf"))

    def mark_outdated(self, section: Section, subject: str) -> None:
        """Read a section again in the next cycle, even if that cycle is urgent."""
        key = (section.name, subject)
        if key in self._entries:
            self._entries[key] = replace(self._entries[key], tried=float("-inf"), is_outdated=True)

    def slow_down(self, section: Section, subject: Subject, seconds: float) -> None:
        """Read a stored section again only after ``seconds``; after failures, the pause doubles up to that."""
        entry = self._entries[section.name, subject.name]
        pause = min(RETRY_INTERVAL * 2 ** min(entry.failures - 1, 10), seconds) if entry.failures else seconds
        self._set(section, subject, replace(entry, pause=pause))

    def retry_forbidden(self) -> None:
        """Read all sections again in the next cycle for which a privilege was missing."""
        for key, entry in self._entries.items():
            if entry.line.state == "forbidden":
                self._entries[key] = replace(entry, tried=float("-inf"))

    def keep_only(self, names: set[str]) -> None:
        """Remove subjects that do not exist any more."""
        self._entries = {key: entry for key, entry in self._entries.items() if key[1] in names}

    def _overdue(self, section: Section, subject: Subject, now: float) -> float:
        """Return for how many seconds a section has been due, negative if it is not due yet."""
        entry = self._entries.get((section.name, subject.name))
        if entry is None:
            return float("inf")
        state = entry.line.state
        pause = {"absent": ABSENT_INTERVAL, "forbidden": HOUR, "ok": section.every}.get(
            state, min(RETRY_INTERVAL, section.every)
        )
        return now - entry.tried - (entry.pause or pause)

    def _fail(self, section: Section, subject: Subject, error: ProxmoxError, tick: float, wall: float) -> None:
        if error.details.get("status") == _NOT_IMPLEMENTED or ABSENT.search(str(error.details.get("reason", ""))):
            self._set(section, subject, CacheEntry(b"", Quality("absent", wall, reason=error.message[:1000]), tick))
            return
        last = self._entries.get((section.name, subject.name))
        value, at = (last.value, last.line.at) if last is not None else (b"", 0.0)
        line = of_error(error, at if value else 0.0)
        kept, failures = b"" if line.state == "forbidden" else value, 1 if last is None else last.failures + 1
        self._set(section, subject, CacheEntry(kept, line, tick, failures=failures))

    def _set(self, section: Section, subject: Subject, entry: CacheEntry) -> None:
        self._entries[section.name, subject.name] = entry


def read_section(section: Section, get: Get, subject: Subject) -> dict[str, Any] | None:
    """Read a section; an unexpected response only makes this section fail."""
    try:
        return section.read(get, subject)
    except PARSE_ERRORS as error:
        raise ProxmoxError(describe_unexpected(subject.name or "the cluster", error)) from error
