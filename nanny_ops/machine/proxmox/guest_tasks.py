"""Remember the tasks that have created, restored, rolled back or destroyed the guest under each VMID."""

from collections.abc import Iterable, Mapping
from typing import Any

from nanny_ops.machine.proxmox import cluster
from nanny_ops.machine.proxmox.guest import to_int

#: The fields of ``GuestTasks`` by type of task. A clone is missing, since its task has the VMID of the source.
_FIELDS = {
    "vzcreate": "created_at",
    "qmcreate": "created_at",
    "vzrestore": "restored_at",
    "qmrestore": "restored_at",
    "vzrollback": "rolled_back_at",
    "qmrollback": "rolled_back_at",
    "vzdestroy": "destroyed_at",
    "qmdestroy": "destroyed_at",
}
#: VMIDs that are remembered; the one whose task was seen first is dropped first.
MAX_VMIDS = 10_000


class LastTasks:
    """The last such tasks since the agent's start, and those that the nodes still listed then."""

    def __init__(self) -> None:
        """Start without known tasks."""
        self._by_vmid: dict[int, dict[str, int]] = {}

    def store(self, entries: Iterable[Mapping[str, Any]]) -> None:
        """Take the successful tasks from a node's list."""
        for entry in entries:
            name = _FIELDS.get(str(entry.get("type")))
            if name is None or not entry.get("endtime") or cluster.failed(entry):
                continue
            last = self._by_vmid.setdefault(to_int(entry.get("id")), {})
            last[name] = max(last.get(name, 0), to_int(entry.get("starttime")))
            if len(self._by_vmid) > MAX_VMIDS:
                del self._by_vmid[next(iter(self._by_vmid))]

    def fields_of(self, vmid: int) -> dict[str, Any]:
        """Return the fields for the report of a guest; none if no task is known."""
        return {"last_tasks": dict(self._by_vmid[vmid])} if vmid in self._by_vmid else {}
