"""Check, stop, roll back and start a guest: the steps that a patch's rollback and an ordered one share."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.errors import GuestLocked, ProxmoxError
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.launch.pending_start import PendingStart
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.proxmox import ha, power, snapshot, task
from nanny_ops.machine.proxmox.power import Guest
from nanny_ops.machine.proxmox.task import Upid

#: States in which the HA manager does nothing with a guest by itself.
HA_AT_REST = ("", "started", "stopped", "disabled", "ignored")
#: Seconds within which the job's own request to stop an HA guest is made.
HA_STOP = 60


@dataclass(frozen=True, kw_only=True)
class GuestRollback:
    """The rollback of one guest to one snapshot; the journal has its task, so that another supervisor can follow it."""

    pve: PveGuest
    name: str
    journal: Journal
    #: The job's folder, and its ID.
    directory: Path
    job_id: str
    #: Time limit of the task in seconds.
    seconds: float
    now: Callable[[], float]

    @property
    def has_task(self) -> bool:
        """Return whether a task was started that is not known to have failed."""
        return bool(self.journal.facts.rollback_task)

    def check(self, busy_seconds: float) -> None:
        """Find what Proxmox VE would refuse, before the guest is stopped. Raises SnapshotInTheWay, ProxmoxError."""
        api, guest = self.pve.api, self.pve.find()
        power.await_idle(api, guest, busy_seconds, pace=self.pve.pace)
        snapshot.check_newest(api, guest, self.name)
        ha.check(guest, status := power.current(api, guest))
        if ha.state(status) not in HA_AT_REST:
            raise GuestLocked(f"The HA manager is at work on the {guest} ({ha.state(status)}).")

    def run(self, *, must_run: bool) -> None:
        """Stop the guest and roll it back, or follow the task that does so already. Raises ProxmoxError.

        If :attr:`has_task` holds after an error, the task may still be running. With ``must_run`` the guest starter
        starts the guest if this job does not.
        """
        api, guest = self.pve.api, self.pve.find()
        if not self.has_task:
            self._begin(guest, must_run=must_run)
        try:
            task.follow(api, Upid.parse(self.journal.facts.rollback_task), self.seconds, pace=self.pve.pace)
        except ProxmoxError as error:
            if task.has_ended(error):
                self.journal.note(rollback_task="")
            raise
        self.journal.note(rolled_back=True)

    def start(self, *, must_run: bool) -> None:
        """Start the guest; with ``must_run`` the guest starter goes on trying after a failure. Raises ProxmoxError."""
        api, guest = self.pve.api, self.pve.find()
        try:
            if self.journal.facts.rolled_back:  # the lock may outlast the task
                power.await_idle(api, guest, snapshot.IDLE, pace=self.pve.pace)
            power.start(api, guest, pace=self.pve.pace)
        except ProxmoxError:
            if must_run:
                self._note_start(guest, 0)
            raise
        pending_start.remove(pending_start.folder_of(self.directory.parent), guest.vmid)

    def _begin(self, guest: Guest, *, must_run: bool) -> None:
        status = power.current(self.pve.api, guest)
        if must_run:
            self._note_start(guest, HA_STOP if ha.manages(status) else 0)
        # The task stops the guest behind the back of HA, which would try to start it and then relocate it.
        if ha.manages(status) and (status.get("status") != "stopped" or ha.state(status) == "started"):
            power.stop(self.pve.api, guest, pace=self.pve.pace)
        self.journal.note(rollback_task=snapshot.begin_rollback(self.pve.api, guest, self.name).text)

    def _note_start(self, guest: Guest, own_seconds: int) -> None:
        """Record that the guest has to run; a stop within ``own_seconds`` is this job's."""
        pending = PendingStart(vmid=guest.vmid, kind=guest.kind, order_id=self.job_id, since=self.now() + own_seconds)
        pending_start.add(pending_start.folder_of(self.directory.parent), pending)
