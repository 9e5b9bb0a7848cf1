"""Snapshots and backups that nanny-ops created, and other snapshots with its prefix."""

import hashlib
import re
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from nanny_ops.protocol.kept_state import PREVENTS, KeptState
from nanny_ops.protocol.text.local_times import moment

#: Prefix of the names of snapshots that nanny-ops creates.
PREFIX = "nanny-"
#: What follows it in the name of the snapshot from which a rehearsal makes its clone.
REHEARSAL = "rehearsal-"
#: What ends the name of a snapshot that leaves out bind mounts. A name, unlike a description, cannot be edited.
BIND = "-bind"
_MAKER = re.compile(r"Made before operation ([A-Za-z0-9][A-Za-z0-9._-]{0,127});")

#: ``kept_state``: the state of a guest from before a rollback or a downgrade, however it is stored.
SnapshotKind = Literal["snapshot", "backup", "kept_state"]
#: ``made``: its order has not ended, or it is unknown whether it was created; ``kept``: its order kept it;
#: ``rolled_back``: its guest was rolled back to it; ``removed``: removed by an order; ``gone``: removed by others;
#: ``foreign``: it has the prefix, but no known order created it.
SnapshotState = Literal["made", "kept", "rolled_back", "removed", "gone", "foreign"]


def description(operation_id: str, change: str = "patch", expires_at: datetime | None = None) -> str:
    """Return the description of a snapshot in Proxmox VE, taken before a ``change`` such as a patch.

    All releases recognize their snapshots by the words up to the semicolon. The control plane can move the expiry
    later on, so the description also names the command that shows the current one.
    """
    planned = f"by {moment(expires_at)} if the {change} succeeds" if expires_at else "not decided yet"
    return (
        f"Made before operation {operation_id}; nanny-ops took this snapshot so that the {change} can be rolled back.\n"
        f"Expires: {planned}; 'nanny-ops snapshot list' shows the expiry that applies.\n"
        f"Until its removal, the snapshot {PREVENTS}.\n"
        f"Result: nanny-ops patch show {operation_id}"
    )


def skips_mounts(name: str) -> bool:
    """Return whether a snapshot leaves out bind mounts, so that Proxmox VE's own rollback and removal fail."""
    return name.startswith(PREFIX) and name.endswith(BIND)


def removal_command(program: str, vmid: int | str, name: str) -> str:
    """Return the command with which an admin removes a snapshot; ``program`` is ``pct`` or ``qm``."""
    return f"{program} delsnapshot {vmid} {name}" + (" --force" if skips_mounts(name) else "")


def rollback_command(program: str, vmid: int, name: str) -> str:
    """Return the command with which an admin rolls back to a snapshot."""
    return f"nanny-ops snapshot rollback {name}" if skips_mounts(name) else f"{program} rollback {vmid} {name}"


def maker_of(text: str) -> str:
    """Return the ID of the operation that a description names, else an empty text."""
    match = _MAKER.match(text.strip())
    return match[1] if match else ""


def backup_name(volume: str) -> str:
    """Return what orders and local records call one of our backups; the ID of its volume is too long for a name."""
    return f"{PREFIX}backup-{hashlib.sha256(volume.encode()).hexdigest()[:12]}"


def backup_note(operation_id: str) -> str:
    """Return the note that marks a backup as ours; :func:`maker_of` reads it."""
    return f"Made before operation {operation_id}; nanny-ops removes it by age."


@dataclass(frozen=True, kw_only=True)
class SnapshotRow:
    """A snapshot, a backup or a kept state.

    ``there`` says whether it exists, null if unknown; ``checked_at`` is when Proxmox VE was last queried, ``why`` the
    reason for its state.
    """

    id: str
    kind: SnapshotKind
    name: str
    storage: str
    state: SnapshotState
    there: bool | None
    why: str
    checked_at: str | None
    age_seconds: int | None
    guest_id: str | None
    guest: str
    vmid: int
    target: str
    node: str
    cluster: str | None
    cluster_name: str | None
    agent_id: str
    operation_id: str | None
    #: Whether that operation is still open, so that it may still roll back to it.
    in_use: bool
    upid: str
    made_at: str | None
    state_at: str
    removed_by: str | None
    #: When it is removed automatically, unless it ``outlives_expiry``; null if no date is set.
    expires_at: str | None
    #: Whether it stays beyond that time, because it is still needed or automatic removals are off.
    outlives_expiry: bool = False
    #: Why it is still needed, or why its removal waits.
    stays_because: str = ""
    #: Of a kept state that its task has reported: how its files are recovered.
    recovery: KeptState | None = None
