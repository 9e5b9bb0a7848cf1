"""Further data of guests: snapshots, backups, replication, guest agent and addresses."""

import re
from dataclasses import dataclass, field
from typing import Annotated

from annotated_types import MaxLen

from nanny_ops.protocol.pve.measure import Amount, Count, Moment, Name, Text, Word
from nanny_ops.protocol.pve.pending_changes import PendingChanges

_AGENT_ON = re.compile(r"(?:enabled=)?1\b|.*\benabled=1\b")


@dataclass(frozen=True, kw_only=True)
class Snapshot:
    """A snapshot of a guest; ``vmstate`` is true if it includes the memory."""

    name: Name
    at: Moment = 0
    parent: Word = ""
    description: Text = ""
    vmstate: bool = False
    #: Whether its creation or removal has not ended, or has failed.
    incomplete: bool = False


@dataclass(frozen=True, kw_only=True)
class Replication:
    """A replication job of a guest; ``error`` is empty if the last run succeeded."""

    id: Name
    target: Word = ""
    schedule: Word = ""
    disabled: bool = False
    last_sync: Moment = 0
    next_sync: Moment = 0
    fail_count: Count = 0
    error: Text = ""


@dataclass(frozen=True, kw_only=True)
class Backup:
    """The backups of a guest; null means unknown, not that there are none.

    ``covered`` is true if a backup job includes the guest, ``found`` if a storage holds a backup of it. ``last_*``
    describe the newest backup.
    """

    covered: bool | None = None
    found: bool | None = None
    last_at: Moment = 0
    last_volume: Text = ""
    last_size: Amount = 0


@dataclass(frozen=True, kw_only=True)
class GuestFilesystem:
    """A file system as the guest agent reports it, in bytes."""

    mountpoint: Text
    type: Word = ""
    total: Amount = 0
    used: Amount = 0


@dataclass(frozen=True, kw_only=True)
class GuestAgent:
    """Data from a VM's guest agent; if it does not respond, only ``running`` and ``reason`` are valid."""

    running: bool
    reason: Text = ""
    hostname: Word = ""
    os: Word = ""
    os_id: Word = ""
    #: From os-release; ID and version determine the package manager.
    os_version: Word = ""
    kernel: Word = ""
    filesystems: Annotated[list[GuestFilesystem], MaxLen(256)] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class GuestTasks:
    """When the last successful task of each kind began under a guest's VMID; 0 if the agent knows of none."""

    created_at: Moment = 0
    restored_at: Moment = 0
    rolled_back_at: Moment = 0
    destroyed_at: Moment = 0

    @property
    def last_at(self) -> int:
        """Return when the last of them began."""
        return max(self.created_at, self.restored_at, self.rolled_back_at, self.destroyed_at)


@dataclass(frozen=True, kw_only=True)
class GuestFacts:
    """Further data of containers and VMs; null means unknown.

    ``ha_state`` is empty for a guest without high availability. ``addresses`` are the guest's own, without loopback and
    link-local ones.
    """

    pool: Word | None = None
    lock: Word | None = None
    template: bool | None = None
    onboot: bool | None = None
    ha_state: Word | None = None
    description: Annotated[str, MaxLen(16_384)] | None = None
    addresses: Annotated[list[Annotated[str, MaxLen(64)]], MaxLen(256)] | None = None
    snapshots: Annotated[list[Snapshot], MaxLen(1024)] | None = None
    replication: Annotated[list[Replication], MaxLen(64)] | None = None
    backup: Backup | None = None
    guest_agent: GuestAgent | None = None
    #: The settings that wait for its next start; null also if there are none. They are read only from its file.
    pending_changes: PendingChanges | None = None
    last_tasks: GuestTasks | None = None
    #: Of a VM: the UUID in its option ``smbios1``, and the time of creation in its option ``meta``.
    uuid: Word | None = None
    ctime: Moment | None = None
    #: The lasting identity in its option ``meta``, since Proxmox VE 9.3.
    uid: Word | None = None


def is_agent_enabled(option: str) -> bool:
    """Return whether the option ``agent`` of a VM, such as ``1,fstrim_cloned_disks=1``, enables its guest agent."""
    return _AGENT_ON.match(option) is not None


def agent_lacks(privilege: str, vmid: int) -> str:
    """Return a message that names the privileges an API token needs to use the QEMU guest agent of a VM.

    ``privilege`` is the one that Proxmox VE reported as missing; it differs between releases 8 and 9.
    """
    where = f"on /vms/{vmid}"
    if "VM.Monitor" in privilege:
        return f"The API token lacks VM.Monitor {where}: Proxmox VE 8 requires it to read from VMs and to patch them."
    return (
        f"The API token lacks VM.GuestAgent.Audit {where}: Proxmox VE 9 requires it to read from VMs, and "
        "VM.GuestAgent.Unrestricted, which includes it, to patch them."
    )
