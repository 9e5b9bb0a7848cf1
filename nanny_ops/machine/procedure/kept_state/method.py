"""Choose how the state of a guest is kept, without changing anything."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from nanny_ops.errors import ProxmoxError, StateNotKept
from nanny_ops.machine.procedure import start_check
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.proxmox import snapshot, zfs, zfs_stream
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.root import RootApi
from nanny_ops.machine.proxmox.zfs_stream import Source
from nanny_ops.protocol.kept_state import Method
from nanny_ops.protocol.pve.protection import StorageSetup, why_no_backup, why_only_backup
from nanny_ops.protocol.pve.shared_volume import volumes_of
from nanny_ops.protocol.pve.volume import MIN_FREE_BYTES, can_skip_mounts
from nanny_ops.protocol.snapshot import skips_mounts
from nanny_ops.protocol.text.plural import first_of

#: What a stream may have beside the changed data, as a share of that data.
OVERHEAD = 0.1


@dataclass(frozen=True, kw_only=True)
class Site:
    """A guest, and what its job may use to keep its state."""

    pve: PveGuest
    root: RootApi
    #: The snapshot to which a rollback must remain possible; empty if there is none.
    base: str
    backup_storage: str = ""
    #: Whether a snapshot may leave out bind mounts; it may in any case if ``base`` does.
    may_skip_mounts: bool = False


@dataclass(frozen=True, kw_only=True)
class Plan:
    """How the state of a guest is kept."""

    method: Method
    guest: Guest
    #: The IDs of the volumes by their keys, and the configuration of their storages by name.
    volumes: Mapping[str, str]
    storages: Mapping[str, Mapping[str, Any]]
    #: Of a snapshot: whether it leaves out bind mounts.
    skips_mounts: bool = False
    #: Of a stream: the dataset of each volume by its key, and the snapshot from which the changes count.
    sources: Mapping[str, Source] = field(default_factory=dict)
    base: str = ""
    backup_storage: str = ""


def choose(site: Site) -> Plan:
    """Return the cheapest way that holds all volumes and leaves the rollback possible.

    Raises StateNotKept, ProxmoxError if the guest cannot be read, and StepFailed if it is not on this node.
    """
    api, guest = site.pve.api, site.pve.find()
    conf = api.get(f"{guest.path}/config", current=1)
    volumes = volumes_of(conf)
    base_conf = (api.get(f"{guest.path}/snapshot/{site.base}/config") or {}) if site.base else {}
    of_base = volumes_of(base_conf)
    storages = _storages(site, guest, {volume.partition(":")[0] for volume in (*volumes.values(), *of_base.values())})
    why = why_only_backup([StorageSetup.of(row) for row in storages.values()]) if site.base else ""
    is_zfs = bool(site.base) and all(row.get("type") == "zfspool" for row in storages.values())
    if is_zfs:
        try:
            sources = _sources(guest, base_conf, storages, site.base)
        except ProxmoxError as error:
            why = error.message
        else:
            return Plan(
                method="stream", guest=guest, volumes=of_base, storages=storages, sources=sources, base=site.base
            )
    if detached := sorted(set(of_base.values()) - set(volumes.values())):
        raise _not_kept(f"The rollback would also change {first_of(detached, 3)}, which is no longer attached.")
    if not why:
        skips = can_skip_mounts(conf) and (skips_mounts(site.base) or site.may_skip_mounts)
        if skips or snapshot.possible(api, guest):
            return Plan(method="snapshot", guest=guest, volumes=volumes, storages=storages, skips_mounts=skips)
        why = "A storage of the guest does not support snapshots."
    if obstacle := why_no_backup(conf, site.backup_storage) or _lack_of_room(site, guest):
        raise _not_kept(f"{why} {obstacle}")
    return Plan(method="backup", guest=guest, volumes=volumes, storages=storages, backup_storage=site.backup_storage)


def choose_before_downgrade(site: Site) -> Plan:
    """Return as :func:`choose`, or else a snapshot that prevents the rollback, for which no state could be kept anyway.

    Raises as :func:`choose`.
    """
    try:
        return choose(site)
    except StateNotKept:
        if not site.base:
            raise
    return choose(replace(site, base="", may_skip_mounts=site.may_skip_mounts or skips_mounts(site.base)))


def _not_kept(why: str) -> StateNotKept:
    return StateNotKept(f"The guest's current state cannot be kept. {why}")


def _storages(site: Site, guest: Guest, names: set[str]) -> dict[str, Mapping[str, Any]]:
    """Return the configuration of storages, or at least their types. Raises ProxmoxError."""
    rows = snapshot.storage_options(site.pve.api)
    if not names <= rows.keys():
        rows |= snapshot.storage_options(site.root)
    for name in names - rows.keys():
        status = site.pve.api.get(f"nodes/{guest.node}/storage/{name}/status") or {}
        rows[name] = {"storage": name, "type": status.get("type", "")}
    return {name: rows[name] for name in sorted(names)}


def _sources(
    guest: Guest, conf: Mapping[str, Any], storages: Mapping[str, Mapping[str, Any]], base: str
) -> dict[str, Source]:
    """Return the datasets of a configuration's volumes. Raises ProxmoxError unless their changes fit beside them."""
    sources, needed = {}, MIN_FREE_BYTES
    for name, row in storages.items():
        if not (pool := zfs.pool_of(row)):
            raise ProxmoxError(f"The ZFS dataset of storage {name} is unknown.")
        mount_point = zfs_stream.mount_point(pool)
        # A stream is sent from a temporary snapshot, for which a thick volume reserves its changes once more.
        by_zfs = zfs.snapshot_claims([row]) if guest.kind == "qemu" else {}
        needed += StorageSetup.of(row).snapshot_claim(guest.kind, snapshot.disks_of(guest, conf), by_zfs)
        for key, volume in volumes_of(conf).items():
            if volume.startswith(f"{name}:"):
                sources[key] = Source(zfs.dataset_of(pool, volume), mount_point)
                needed += int(zfs_stream.written_since(sources[key].dataset, base) * (1 + OVERHEAD))
        # The sum goes on across storages, since they may share a pool.
        if (free := zfs_stream.available(pool)) < needed:
            raise ProxmoxError(f"Storage {name} has {free >> 20} MiB left, but the changes need {needed >> 20} MiB.")
    return sources


def _lack_of_room(site: Site, guest: Guest) -> str:
    state = start_check.read_storage(site.pve.api, site.root, guest, site.backup_storage)
    if not state.is_active:
        return f"The backup storage {site.backup_storage} is not active."
    if state.free is not None and state.free < MIN_FREE_BYTES:
        return f"The backup storage {site.backup_storage} has only {state.free >> 20} MiB left."
    return ""
