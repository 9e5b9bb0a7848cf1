"""What a guest's node reports about the storages and the room for its snapshots and backups."""

from collections.abc import Mapping
from datetime import datetime
from typing import Any

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import data_source, usage
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.fleet.store.proxmox_store import Guest, Node
from nanny_ops.control.snapshots import backup_storage
from nanny_ops.protocol.pve import protection
from nanny_ops.protocol.pve.protection import StorageSetup
from nanny_ops.protocol.pve.thin_pool import ThinPool
from nanny_ops.protocol.pve.volume import attached_disks, storages_of


def storage_setups(tx: Tx, guest: Guest) -> dict[str, StorageSetup]:
    """Return the setup of each storage of a guest's node by name; empty if its agent does not report them."""

    def read() -> dict[str, StorageSetup]:
        node = _node(tx, guest)
        rows = (node.body.get("storage_setups") if node else None) or []
        return {setup.name: setup for setup in msgspec.convert(rows, list[StorageSetup], strict=False)}

    return tx.found(("storage setups", guest.scope, guest.node), read)


def thin_pools(tx: Tx, guest: Guest) -> dict[str, ThinPool]:
    """Return the thin pools of a guest's node by the name of their storage; empty if its agent reports none."""

    def read() -> dict[str, ThinPool]:
        node = _node(tx, guest)
        return thin_pools_in(node.body if node else {})

    return tx.found(("thin pools", guest.scope, guest.node), read)


def thin_pools_in(node_body: Mapping[str, Any]) -> dict[str, ThinPool]:
    """Return the thin pools of a node's report by the name of their storage, without those whose size is unknown."""
    pools = msgspec.convert(node_body.get("thin_pools") or [], list[ThinPool], strict=False)
    return {pool.storage: pool for pool in pools if pool.metadata_size > 0}


def setups_in_use(tx: Tx, guest: Guest) -> list[StorageSetup]:
    """Return the setups of the storages with a guest's disks; only the type if no setup is reported."""
    known = {name: StorageSetup(name=name, type=row.kind) for name, row in backup_storage.on_node(tx, guest).items()}
    known |= storage_setups(tx, guest)
    return [known[name] for name in storages_of(guest.body) if name in known]


def snapshot_stalls(tx: Tx, guest: Guest) -> dict[str, int]:
    """Return the bytes by storage for which a running VM stands still while a snapshot is made or removed."""
    if guest.kind != "qemu" or guest.status != "running":
        return {}
    disks = attached_disks(guest.body).values()
    return {setup.name: size for setup in setups_in_use(tx, guest) if (size := setup.stalling_bytes(disks))}


def snapshot_series(tx: Tx, guest: Guest) -> list[str]:
    """Return the patterns of the ZFS snapshots that other tools keep making of a guest's disks."""
    node = _node(tx, guest)
    by_guest = (node.body.get("zfs_snapshot_series") if node else None) or {}
    patterns: list[str] = by_guest.get(str(guest.vmid), [])
    # The pool may still have a disk that the guest no longer uses.
    return patterns if patterns and any(setup.type == "zfspool" for setup in setups_in_use(tx, guest)) else []


def zfs_claims(tx: Tx, guest: Guest) -> Mapping[str, int]:
    """Return the bytes that a snapshot would reserve, by volume of thick ZFS on a guest's node."""
    node = _node(tx, guest)
    return (node.body.get("zfs_snapshot_claims") if node else None) or {}


def temporary_backup_copy(tx: Tx, guest: Guest, now: datetime) -> tuple[int, int]:
    """Return the bytes that vzdump copies first outside a tmpdir, and those free on the node's root file system.

    Both are 0 if there is no such copy, or if anything about it is unknown.
    """
    node = _node(tx, guest)
    if node is None or node.body.get("vzdump_tmpdir") is not False:
        return 0, 0
    if not protection.is_copied_first(guest.kind, guest.status, [setup.type for setup in setups_in_use(tx, guest)]):
        return 0, 0
    sources = tx.found(
        ("usage sources", guest.reported_by, node.id),
        lambda: data_source.sources_of(tx, [guest, node], now, with_facts=False),
    )
    own = data_source.reading_of(guest, usage.guest_key(guest.kind, guest.vmid), sources) or {}
    root = data_source.reading_of(node, usage.node_key(node.name), sources) or {}
    size, used, total = own.get("disk"), root.get("disk"), root.get("maxdisk")
    return (int(size), int(total - used)) if size and total and used is not None else (0, 0)


def _node(tx: Tx, guest: Guest) -> Node | None:
    return tx.found(("nodes by name", guest.scope), lambda: inventory_store.nodes_of(tx, guest.scope)).get(guest.node)
