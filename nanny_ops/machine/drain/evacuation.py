"""Take a node out of service and put it back. Both may be repeated: they do what is left to do."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from functools import partial
from pathlib import Path

from nanny_ops.errors import MachineError, ProxmoxError
from nanny_ops.machine import target_lock
from nanny_ops.machine.drain import ha_status
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.drain.gate import ceph_status
from nanny_ops.machine.drain.journal import HA_MODE, HOME, NOOUT, Journal
from nanny_ops.machine.drain.migration import Migrator
from nanny_ops.machine.proxmox import ha
from nanny_ops.protocol.drain import DrainSpec, GuestMove

FLAG = "cluster/ceph/flags/noout"
#: Seconds without a migration after which the HA manager is not expected to begin one; it decides every ten.
HA_TIMEOUT = 60.0


class Evacuation:
    """One order at work; ``problems`` and ``notes`` collect sentences for its result."""

    def __init__(self, directory: Path, spec: DrainSpec, cluster: ClusterAccess) -> None:
        """Read the journal. Raises MachineError, OSError."""
        self.problems: list[str] = []
        self.notes: list[str] = []
        #: Guests that the reboot has stopped; they stay in the journal until they run.
        self._unstarted: set[int] = set()
        self._directory, self._spec, self._cluster = directory, spec, cluster
        self._journal = Journal(directory.parent, spec.maintenance_id)
        self._migrator = Migrator(cluster, self._journal, cluster.pace.tick() + spec.timeout_seconds, self._stopped)

    @property
    def cancelled(self) -> bool:
        """Return whether the order was cancelled."""
        return (self._directory / "cancel").exists()

    @property
    def timed_out(self) -> bool:
        """Return whether the order's time is over."""
        return self._migrator.seconds_left <= 0

    def evacuate(self) -> None:
        """Set noout and move the guests away, until the first failure. Raises MachineError, OSError."""
        cluster, journal = self._cluster, self._journal
        rows = cluster.api.get("cluster/resources", type="vm")
        local_vmids = {int(row["vmid"]) for row in rows if row["node"] == cluster.node}
        journal.add(*(f"{HOME}{vmid}" for vmid in local_vmids.intersection(self._spec.guests)))
        if ceph_status(cluster) is not None and not cluster.api.get(FLAG):
            journal.add(NOOUT)
            cluster.root().put(FLAG, value=1)
        self._move_all([move for move in self._spec.moves if move.vmid in journal.guests])
        if not cluster.standalone and not self.problems:
            self._enter_ha_mode()

    def restore(self) -> None:
        """Undo the evacuation; one guest's failure does not keep the others away. Raises MachineError, OSError."""
        cluster, journal = self._cluster, self._journal
        # These first: a container that moves may be the only other member of their service.
        self._unstarted = set(journal.guests).intersection(self._spec.guests)
        for vmid in sorted(self._unstarted):
            self._attempt(f"Guest {vmid}", partial(self._start, vmid))
        if HA_MODE in journal.entries:
            self._attempt("HA", self._leave_ha_mode)
        self._move_all([GuestMove(vmid=vmid, target=cluster.node) for vmid in journal.guests])
        if NOOUT in journal.entries:
            cluster.root().put(FLAG, value=0)
            journal.remove(NOOUT)

    def _stopped(self) -> bool:
        return self.cancelled or self.timed_out or (self._spec.action == "evacuate" and bool(self.problems))

    def _attempt(self, subject: str, work: Callable[[], None]) -> None:
        try:
            work()
        except MachineError as error:
            self.problems.append(f"{subject}: {error.message}")

    def _start(self, vmid: int) -> None:
        self._migrator.start(vmid)
        self._unstarted.remove(vmid)

    def _move_all(self, moves: list[GuestMove]) -> None:
        with ThreadPoolExecutor(self._spec.parallel) as pool:
            list(pool.map(lambda move: self._attempt(f"Guest {move.vmid}", lambda: self._move(move)), moves))

    def _move(self, move: GuestMove) -> None:
        directory, returning = self._directory, self._spec.action == "restore"
        with nullcontext() if returning else target_lock.for_job(directory.parent, directory.name, move.vmid):
            if note := self._migrator.move(move.vmid, move.target):
                self.notes.append(note)
        if returning and move.vmid not in self._unstarted:
            self._journal.remove(f"{HOME}{move.vmid}")

    def _enter_ha_mode(self) -> None:
        """Enter it even without managed guests here, so that the manager sends none during the maintenance."""
        node, status = self._cluster.node, self._ha()
        if not status.resources:
            return
        if unplanned := sorted(set(status.active_on(node)) - set(self._spec.guests)):
            raise ProxmoxError(f"The HA manager would move guests that are not in the plan: {unplanned}.")
        if status.modes.get(node) != ha_status.MAINTENANCE and not self._stopped():
            self._journal.add(HA_MODE)
            self._set_ha_mode(enabled=True)
        if not self._await_ha(lambda status: not status.active_on(node)):
            left = ", ".join(map(str, self._ha().active_on(node))) or "its guests"
            raise ProxmoxError(f"The HA manager has not moved {left}; see 'ha-manager status' and the HA rules.")

    def _leave_ha_mode(self) -> None:
        """Leave it and let the manager bring its guests back; those that it does not are migrated afterwards."""
        self._set_ha_mode(enabled=False)
        node, guests = self._cluster.node, set(self._journal.guests)
        self._await_ha(
            lambda status: all(status.resources[vmid]["node"] == node for vmid in guests & {*status.resources})
        )
        self._journal.remove(HA_MODE)

    def _set_ha_mode(self, *, enabled: bool) -> None:
        cluster, verb = self._cluster, "enable" if enabled else "disable"
        cluster.output("ha-manager", "crm-command", "node-maintenance", verb, cluster.node)
        wanted = (ha_status.MAINTENANCE,) if enabled else ("active", "idle")
        if not cluster.wait(lambda: self._ha().modes.get(cluster.node) in wanted, ha.ROUNDS):
            raise ProxmoxError(f"The HA manager did not {verb} the maintenance mode; see 'ha-manager status'.")

    def _await_ha(self, reached: Callable[[ha_status.HaStatus], bool]) -> bool:
        """Wait until the manager is idle in a wanted state; give up when it makes no more moves."""
        tick = self._cluster.pace.tick
        last_move, done = tick(), False

        def over() -> bool:
            nonlocal last_move, done
            status = self._ha()
            moving = any(row["state"] != ha.FAILED for row in status.busy)
            last_move, done = tick() if moving else last_move, reached(status) and not moving
            return done or self.cancelled or tick() - last_move > HA_TIMEOUT

        self._cluster.wait(over, self._migrator.seconds_left)
        return done

    def _ha(self) -> ha_status.HaStatus:
        return ha_status.read(self._cluster.api)
