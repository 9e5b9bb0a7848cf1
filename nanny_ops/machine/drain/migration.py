"""Migrate one guest. Success is judged by where the guest is afterwards, since pvesh exits with 0 for a failed task."""

import threading
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import dataclass, field

from nanny_ops.errors import ProxmoxError, ProxmoxGone
from nanny_ops.machine.drain import ha_status
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.drain.journal import MOVING, Journal
from nanny_ops.machine.proxmox import ha, task
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.row import Row, Rows
from nanny_ops.protocol.drain import MAX_TIMEOUT

#: Seconds for a guest to start, and for a lock, such as a backup's, to be released.
START, LOCK_WAIT = 240.0, 900.0


@dataclass
class Migrator:
    """Moves guests until ``deadline`` on the cluster's clock; thread-safe. Every method raises MachineError."""

    cluster: ClusterAccess
    journal: Journal
    deadline: float
    #: Whether no further migration may begin.
    stopped: Callable[[], bool]
    #: A container is down while it moves, and two of them may be one service.
    _one_container: threading.Lock = field(default_factory=threading.Lock)

    @property
    def seconds_left(self) -> float:
        """Return the time until the deadline."""
        return self.deadline - self.cluster.pace.tick()

    def find(self, vmid: int) -> Guest | None:
        """Return where a guest is now; None if not even root can see it."""
        for api in (self.cluster.api, self.cluster.root()):
            for row in Rows.of(api.get("cluster/resources", type="vm")).rows:
                if row.get("vmid") == vmid:
                    return Guest(row["node"], row["type"], vmid)
        return None

    def move(self, vmid: int, target: str) -> str:
        """Move a guest off or onto this node and keep it running or stopped; return a note if it is not as planned."""
        if not self.cluster.wait(lambda: self._is_unlocked(vmid), min(LOCK_WAIT, self.seconds_left)):
            raise ProxmoxError("It is still locked.")
        if (guest := self.find(vmid)) is None:
            return f"Guest {vmid} no longer exists."
        local_node, entry = self.cluster.node, f"{MOVING}{vmid}"
        status = self._status(guest)
        running = status["status"] == "running"
        note = "" if running or entry in self.journal.entries else f"Guest {vmid} was stopped meanwhile."
        due = guest.node != local_node if target == local_node else guest.node == local_node and not note
        with self._one_container if guest.kind == "lxc" else nullcontext():
            try:
                if due and self.stopped():
                    raise ProxmoxError("Its migration was not started.")
                if due:
                    self.journal.add(*([entry] if running else []))
                    self._migrate(guest, target, running=running, managed=ha.manages(status))
            finally:
                if entry in self.journal.entries:  # a failed restart migration leaves its container stopped
                    self.start(vmid)
                    self.journal.remove(entry)
        return note

    def start(self, vmid: int) -> None:
        """Start a guest unless it runs."""
        guest = self.find(vmid)
        if guest is None or (status := self._status(guest))["status"] == "running":
            return
        problem = self._run_task(f"{guest.path}/status/start", START)
        seconds = ha.ROUNDS if ha.manages(status) else 0
        if not self.cluster.wait(lambda: self._status(guest)["status"] == "running", seconds):
            raise ProxmoxError(f"It is stopped on {guest.node} and does not start. {problem}")

    def _migrate(self, guest: Guest, target: str, *, running: bool, managed: bool) -> None:
        options = {"online": 1, "with-local-disks": 1} if guest.kind == "qemu" else {"restart": 1}
        # Killing pvesh would abort the migration, so the deadline only prevents further ones from starting.
        problem = self._run_task(f"{guest.path}/migrate", MAX_TIMEOUT, target=target, **(options if running else {}))
        if managed and not problem:
            self.cluster.wait(lambda: self._ha_busy(guest.vmid) or self.find(guest.vmid) != guest, ha.ROUNDS)
            self.cluster.wait(lambda: not self._ha_busy(guest.vmid), self.seconds_left)
        if self.find(guest.vmid) != Guest(target, guest.kind, guest.vmid):
            raise ProxmoxError(f"It did not move from {guest.node} to {target}. {problem}".strip())

    def _run_task(self, path: str, seconds: float, **parameters: object) -> str:
        """Run a task as root and return its error, empty if it has none."""
        try:
            upid = task.Upid.parse(self.cluster.root(seconds).post(path, **parameters))
            task.follow(self.cluster.api, upid, START, pace=self.cluster.pace)
        except ProxmoxError as error:
            causes = [line.partition("ERROR: ")[2] for line in error.details.get("log", []) if "ERROR: " in line]
            return causes[0][:300] if causes else error.message
        return ""

    def _ha_busy(self, vmid: int) -> bool:
        row = ha_status.read(self.cluster.api).resources.get(vmid)
        return row is not None and row["state"] not in {*ha_status.IDLE, ha.FAILED}

    def _is_unlocked(self, vmid: int) -> bool:
        guest = self.find(vmid)
        try:
            return guest is None or self.stopped() or not self._status(guest).get("lock")
        except ProxmoxGone:  # it has moved between the two requests
            return False

    def _status(self, guest: Guest) -> Row:
        return dict(self.cluster.api.get(f"{guest.path}/status/current"))
