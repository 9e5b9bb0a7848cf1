"""Whether a snapshot or backup exists, by the last reading of its guest: yes, no, or unknown."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import EXISTING_STATES, Snapshot
from nanny_ops.control.fleet.usage import guest_key
from nanny_ops.protocol.pve.guest import Snapshot as ListedSnapshot
from nanny_ops.protocol.snapshot import PREFIX, maker_of
from nanny_ops.protocol.text.clock import age_seconds
from nanny_ops.protocol.text.local_times import moment

#: Age from which a list says nothing about the present; lists are read once an hour.
STALE = timedelta(hours=3)
#: The time by which a list must be newer than a snapshot to prove its absence: a reading takes up to 90 s.
LAG = timedelta(minutes=2)
#: Section of a report with the list, by kind.
SECTIONS = {"snapshot": "guest.snapshots", "backup": "guest.backup"}


@dataclass(frozen=True)
class Presence:
    """The result; ``exists`` is None if unknown."""

    exists: bool | None
    checked_at: datetime | None = None
    age_seconds: int | None = None
    reason: str = ""


@dataclass(frozen=True)
class LastReadings:
    """Time and state of the last readings of guests in some scopes."""

    lines: Mapping[str, Mapping[tuple[str, str, str], Any]]
    now: datetime

    @classmethod
    def of(cls, tx: Tx, scopes: Collection[str], now: datetime) -> "LastReadings":
        """Load the readings of these scopes."""
        return cls({kind: snapshot_store.section_facts(tx, scopes, section) for kind, section in SECTIONS.items()}, now)

    def get_presence(self, row: Snapshot, guest: Any) -> Presence:
        """Return whether a snapshot or backup exists; ``guest`` is its guest's row, None if never reported."""
        if row.state not in EXISTING_STATES:
            return Presence(False, row.state_at, self._age(row.state_at))
        if guest is None:
            return Presence(None, reason=f"No agent has reported guest {row.vmid} yet.")
        if guest.gone_at is not None and row.method != "backup":
            return Presence(
                False, guest.gone_at, self._age(guest.gone_at), "Its guest was destroyed, and the snapshot with it."
            )
        line = self._line(row, guest)
        if (reported := self._from_creating_order(row, guest, line)) is not None:
            return reported
        if row.method == "stream":
            return Presence(None, reason=_UNLISTED)
        if line is None or line.at is None:
            return Presence(None, reason="" if line is None else line.reason)
        age = self._age(line.at)
        if guest.unknown_since is not None:
            since = moment(guest.unknown_since)
            return Presence(None, line.at, age, f"No agent has reported its guest since {since}.")
        if line.state != "ok" or self.now - line.at > STALE:
            reason = line.reason or f"Its guest was last checked {age // 3600} hours ago."
            return Presence(None, line.at, age, reason)
        exists = _listed(row, guest, line.at) if row.method == "snapshot" else _newest(row, guest.body, line.at)
        return Presence(exists, line.at, age, _HIDDEN if exists is None and row.method == "backup" else "")

    def _from_creating_order(self, row: Snapshot, guest: Any, line: Any) -> Presence | None:
        """Return the result from the order that made it, if there was no reading since."""
        created_at = row.made_at or row.created_at
        later = line is not None and line.at is not None and line.at - created_at > LAG
        fresh = self.now - created_at <= STALE
        if row.state not in ("kept", "rolled_back") or later or not fresh or guest.unknown_since is not None:
            return None
        return Presence(True, created_at, self._age(created_at))

    def _line(self, row: Snapshot, guest: Any) -> Any:
        """Return the fact about a guest's lists; facts about backups have the name of their node."""
        lines = self.lines.get(row.method, {})
        names = (guest_key(guest.kind, guest.vmid), guest.node, "")
        return next((lines[key] for name in names if (key := (row.scope, guest.reported_by, name)) in lines), None)

    def _age(self, at: datetime) -> int:
        return age_seconds(at, self.now)


_HIDDEN = "Only the newest backup of a guest that nanny-ops did not make is reported."
_UNLISTED = "It is stored in files on the node, which Proxmox VE does not list."


def listed_in(body: Mapping[str, Any]) -> list[ListedSnapshot]:
    """Return the snapshots in the stored report of a guest."""
    return msgspec.convert(body.get("snapshots") or [], list[ListedSnapshot], strict=False)


def has_own_name(listed: ListedSnapshot, guest_name: str) -> bool:
    """Return whether a listed snapshot has a name of nanny-ops; a VM's name may have that prefix too."""
    return listed.name.startswith(PREFIX) and listed.name != guest_name


def find_listed(row: Snapshot, listed: Sequence[ListedSnapshot], guest_name: str) -> ListedSnapshot | None:
    """Return the entry for a stored snapshot in the list of its guest.

    Agents before 0.6.0 list each snapshot of a VM under the name that the VM had then. Such an entry is recognised by
    the order in its description, or by its time if somebody has changed the description.
    """
    if row.name == guest_name:  # stored from such an entry
        return None
    for entry in listed:
        if entry.name == row.name:
            return entry
    if not row.target.startswith("qemu:"):
        return None
    for entry in listed:
        is_same_time = row.made_at is not None and entry.at == row.made_at.timestamp()
        if not has_own_name(entry, guest_name) and (is_same_time or maker_of(entry.description) == row.operation_id):
            return entry
    return None


def _listed(row: Snapshot, guest: Any, at: datetime) -> bool | None:
    if guest.body.get("snapshots") is None:
        return None
    if find_listed(row, listed_in(guest.body), guest.name) is not None:
        return True
    created_at = row.made_at or row.created_at
    return False if at - created_at > LAG else None  # a list from before its creation proves nothing


def _newest(row: Snapshot, body: Mapping[str, Any], at: datetime) -> bool | None:
    backup = body.get("backup") or {}
    if backup.get("last_volume") == row.name:
        return True
    created_at = row.made_at or row.created_at
    return True if at - created_at <= LAG else None
