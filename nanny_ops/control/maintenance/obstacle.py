"""What keeps a guest from moving: what Proxmox VE would refuse, what HA forbids, and what a node lacks."""

import re
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from nanny_ops.protocol.drain import DrainDisk, DrainGuest, DrainPeer, FailingReplication, machine_version
from nanny_ops.protocol.kept_state import is_kept_state
from nanny_ops.protocol.maintenance import MaintenanceOptions
from nanny_ops.protocol.snapshot import PREFIX
from nanny_ops.protocol.text.plural import counted

#: The share of a node's memory that may be in use after guests have moved to it.
MEMORY_SHARE = 0.9
#: Types of local storage whose volumes Proxmox VE copies, and those that take a container's snapshots along.
COPIED, WITH_SNAPSHOTS = frozenset({"dir", "btrfs", "zfspool", "lvmthin", "lvm"}), frozenset({"zfspool", "btrfs"})
#: A linked clone has its base in its name, except on LVM-thin, where it is copied like any volume.
_CLONE = re.compile(r"[:/]base(?:vol)?-\d+-[^/]*/")
_OWNER = re.compile(r"[:/](?:vm|subvol)-(\d+)-[^/]*$")
#: Snapshots that a reason names.
NAMED = 3
#: Failures in a row that a reboot of the replication's target explains: Proxmox VE retries after 5, 10 and 15 minutes.
PASSING_FAILURES = 3


class Shortfall(NamedTuple):
    """Why a node cannot host a guest, as in "lacks memory", and whether time or the node's patch may change that."""

    text: str
    may_pass: bool = False


class Hindrance(NamedTuple):
    """What keeps a guest from moving, as in "has local disks"; ``cause`` is empty if nothing does."""

    cause: str
    #: How to remove the snapshots in its way, and the options that it needs.
    removal: str = ""
    options: str = ""


def obstacle(
    guest: DrainGuest, options: MaintenanceOptions, *, standalone: bool, is_removable: bool = False, named: str = ""
) -> Hindrance:
    """Return why a guest may move to no node, and what would help.

    ``is_removable`` says that all snapshots in its way are such as the option ``remove_snapshots`` removes.
    ``named`` stands for the guest in a command, instead of its VMID.
    """
    if standalone:
        return Hindrance("has no other node")
    if refusal := next(_refusals(guest), ""):
        return Hindrance(refusal)
    causes, flags, removal = list[str](), list[str](), ""
    names = snapshots_in_the_way(guest)
    if names and not (is_removable and options.remove_snapshots):
        listed = ", ".join(names[:NAMED]) + (", ..." if len(names) > NAMED else "")
        causes.append(f"has snapshots on local disks ({listed})")
        automatic = " (with --remove-snapshots, a maintenance or its schedule does that)" if is_removable else ""
        removal = _removal(named or str(guest.vmid), names) + automatic
    if guest.kind == "lxc" and not options.restart_containers:
        causes.append("can only be migrated with a restart")
        flags.append("--restart-containers")
    if (local := local_disks(guest)) and not options.with_local_disks:
        causes.append(f"has local disks ({', '.join(disk.volume for disk in local)})")
        flags.append("--with-local-disks")
    return Hindrance(" and ".join(causes), removal, " ".join(flags))


def snapshots_in_the_way(guest: DrainGuest) -> list[str]:
    """Return the names of the snapshots with which Proxmox VE would not migrate a guest."""

    def moves(disk: DrainDisk) -> bool:
        is_replicated = bool(guest.replicas) and disk.replicate
        return takes_snapshots_along(guest.kind, disk.storage_type, is_replicated=is_replicated)

    return sorted({name for disk in local_disks(guest) if not moves(disk) for name in disk.snapshots})


def takes_snapshots_along(kind: str, storage_type: str, *, is_replicated: bool) -> bool:
    """Return whether a local disk migrates with its snapshots; that of a running VM does only by replication."""
    return storage_type in WITH_SNAPSHOTS if kind == "lxc" else is_replicated


def shortfall(guest: DrainGuest, peer: DrainPeer) -> Shortfall | None:
    """Return why a node cannot host a guest; None if it can."""
    rules = guest.ha_rules
    if rules and rules.strict and peer.name not in rules.nodes:
        return Shortfall(f"is excluded by the HA group or rule {rules.name}")
    if rules and peer.name in rules.apart:
        return Shortfall("has a guest that an HA rule keeps separate from it")
    for job in guest.failing_replications:
        if job.target == peer.name and not may_recover(job):
            return Shortfall(f"cannot take it while {describe_failure(job)}")
    if missing := next(_missing(guest, peer), None):
        return missing
    if refusal := guest.refused_targets.get(peer.name):
        return Shortfall(refusal, may_pass=True)
    return None


def may_recover(job: FailingReplication) -> bool:
    """Return whether the next run of a replication job is worth waiting for."""
    return job.failures <= PASSING_FAILURES and not job.disabled


def describe_failure(job: FailingReplication) -> str:
    """Return a clause that names a replication job and its error."""
    label = "the disabled replication" if job.disabled else "the replication"
    error = f": {job.error}" if job.error else ""
    return f"{label} {job.job} to {job.target} fails ({counted(job.failures, 'time')} so far{error})"


def space(guest: DrainGuest, peer: DrainPeer) -> Counter[str]:
    """Return the bytes that a guest needs on each storage of a node."""
    needed = Counter[str]()
    for disk in guest.disks:
        needed[disk.storage] += 0 if disk.shared or (disk.replicate and peer.name in guest.replicas) else disk.size
    return needed


def free_memory(peer: DrainPeer) -> float:
    """Return the bytes of memory that guests may still take on a node."""
    return peer.memory * MEMORY_SHARE - peer.memory_used


def local_disks(guest: DrainGuest) -> list[DrainDisk]:
    """Return the disks that a migration copies."""
    return [disk for disk in guest.disks if not disk.shared]


def _refusals(guest: DrainGuest) -> Iterator[str]:
    if guest.local_resources:
        yield f"is tied to its node by {', '.join(guest.local_resources)}"
    if guest.ha_rules and guest.node in guest.ha_rules.apart:
        yield "could not return, since an HA rule keeps it separate from another guest of its node"
    for disk in local_disks(guest):
        if _CLONE.search(disk.volume):
            yield f"is a linked clone on local storage ({disk.volume})"
        if disk.storage_type and disk.storage_type not in COPIED:
            yield f"has a disk on {disk.storage}, whose type {disk.storage_type} Proxmox VE does not copy"
        if (owner := _OWNER.search(disk.volume)) and int(owner[1]) != guest.vmid:
            yield f"uses a local disk of guest {owner[1]} ({disk.volume})"


def _removal(named: str, names: list[str]) -> str:
    command = f"'nanny-ops snapshot prune --guest {named} --keep 0 --watch'"
    ours = [name for name in names if name.startswith(PREFIX)]
    if any(map(is_kept_state, ours)):
        return (
            f"recover the files that you need from the kept state, then remove them (those of nanny-ops with {command})"
        )
    if ours == names:
        return f"remove these snapshots of earlier patches with {command}"
    return f"remove them (those of earlier patches with {command})" if ours else "remove them"


def _missing(guest: DrainGuest, peer: DrainPeer) -> Iterator[Shortfall]:
    if guest.kind == "qemu" and guest.replicas and peer.name not in guest.replicas:
        yield Shortfall("lacks its replica")
    if guest.memory > free_memory(peer):
        yield Shortfall("lacks memory", may_pass=True)
    if guest.kind == "qemu" and guest.cpus > peer.cpus:
        yield Shortfall("lacks CPUs")
    if guest.host_cpu and peer.lesser_cpu:  # Proxmox VE migrates it nonetheless, and it crashes there
        yield Shortfall("lacks features of the CPU type host")
    if machine_version(guest.machine) > machine_version(peer.machine):
        yield Shortfall(f"lacks a QEMU that runs {guest.machine}", may_pass=True)
    for storage, size in space(guest, peer).items():
        if storage not in peer.storages:
            yield Shortfall(f"lacks the storage {storage}", may_pass=True)
        elif size > peer.storages[storage]:
            yield Shortfall(f"lacks space on {storage}", may_pass=True)
    if (hook := guest.hookscript) and not (
        hook.storage in peer.storages if hook.shared else hook.volume in peer.hookscripts
    ):
        yield Shortfall(f"lacks the hook script {hook.volume}")
    yield from (Shortfall(f"lacks the bridge {name}") for name in guest.bridges if name in peer.missing_bridges)
