"""Undo a rehearsal from any point at which it may have been cut off; each step can be repeated.

A guest is destroyed only if it has the recorded ID and, in its description, the recorded mark. The token does it, whose
right ends at the pool, so Proxmox VE itself refuses another guest that takes the ID at the last moment. Only a clone
whose task was killed needs root: it is locked, and may not have joined the pool.
"""

from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from nanny_ops.errors import GuestLocked, MachineError, ProxmoxError, ProxmoxGone
from nanny_ops.machine.launch import pending_clone
from nanny_ops.machine.launch.pending_clone import PendingClone
from nanny_ops.machine.proxmox import power, snapshot
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.task import READ_ONLY_TASKS, Api, Upid, follow
from nanny_ops.machine.rehearsal.isolation import Conf
from nanny_ops.machine.rehearsal.node import Node
from nanny_ops.protocol.rehearsal import POOL, first_name

#: Seconds for which a job waits for other tasks of both guests, between two looks at them, and for a task of its own.
PATIENCE, PAUSE, SECONDS = 300.0, 5.0, 1800.0


def has_mark(conf: Conf, clone: PendingClone) -> bool:
    """Return whether a configuration is that of the clone."""
    return clone.mark in str(conf.get("description", ""))


def volumes(node: Node, name: str, storage: str, vmid: int) -> list[str]:
    """Return the disks of an ID on a storage; a token sees only those of guests that it may change."""
    rows = node.root.get(f"nodes/{name}/storage/{storage}/content", vmid=vmid) or []
    return [str(row["volid"]) for row in rows if row.get("content") in ("rootdir", "images")]


def remove(node: Node, clone: PendingClone, *, patience: float = PATIENCE) -> str:
    """Remove a clone and its snapshot, and put its original back; return what is left, and why, or an empty text."""
    try:
        with node.alone(str(clone.original), lambda: node.pace.sleep(PAUSE)):
            for recorded in pending_clone.list_pending(node.folder):  # another process may have got further
                if recorded.mark == clone.mark:
                    _Removal(node, recorded, node.pace.tick() + patience).run()
    except (MachineError, OSError) as error:
        why = error.message if isinstance(error, MachineError) else f"{error.strerror}."
        return (
            f"The clone {clone.vmid} or the snapshot {clone.snapshot} of container {clone.original} is left on "
            f"{clone.node}: {why}"
        )
    return ""


@dataclass
class _Removal:
    node: Node
    clone: PendingClone
    until: float

    def run(self) -> None:
        self._free_original()  # first, since it may be down
        self._destroy()
        self._delete_snapshot()
        self._destroy()  # a request for the clone may have been on its way; without the snapshot it fails
        pending_clone.forget(self.node.folder, self.clone)

    def _note(self, **facts: Any) -> None:
        self.clone = pending_clone.save(self.node.folder, replace(self.clone, **facts))

    def _find(self, vmid: int) -> tuple[Guest, Conf, str] | None:
        """Return a container with its configuration and its pool, wherever it is."""
        rows = self.node.api.get("cluster/resources", type="vm")
        row = next((row for row in rows if int(row["vmid"]) == vmid and row.get("type") == "lxc"), None)
        if row is None:
            return None
        guest = Guest(str(row["node"]), "lxc", vmid)
        try:
            return guest, self.node.api.get(f"{guest.path}/config", current=1), str(row.get("pool", ""))
        except ProxmoxGone:  # the task that made or destroyed it has just ended
            return None

    def _original(self) -> tuple[Guest, Conf, dict[str, Any] | None] | None:
        """Return the original with its configuration and our snapshot; None if another guest or none has its ID."""
        if (found := self._find(self.clone.original)) is None:
            return None
        guest, conf, _pool = found
        rows = self.node.api.get(f"{guest.path}/snapshot")
        ours = next((row for row in rows if row["name"] == self.clone.snapshot), None)
        return (guest, conf, ours) if ours or conf.get("hostname", "") == self.clone.hostname else None

    def _await_tasks(self, vmid: int) -> None:
        """Wait until a guest has no task; a lock that stays after that belongs to none. Raises GuestLocked."""
        while True:
            rows = self.node.root.get(f"nodes/{self.clone.node}/tasks", source="active", vmid=vmid) or []
            kinds = [row["type"] for row in rows if "endtime" not in row and row["type"] not in READ_ONLY_TASKS]
            if not kinds:
                return
            if self.node.pace.tick() >= self.until:
                raise GuestLocked(f"The Proxmox VE task {kinds[0]} of guest {vmid} is still running.")
            self.node.pace.sleep(PAUSE)

    def _free_original(self) -> None:
        """Remove a lock that a killed task of ours has left, restore ``onboot``, and start what both have kept down."""
        found, clone = self._original(), self.clone
        if found is None or not (found[1].get("lock") or clone.onboot_off or clone.copying or clone.blocked):
            return
        self._await_tasks(clone.original)
        if (found := self._original()) is None:
            return
        guest, conf, ours = found
        lock = conf.get("lock")
        is_ours = ours and ((lock == "disk" and clone.copying) or (lock in snapshot.LOCKS and "snapstate" in ours))
        if is_ours or clone.onboot_off:
            self._note(blocked=True)
        if is_ours:
            self.node.root.unlock(guest)
        if clone.onboot_off and not int(conf.get("onboot", 0)):
            self.node.root.put(f"{guest.path}/config", onboot=1)
        if self.clone.blocked and clone.onboot:
            power.start(self.node.api, guest, pace=self.node.pace)
        self._note(onboot_off=False, copying=False, blocked=False)

    def _destroy(self) -> None:
        found = self._find(self.clone.vmid)
        if found is not None and found[1].get("lock"):
            self._await_tasks(self.clone.original)  # a clone is a task of its source
            self._await_tasks(self.clone.vmid)
            found = self._find(self.clone.vmid)
        if found is None:
            return
        guest, conf, pool = found
        is_empty = conf.keys() <= {"lock", "digest", "meta"}
        if is_empty and self.clone.destroying and conf.get("lock") in (None, "destroyed"):
            self._destroy_as_root(guest, conf)
        elif is_empty and conf.get("lock") == "create":
            raise ProxmoxError(
                f"Guest {guest.vmid} is locked and empty, and nothing proves that it is the clone. If no task is "
                f"creating it, run 'pct unlock {guest.vmid}' and 'pct destroy {guest.vmid}'."
            )
        elif not has_mark(conf, self.clone):
            return  # another guest has the ID now
        elif conf.get("lock") == "create" or self.clone.half_made:
            self._note(half_made=True)
            self._delete_loose_volumes(guest, conf)
            self._destroy_as_root(guest, conf)
        elif pool == POOL:
            self._restore_name(guest, conf)
            self._destroy_with(self.node.api, guest, conf)
        else:
            raise ProxmoxError(f"It was taken out of the pool {POOL}. Destroy it, or clear its notes to keep it.")

    def _restore_name(self, guest: Guest, conf: Conf) -> None:
        """Give a clone its first name again: SDN has a DNS record of that, and deletes the one of its last name."""
        if conf.get("hostname") != (name := first_name(self.clone.original)):
            with suppress(ProxmoxError):  # a record that stays is no reason to keep the clone
                self.node.api.put(f"{guest.path}/config", digest=conf["digest"], hostname=name)

    def _delete_loose_volumes(self, guest: Guest, conf: Conf) -> None:
        """Delete the disk that was being copied, which no configuration names; the clone still has the ID."""
        named = {disk.partition(",")[0] for disk in snapshot.disks_of(guest, conf)}
        for storage in self.clone.storages:
            for volume in set(volumes(self.node, guest.node, storage, guest.vmid)) - named:
                path = f"nodes/{guest.node}/storage/{storage}/content/{volume}"
                follow(self.node.root, Upid.parse(self.node.root.delete(path)), SECONDS, pace=self.node.pace)

    def _destroy_as_root(self, guest: Guest, conf: Conf) -> None:
        if conf.get("lock") in ("create", "destroyed"):
            self.node.root.unlock(guest)
        self._destroy_with(self.node.root, guest, conf)

    def _destroy_with(self, api: Api, guest: Guest, conf: Conf) -> None:
        if "protection" in conf:
            api.put(f"{guest.path}/config", delete="protection")
        self._note(destroying=True)
        follow(api, Upid.parse(api.delete(guest.path, force=1)), SECONDS, pace=self.node.pace)

    def _delete_snapshot(self) -> None:
        found = self._original()
        if found is None or found[2] is None:
            return
        guest, api = found[0], self.node.api
        power.await_idle(api, guest, max(0.0, self.until - self.node.pace.tick()), pace=self.node.pace)
        # A killed task may have left it on only some disks.
        force = "snapstate" in found[2]
        snapshot.delete(
            api, guest, self.clone.snapshot, seconds=SECONDS, pace=self.node.pace, root=self.node.root, force=force
        )
