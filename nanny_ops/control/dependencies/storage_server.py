"""The guests that serve a storage of their own cluster: a Backup Server, or NFS, CIFS or iSCSI.

Other clusters do not count, since the same private address may belong to another network there.
"""

import re
from dataclasses import dataclass, field

from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import addresses, store
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.pve import volume
from nanny_ops.protocol.pve.node import RemoteStorage

#: A bind mount of the folder at which a node mounts a share.
_MOUNTED = re.compile(r"/mnt/pve/([^/,]+)")


@dataclass(frozen=True)
class Served:
    """What other guests have on a guest or a node."""

    #: The storages that take backups or hold disks of other guests; a share of ISO images is none of them.
    storages: list[str] = field(default_factory=list)
    #: The guests with disks on them that are not known to be stopped, on any node.
    running: list[Guest] = field(default_factory=list)
    #: Such guests whose disks are unknown, if one of the storages takes disks.
    unread: list[Guest] = field(default_factory=list)

    @property
    def why_it_must_run(self) -> str:
        """Return which guests would lose their disks if it stopped; empty if none would."""
        if self.running:
            return f"The guest serves the disks of running guests: {join_names(guest.name for guest in self.running)}."
        if self.unread:
            return (
                "The guest may serve guests whose disks are unknown: "
                f"{join_names(guest.name for guest in self.unread)}."
            )
        return ""


def served_by(tx: Tx, scope: str, vmid: int | None) -> Served:
    """Return the storages that a guest serves, and the running guests with disks on them; nothing for a host."""
    remote = _remote(tx, scope) if vmid else []
    guest = proxmox_store.known_guest(tx, scope, vmid) if remote and vmid else None
    own = [storage for storage in remote if guest and _is_server(guest, storage)]
    if guest is None or not own:
        return Served()
    others = [other for other in store.guests_of(tx, guest.team_id, scope) if other.vmid != vmid]
    if _is_stopped(guest):  # a copy has the static address of its original
        awake = [other for other in others if not _is_stopped(other)]
        own = [storage for storage in own if not any(_is_server(other, storage) for other in awake)]
    return _served(own, others)


def served_by_node(tx: Tx, agent: Agent) -> Served:
    """Return the storages that a node itself serves, as by NFS, and the running guests with disks on them."""
    scope, of_node = agent.cluster_pk or agent.id, addresses.parsed([agent.primary_ip, *agent.all_ips])
    own = [storage for storage in _remote(tx, scope) if of_node & addresses.parsed(storage.addresses or ())]
    return _served(own, store.guests_of(tx, agent.team_id, scope)) if own else Served()


def _served(own: list[RemoteStorage], others: list[Guest]) -> Served:
    awake = [other for other in others if not _is_stopped(other)]
    unread = [other for other in awake if not _is_read(other)] if any(one.takes_disks for one in own) else []
    in_use = {name for other in others for name in _used_by(other)}
    names = {one.name for one in own if one.takes_backups or one.name in in_use or (one.takes_disks and unread)}
    return Served(sorted(names), [other for other in awake if names & _used_by(other)], unread)


def unresolved(tx: Tx, scope: str) -> dict[str, str]:
    """Return the server of each storage for backups or disks whose address no node knows."""
    wanted = (storage for storage in _remote(tx, scope) if storage.takes_backups or storage.takes_disks)
    return {storage.name: storage.server for storage in wanted if storage.addresses is None}


def _remote(tx: Tx, scope: str) -> list[RemoteStorage]:
    """Return the storages as each node sees them; a node that could not resolve a name gives way to one that could."""
    seen = tx.found(("remote storages", scope), lambda: store.remote_storages(tx, scope))
    resolved = {storage.name for storage in seen if storage.addresses is not None}
    return [storage for storage in seen if storage.addresses is not None or storage.name not in resolved]


def _is_server(guest: Guest, storage: RemoteStorage) -> bool:
    """Compare their addresses, or their host names where one side has no known address."""
    own = addresses.of_guest(guest.body)
    if own and storage.addresses is not None:
        return not own.isdisjoint(addresses.parsed(storage.addresses))
    is_name = not addresses.parsed([storage.server])
    return is_name and guest.name.lower().partition(".")[0] == storage.server.lower().partition(".")[0]


def _used_by(guest: Guest) -> set[str]:
    mounts = (_MOUNTED.match(guest.body[key]) for key in volume.bind_keys(guest.body))
    return {*volume.storages_of(guest.body), *(found[1] for found in mounts if found)}


def _is_stopped(guest: Guest) -> bool:
    return guest.status == "stopped" and guest.unknown_since is None


def _is_read(guest: Guest) -> bool:
    """Return whether its configuration is known; that of a VM without disks still has its sockets."""
    return bool(volume.attached_disks(guest.body) or guest.body.get("sockets"))
