"""Migrate one guest, and undo a migration that fails.

Success is judged by where the guest is afterwards and whether it runs: pvesh exits with 0 for a failed task, and the
task of an HA guest only queues a request.
"""

import threading
from collections.abc import Callable
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TypeVar

from nanny_ops.errors import MachineError, ProxmoxError
from nanny_ops.machine.drain import guest_task, ha_status
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.drain.journal import MOVING, Journal
from nanny_ops.machine.proxmox import ha
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.row import Row, Rows
from nanny_ops.protocol.drain import MAX_TIMEOUT

#: Seconds for a guest to start, and for a lock, such as a backup's, to be released.
START, LOCK_WAIT = 240.0, 900.0
#: Seconds that a guest which may be down is waited for, even after the deadline or a cancellation.
GRACE = 900.0
#: The cause of a restart migration that gave up on the shutdown; the shutdown itself goes on.
_SLOW = "container did not stop"
T = TypeVar("T")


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
            for row in Rows.of(_twice(partial(api.get, "cluster/resources", type="vm"))).rows:
                if row.get("vmid") == vmid:
                    return Guest(row["node"], row["type"], vmid)
        return None

    def runs(self, vmid: int) -> bool:
        """Return whether a guest runs, wherever it is."""
        return self._status(vmid).get("status") == "running"

    def uptime(self, vmid: int) -> float:
        """Return the seconds since a guest has started; 0 if it does not run."""
        return float(self._status(vmid).get("uptime", 0))

    def move(self, vmid: int, target: str, failed: Callable[[], None] = lambda: None) -> str:
        """Move a guest off or onto this node and keep it running or stopped; return a note if it is not as planned.

        ``failed`` is called before a failure is undone, so that no other guest goes down meanwhile.
        """
        if not self.cluster.wait(
            lambda: self.stopped() or not self._status(vmid).get("lock"), min(LOCK_WAIT, self.seconds_left)
        ):
            raise ProxmoxError("The guest is still locked.")
        first = self.find(vmid)
        with self._one_container if first and first.kind == "lxc" else nullcontext():
            self.cluster.wait(lambda: not self._ha_busy(vmid) or self.stopped(), self.seconds_left)
            if (guest := self.find(vmid)) is None:
                self.journal.end_move(vmid)
                return f"Guest {vmid} no longer exists."
            local_node, left_down = self.cluster.node, vmid in self.journal.vmids(MOVING)
            note = "" if left_down or self.runs(vmid) else f"Guest {vmid} was stopped meanwhile."
            due = guest.node != local_node if target == local_node else guest.node == local_node and not note
            if due and not self.stopped():
                return self._move(guest, target, failed, to_run=not note) or note
            if left_down:
                self.start(vmid)
            if due:
                raise ProxmoxError("The migration was not started.")
            return note

    def start(self, vmid: int) -> None:
        """Start a guest unless it runs, and note how long a move has left it down."""
        _twice(partial(self._start, vmid))

    def _start(self, vmid: int) -> None:
        if not self.runs(vmid) and (guest := self.find(vmid)):
            managed = self._clear_ha_error(guest)
            request, problem = guest_task.run(self.cluster, f"{guest.path}/status/start", START)
            if managed and request and not problem:
                self.cluster.wait(lambda: self.runs(vmid) or ha.state(self._status(vmid)) == ha.FAILED, GRACE)
                problem = guest_task.cause_since(self.cluster, request, [guest.node])
            if not self.runs(vmid):
                raise ProxmoxError(f"The guest is stopped on {self._node(vmid)} and did not start{_because(problem)}")
        self.journal.end_move(vmid, up_since=self.cluster.now() - self.uptime(vmid))

    def _move(self, guest: Guest, target: str, failed: Callable[[], None], *, to_run: bool) -> str:
        vmid, slow = guest.vmid, False
        if running := self.runs(vmid):
            self.start(vmid)  # closes the entry of an earlier attempt
            self.journal.begin_move(vmid, self.cluster.now())
        try:
            problem = self._migrate(guest, target, to_run=to_run)
            if slow := _SLOW in problem and not ha.manages(self._status(vmid)):
                problem = self._migrate_when_stopped(guest, target)
            if not problem and to_run and not running:
                self.start(vmid)
        except MachineError as error:
            problem = error.message
        if not problem:
            self.journal.end_move(vmid)
            return f"Guest {vmid} was slow to shut down." if slow else ""
        failed()
        if slow and _SLOW in problem:  # its entry stays, so that a later order starts it
            outcome = f"The guest was asked to shut down and may still do so; check its state on {guest.node}."
        else:
            outcome = self._undo(guest) if to_run else ""
        raise ProxmoxError(
            f"The guest was not migrated from {guest.node} to {target}{_because(problem)} {outcome}".strip()
        )

    def _migrate(self, guest: Guest, target: str, *, to_run: bool) -> str:
        """Migrate a guest; return why it is not on the target as running or stopped as it was, else nothing."""
        vmid, running = guest.vmid, self.runs(guest.vmid)
        managed = self._clear_ha_error(guest) if to_run and not running else ha.manages(self._status(vmid))
        options = {"online": 1, "with-local-disks": 1} if guest.kind == "qemu" else {"restart": 1}
        # Killing pvesh would abort the migration, so the deadline only prevents further ones from starting.
        request, problem = guest_task.run(
            self.cluster, f"{guest.path}/migrate", MAX_TIMEOUT, target=target, **(options if running else {})
        )
        if queued := managed and not problem:
            self.cluster.wait(lambda: self._ha_busy(vmid) or self.find(vmid) != guest, ha.ROUNDS)
            self.cluster.wait(lambda: not self._ha_busy(vmid), max(GRACE, self.seconds_left))
        if self._node(vmid) == target and (not running or self.runs(vmid)):
            return ""
        if queued and request:
            problem = guest_task.cause_since(self.cluster, request, [guest.node, target])
        return problem or (
            "the HA manager did not migrate the guest; check the HA rules" if queued else "the guest stopped"
        )

    def _migrate_when_stopped(self, guest: Guest, target: str) -> str:
        if not self.cluster.wait(lambda: not self.runs(guest.vmid), GRACE):
            return _SLOW
        if not (problem := self._migrate(guest, target, to_run=True)):
            problem = guest_task.run(self.cluster, f"{Guest(target, guest.kind, guest.vmid).path}/status/start", START)[
                1
            ]
        return problem

    def _undo(self, origin: Guest) -> str:
        """Make a guest run again, on the node on which it ran unless it runs elsewhere; return where it is."""
        vmid = origin.vmid
        try:
            with suppress(MachineError):  # then it may at least start where it is
                _twice(partial(self._return, origin))
            self.start(vmid)
            return f"The guest is running on {self._node(vmid)}."
        except MachineError as error:
            return error.message

    def _return(self, origin: Guest) -> None:
        guest = self.find(origin.vmid)
        if guest is None or guest == origin or self.runs(guest.vmid):
            return
        if problem := self._migrate(guest, origin.node, to_run=True):
            raise ProxmoxError(problem)

    def _clear_ha_error(self, guest: Guest) -> bool:
        """Clear the state ``error``, in which the manager ignores requests; return whether it manages the guest."""
        status = self._status(guest.vmid)
        if ha.state(status) == ha.FAILED:
            root = self.cluster.root()
            ha.restore_state(root, guest, "disabled", pace=self.cluster.pace, local_api=root)
        return ha.manages(status)

    def _ha_busy(self, vmid: int) -> bool:
        row = _twice(partial(ha_status.read, self.cluster.api)).resources.get(vmid)
        return row is not None and row["state"] not in {*ha_status.IDLE, ha.FAILED}

    def _node(self, vmid: int) -> str:
        return guest.node if (guest := self.find(vmid)) else "no node"

    def _status(self, vmid: int) -> Row:
        """Return a guest's status; it is empty if the guest no longer exists."""

        def read() -> Row:
            guest = self.find(vmid)
            return dict(self.cluster.api.get(f"{guest.path}/status/current")) if guest else {}

        return _twice(read)  # also if it moves between the two requests


def _twice(work: Callable[[], T]) -> T:
    """Repeat what has failed once, so that one lost request leaves no guest down."""
    try:
        return work()
    except MachineError:
        return work()


def _because(problem: str) -> str:
    return f": {problem.rstrip('.')}." if problem else "."
