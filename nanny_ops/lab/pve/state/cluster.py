"""The state of one simulated cluster: its nodes and guests, quorum, and what changes them."""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.release import has_additions_of_9_3
from nanny_ops.lab.pve.state import identity
from nanny_ops.lab.pve.state.availability import HaGroup, HaResource, HaRule
from nanny_ops.lab.pve.state.ceph import Ceph as Ceph
from nanny_ops.lab.pve.state.guest import CONF_DIRECTORY, WORD, Guest, Kind, Power, Records
from nanny_ops.lab.pve.state.job import BackupJob, Replication
from nanny_ops.lab.pve.state.node import Node
from nanny_ops.lab.pve.state.storage import Storage, local


@dataclass
class Pool:
    """One pool; a guest is in one pool at most."""

    poolid: str
    comment: str = ""
    vmids: set[int] = field(default_factory=set)
    storages: set[str] = field(default_factory=set)


@dataclass
class Cluster:
    """The whole state; every method may be called from any thread."""

    name: str
    release: str
    nodes: dict[str, Node]
    power: Power
    records: Records
    quorate: bool = True
    #: The quorum in /cluster/status where it differs from the truth: for a moment after a crash, and after
    #: an operator has set the expected votes.
    reported_quorate: bool | None = None
    guests: dict[int, Guest] = field(default_factory=dict)
    storages: dict[str, Storage] = field(default_factory=lambda: {"local": local()})
    pools: dict[str, Pool] = field(default_factory=dict)
    backup_jobs: dict[str, BackupJob] = field(default_factory=dict)
    replications: dict[str, Replication] = field(default_factory=dict)
    ha: dict[str, HaResource] = field(default_factory=dict)
    ha_groups: dict[str, HaGroup] = field(default_factory=dict)
    #: Nodes in HA maintenance mode.
    ha_maintenance: set[str] = field(default_factory=set)
    #: Nodes whose local manager is in the state ``maintenance``, which outlasts the mode while it has guests.
    ha_draining: set[str] = field(default_factory=set)
    #: For each node, the rounds for which its local manager keeps the watchdog without a resource.
    ha_watchdog_rounds: dict[str, int] = field(default_factory=dict)
    #: True once ``disarm-ha`` of 9.2 has released all watchdogs; the resources are frozen.
    ha_disarmed: bool = False
    #: The address or name of the QDevice's server, which has one vote; empty without a QDevice.
    qdevice: str = ""
    ha_rules: dict[str, HaRule] = field(default_factory=dict)
    #: The options of the HA scheduler, such as ``ha-auto-rebalance``.
    crs: dict[str, str] = field(default_factory=dict)
    #: The options ``next-id`` and ``token-policy`` of the datacenter, as 9.3 has them.
    next_id: dict[str, int] = field(default_factory=dict)
    token_policy: dict[str, int] = field(default_factory=dict)
    #: The IDs that a guest has ever had.
    used_vmids: set[int] = field(default_factory=set)
    #: Tags that only who may modify the whole cluster may add or remove.
    registered_tags: set[str] = field(default_factory=set)
    ceph: Ceph | None = None
    #: True after ``pvecm create``: a cluster of one node is one too.
    created: bool = False
    #: Called on each change of the quorum, as pmxcfs writes it into ``.members`` at once.
    members: Callable[[bool], None] | None = None
    _uids_given: int = field(default=0, repr=False)
    _lock: threading.RLock = field(default_factory=threading.RLock, repr=False)

    def __setattr__(self, name: str, value: object) -> None:
        """Set a field, and pass a change of the quorum on to its callback."""
        super().__setattr__(name, value)
        if name == "quorate" and self.members is not None:
            self.members(bool(value))

    @property
    def standalone(self) -> bool:
        """Return whether this is one node outside a cluster."""
        return len(self.nodes) == 1 and not self.created

    @property
    def offered_vmids(self) -> range:
        """Return the range of ``next-id``."""
        return range(self.next_id.get("lower", 100), self.next_id.get("upper", 1_000_000))

    def pool_of(self) -> dict[int, str]:
        """Return guest id -> pool for the guests that are in one."""
        with self._lock:
            return {vmid: pool.poolid for pool in self.pools.values() for vmid in pool.vmids}

    def list_guests(self, *, node: str | None = None, kind: Kind | None = None) -> list[Guest]:
        """Return the guests of a node and kind, or all."""
        with self._lock:
            return [g for g in self.guests.values() if node in (None, g.node) and kind in (None, g.kind)]

    def find(self, node: str, kind: Kind, vmid: int) -> Guest:
        """Return the guest of that kind on that node. Raises Refusal with Proxmox VE's message."""
        with self._lock:
            guest = self.guests.get(vmid)
        if guest is None or guest.node != node or guest.kind != kind:
            raise Refusal(500, f"Configuration file 'nodes/{node}/{CONF_DIRECTORY[kind]}/{vmid}.conf' does not exist")
        return guest

    def create(self, guest: Guest) -> None:
        """Add a guest. Raises Refusal when its id is taken."""
        with self._lock:
            if taken := self.guests.get(guest.vmid):
                raise Refusal(500, f"{WORD[taken.kind]} {guest.vmid} already exists on node '{taken.node}'")
            self.guests[guest.vmid] = guest
            self.used_vmids.add(guest.vmid)
            self._write(guest)

    def update(self, vmid: int, **settings: str | int | None) -> None:
        """Change settings of a guest, such as ``lock`` or ``tags``; None removes one."""
        with self._lock:
            guest = self.guests[vmid]
            for name, value in settings.items():
                if value is None:
                    guest.conf.pop(name, None)
                else:
                    guest.conf[name] = value
            self._write(guest)

    def save(self, guest: Guest, pid: int) -> None:
        """Write a guest's file on behalf of a process. Raises Refusal without quorum."""
        with self._lock:
            if not self.quorate:
                path = f"/etc/pve/nodes/{guest.node}/{CONF_DIRECTORY[guest.kind]}/{guest.vmid}.conf"
                raise Refusal(500, f"unable to open file '{path}.tmp.{pid}' - Permission denied")
            self._write(guest)

    def migrate(self, vmid: int, node: str) -> None:
        """Move a guest to another node; it keeps running."""
        with self._lock:
            guest = self.guests[vmid]
            self.records.remove(guest)
            guest.node = self.nodes[node].name
            self._write(guest)

    def keeps_uids(self, node: str) -> bool:
        """Return whether a node gives its guests a lasting identity."""
        former = self.nodes[node].former_release if node in self.nodes else ""
        return has_additions_of_9_3(former or self.release)

    def _write(self, guest: Guest) -> None:
        if self.keeps_uids(guest.node):
            if not guest.uid:
                self._uids_given += 1
                guest.uid = identity.new_uid(f"{self.name} {self._uids_given} {guest.conf}")
            identity.write_uid(guest)
        self.records.write(guest)

    def update_ha(self, sid: str, **changes: Any) -> None:
        """Change fields of an HA resource, unless it was removed meanwhile."""
        with self._lock:
            if resource := self.ha.get(sid):
                self.ha[sid] = replace(resource, **changes)

    def forget(self, vmid: int) -> None:
        """Remove a guest of which nothing but the configuration was made."""
        with self._lock:
            self.records.remove(self.guests.pop(vmid))

    def destroy(self, vmid: int) -> None:
        """Remove a guest with its configuration and its disk."""
        with self._lock:
            guest = self.guests.pop(vmid)
            self.records.remove(guest)
        self.power.destroy(guest)

    def set_online(self, node: str, *, online: bool) -> None:
        """Let a node fail or come back; a cluster with half of its nodes or fewer has no quorum."""
        with self._lock:
            self.nodes[node].online = online
            self.nodes[node].crashed = False
            if self.ceph is not None and not online:
                self.ceph.booting[node] = None
            self.reported_quorate = None
            self.quorate = sum(n.online for n in self.nodes.values()) * 2 > len(self.nodes)

    def crash(self, node: str) -> None:
        """Cut a node's power: it no longer answers, but is still listed as online."""
        with self._lock:
            quorate = self.quorate
            self.set_online(node, online=False)
            self.nodes[node].online, self.nodes[node].crashed = True, True
            self.reported_quorate = quorate

    def expect_one(self) -> None:
        """Do what ``pvecm expected 1`` does: the cluster works again, though /cluster/status does not say so."""
        with self._lock:
            self.quorate, self.reported_quorate = True, self.quorate

    def need_quorum(self) -> None:
        """Raise Refusal when the cluster has none."""
        if not self.quorate:
            raise Refusal(500, "cluster not ready - no quorum?")
