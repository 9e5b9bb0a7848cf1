"""The storage for a guest's backup, where an order leaves the choice to the control plane."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import storage_server
from nanny_ops.control.fleet.store import inventory_store, storage_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.store.storage_store import Storage
from nanny_ops.protocol.agents.policy import JobToken
from nanny_ops.protocol.patch_order import ANY_STORAGE
from nanny_ops.protocol.pve.volume import DISK, MIN_FREE_BYTES, disk_size, named_storages

#: How full a storage may be after the backup. On many nodes the only one for backups is the root file system, several
#: guests are patched at once, and no backup is ever deleted for a new one.
FULLEST = 0.8
#: The types of storage that take backups and have a server, which may be a guest.
_REMOTE_KINDS = ("pbs", "nfs", "cifs")
NO_OTHER_FITS = (
    "The guest cannot be backed up to a storage that it serves, and no other storage of its node accepts backups and "
    "has enough space."
)
NONE_FITS = "No storage of the node accepts backups and has enough space; add a storage, or specify the backup storage."


def of_guest(tx: Tx, agent: Agent, guest: Guest | None, wanted: str) -> str:
    """Return the storage for the backup of a guest whose order names ``wanted``; empty if none fits."""
    if guest is None or not wanted:
        return "" if wanted == ANY_STORAGE else wanted
    excluded = [*storage_server.served_by(tx, guest.scope, guest.vmid).storages, *unread(tx, guest)]
    if not is_left_open(wanted, excluded):
        return wanted
    rules = policies.get_policy(tx, agent)
    return choose(guest.body, on_node(tx, guest), rules.job_token if rules else None, excluded)


def unread(tx: Tx, guest: Guest) -> list[str]:
    """Return the backup storages of a guest's node whose server has not been read yet, and may be the guest itself."""
    remote = (row for row in on_node(tx, guest).values() if row.kind in _REMOTE_KINDS)
    names = {row.name for row in remote if "backup" in row.content.split(",")}
    return sorted(names - tx.found(("read storages", guest.scope), lambda: _read(tx, guest.scope))) if names else []


def _read(tx: Tx, scope: str) -> set[str]:
    """Return the storages whose servers any node has read; all nodes of a cluster share the definitions."""
    bodies = (node.body for node in inventory_store.nodes_of(tx, scope).values() if node.gone_at is None)
    current = (body for body in bodies if body.get("remote_storages") is not None)
    return {row["name"] for body in current for row in (*body["remote_storages"], *(body.get("storage_setups") or ()))}


def unread_remark(names: Sequence[str]) -> str:
    """Return why a guest is not backed up to these storages."""
    return f"No backup goes to {named_storages(names)} until the agent has read the definition, which names the server."


def is_left_open(wanted: str, excluded: Collection[str]) -> bool:
    """Return whether the storage has to be chosen; ``excluded`` are those that the guest serves, or may serve."""
    return wanted == ANY_STORAGE or wanted in excluded


def on_node(tx: Tx, guest: Guest) -> dict[str, Storage]:
    """Return the storages of a guest's node by name."""
    return tx.found(("storages by node", guest.scope), lambda: by_node(tx, guest.scope)).get(guest.node, {})


def by_node(tx: Tx, scope: str) -> dict[str, dict[str, Storage]]:
    """Return the storages of a scope by node and name."""
    found: dict[str, dict[str, Storage]] = {}
    for (node, name), row in storage_store.of_scope(tx, scope).items():
        found.setdefault(node, {})[name] = row
    return found


def choose(
    config: Mapping[str, Any], storages: Mapping[str, Storage], token: JobToken | None, excluded: Collection[str] = ()
) -> str:
    """Return the storage of the guest's last backup, else a Backup Server, else the emptiest; empty if none fits."""
    last, needed = (config.get("backup") or {}).get("last_volume", "").partition(":")[0], _size(config)

    def room(storage: Storage) -> float:
        return storage.total * FULLEST - storage.used if storage.total and storage.used is not None else 0

    def rank(storage: Storage) -> tuple[bool, bool, bool, float, bool, str]:
        # One that the token may not write to comes last and not never, so that the forecast names the privilege.
        allowed = not (token and token.lacks(f"/storage/{storage.name}", "Datastore.AllocateSpace"))
        is_apart = storage.name != "local"  # that one is the node's root file system
        return allowed, storage.name == last, storage.kind == "pbs", room(storage), is_apart, storage.name

    usable = [storage for storage in storages.values() if "backup" in storage.content.split(",")]
    usable = [storage for storage in usable if storage.name not in excluded]
    # Without figures any storage is better than no backup; the job still refuses one that is offline or full.
    if not lack_status(storages):
        usable = [storage for storage in usable if storage.status == "available" and room(storage) >= needed]
    best = max(usable, key=rank, default=None)
    return best.name if best else ""


def lack_status(storages: Mapping[str, Storage]) -> bool:
    """Return whether none of a node's storages has a status, as without pvestatd.

    A single storage without one is offline.
    """
    return all(storage.status == "unknown" for storage in storages.values())


def _size(config: Mapping[str, Any]) -> float:
    """Return the bytes that a backup may take: the size of the disks, or twice that of the last one if that is less."""
    whole = sum(disk_size(str(value)) for key, value in config.items() if DISK.fullmatch(key))
    last = 2 * (config.get("backup") or {}).get("last_size", 0)
    return max(float(MIN_FREE_BYTES), min(filter(None, (whole, last)), default=0))
