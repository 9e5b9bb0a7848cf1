"""Find new failed tasks of nodes, and guests with new tasks."""

from collections.abc import Mapping, Sequence
from typing import Any

from nanny_ops.machine.proxmox import cluster
from nanny_ops.machine.proxmox.guest import whole
from nanny_ops.machine.proxmox.task import READ_ONLY_TASKS

#: Maximum number of tasks in a request.
LIMIT = 500
#: Tasks that do not change a guest.
_READ_ONLY = READ_ONLY_TASKS | {"aptupdate", "download"}


class TaskList:
    """The known tasks of each node; times of a node are only compared with each other, not with our clock."""

    def __init__(self) -> None:
        """Start without known tasks."""
        self._since: dict[str, int] = {}
        self._seen: dict[str, set[str]] = {}

    def question(self, node: str) -> dict[str, Any]:
        """Return the request parameters for a node's tasks."""
        since = {"since": self._since[node]} if node in self._since else {}
        return {"source": "all", "limit": LIMIT, **since}

    def store(self, node: str, entries: Sequence[Mapping[str, Any]]) -> tuple[list[dict[str, Any]], set[int]]:
        """Return the tasks that have failed since the last call, and the guests of tasks that have ended."""
        first, seen = node not in self._since, self._seen.get(node, set())
        ended = [entry for entry in entries if entry.get("endtime") and str(entry["upid"]) not in seen]
        running = [whole(entry.get("starttime")) for entry in entries if not entry.get("endtime")]
        newest = max((whole(entry.get("starttime")) for entry in entries), default=self._since.get(node, 0))
        # The next list must include running tasks again, so that their end is seen.
        self._since[node] = min([newest, *running])
        self._seen[node] = {
            str(entry["upid"])
            for entry in entries
            if entry.get("endtime") and whole(entry.get("starttime")) >= self._since[node]
        }
        touched = {whole(entry.get("id")) for entry in ended if entry.get("type") not in _READ_ONLY} - {0}
        return [cluster.task(entry) for entry in ended if cluster.failed(entry)], set() if first else touched
