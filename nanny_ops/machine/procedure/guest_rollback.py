"""Check a guest, shut it down, keep its state, roll it back and start it: the steps of every rollback."""

import os
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from nanny_ops.errors import (
    GuestLocked,
    NoQuorum,
    ProxmoxError,
    ProxmoxForbidden,
    ProxmoxGone,
    ProxmoxUnauthorized,
    RollbackInterrupted,
    RollbackUnsafe,
    SnapshotInTheWay,
    TaskFailed,
    TaskLost,
    TaskUnfinished,
)
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.launch.pending_start import PendingStart
from nanny_ops.machine.procedure import failed_rollback, start_check, start_needs
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.kept_state import keeping, method, sharing
from nanny_ops.machine.procedure.kept_state.keeping import Keeper
from nanny_ops.machine.procedure.kept_state.method import Site
from nanny_ops.machine.procedure.outside_state import sources
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.snapshot_record import Records
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import ha, power, snapshot, task, thin_pool
from nanny_ops.machine.proxmox import pending as pending_settings
from nanny_ops.machine.proxmox.guest_location import status_anywhere
from nanny_ops.machine.proxmox.pmxcfs import PMXCFS, Pmxcfs
from nanny_ops.machine.proxmox.power import Guest
from nanny_ops.machine.proxmox.root import ROOT, RootApi
from nanny_ops.machine.proxmox.task import Upid
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.pve.protection import HA_AT_REST, StorageSetup

#: States in which the HA manager keeps a guest stopped.
HA_STOPPED = ("stopped", "disabled")
#: Seconds within which the job's own requests to shut a guest down, and then to stop it, are made.
OWN_STOP = 60 + power.SHUTDOWN + int(power.MARGIN)
#: Seconds for which a guest may stay busy after its shutdown.
AFTER_STOP = 60
#: Attempts to read a guest after a failed task, and seconds between them.
LOOKS, LOOK_PAUSE = 8, 15.0
#: The lock of ``pct mount``, which a failed start can leave too. It prevents a rollback, but no start.
MOUNTED = "mounted"
#: What to say of a task whose end nobody has seen.
LOCKED_MEANWHILE = "The guest is stopped and locked (rollback) until that task has succeeded; see its log."
#: Errors that no waiting mends.
_LASTING = (
    ProxmoxForbidden,
    ProxmoxGone,
    ProxmoxUnauthorized,
    RollbackInterrupted,
    RollbackUnsafe,
    SnapshotInTheWay,
    TaskFailed,
    TaskLost,
    TaskUnfinished,
)


class PoolShort(RollbackUnsafe):
    """A pool of LVM has too little room for a rollback; it may get more, as when a backup removes its snapshot."""


def may_pass(error: ProxmoxError) -> bool:
    """Return whether an obstacle may go away by itself, so that another attempt is safe and may succeed.

    Such are a lock of another task, lost quorum, HA at work, a short thin pool, and a storage or an API that does not
    answer.
    """
    if task.has_ended(error):
        return isinstance(error, GuestLocked | NoQuorum)
    return isinstance(error, PoolShort) or not isinstance(error, _LASTING)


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
    #: Whether the guest may be down because of its patch. What its failed starts have left is then cleared: the HA
    #: state ``error`` and the lock ``mounted``. Otherwise both are a person's business.
    revives: bool = False
    #: Whether a person has requested the rollback. A shared volume then prevents it only while another user runs.
    is_requested: bool = False
    #: Where the state is kept if neither a snapshot nor a stream can hold it.
    backup_storage: str = ""
    root: RootApi = ROOT
    pmxcfs: Path = PMXCFS

    @property
    def has_task(self) -> bool:
        """Return whether a task was started that may have changed the guest."""
        return bool(self.journal.facts.rollback_task)

    @property
    def _site(self) -> Site:
        return Site(pve=self.pve, root=self.root, base=self.name, backup_storage=self.backup_storage)

    def check(self, busy_seconds: float) -> None:
        """Find what would make the rollback fail, before the guest is stopped.

        Raises ProxmoxError, for which see :func:`may_pass`, and StepFailed if the guest is not on this node.
        """
        api, guest = self.pve.api, self.pve.find()
        self._await_free(guest, busy_seconds)
        start_check.check_quorum(api, guest, self.pmxcfs)
        self._check_snapshot(guest)
        status = power.current(api, guest)
        if record := Records(self.directory.parent).named(guest.vmid, self.name):
            sources.check_mounted(record.sources)
        self._check_volumes(guest, status)
        if not self.revives:
            ha.check(guest, status)
        if obstacle := start_check.ha_obstacle(api, self.root, guest, status, states=(*HA_AT_REST, ha.FAILED)):
            raise GuestLocked(obstacle)
        shared = sharing.find(self.pve, self.root, Pmxcfs(self.pmxcfs), self.name)
        if shared.is_in_use and self.is_requested:
            raise RollbackUnsafe(f"{shared.description} Stop the other guests first, so that their data is kept too.")
        if shared.description and not self.is_requested:
            raise RollbackUnsafe(shared.description)
        method.choose(self._site)

    def run(self, *, must_run: bool) -> None:
        """Shut the guest down, keep its state and roll it back, or follow the task that does so already.

        With ``must_run`` the guest starter starts the guest if this job does not.

        Raises RollbackInterrupted, after which the guest must not be started. After any other ProxmoxError its disks
        are unchanged, unless :attr:`has_task` holds: that task may still be running. Raises StepFailed if it has moved.
        """
        api, guest = snapshot.task_reader(self.pve.api, self.root, self.name), self.pve.find()
        if not self.has_task:
            self._begin(guest, must_run=must_run)
        try:
            task.follow(api, Upid.parse(self.journal.facts.rollback_task), self.seconds, pace=self.pve.pace)
        except ProxmoxError as error:
            if not task.has_ended(error):
                raise
            raise self._settle(guest, error) from None
        self.journal.note(rolled_back=True, kept_states=self._kept_states_now(guest))

    def start(self, *, must_run: bool) -> Guest:
        """Start the guest and return it on the node where it runs, which HA may choose. Raises ProxmoxError.

        With ``must_run`` the guest starter goes on trying after a failure.
        """
        api, guest = self.pve.api, self.pve.anywhere()
        try:
            status = power.current(api, guest)
            if self.journal.facts.rolled_back and status.get("lock") != MOUNTED:  # the lock may outlast the task
                power.await_idle(api, guest, snapshot.IDLE, pace=self.pve.pace)
            if status.get("status") != "running":
                power.start(api, guest, pace=self.pve.pace)
            elif must_run and ha.state(status) == "request_stop":  # the job has given up before HA carried out its stop
                self._request_of_ha(guest, "started")
        except ProxmoxError:
            if must_run:
                self._note_start(guest, 0)
            raise
        self._forget_start()
        return power.locate(api, guest)

    def _await_free(self, guest: Guest, seconds: float) -> None:
        """Wait until the guest has neither a lock nor a task. Raises GuestLocked, RollbackUnsafe, ProxmoxError."""
        api = self.pve.api
        try:
            power.await_idle(api, guest, seconds, pace=self.pve.pace)
        except GuestLocked:
            lock = power.current(api, guest).get("lock")
            if not lock or power.running_task(api, guest):
                raise
            if lock == failed_rollback.LOCK:
                way_out = failed_rollback.way_out(api, guest, self.name)
                raise RollbackUnsafe(f"An earlier rollback failed and left the {guest} locked. {way_out}") from None
            if lock == MOUNTED and self.revives and not os.path.ismount(f"/var/lib/lxc/{guest.vmid}/rootfs"):
                self.root.unlock(guest)
            elif not snapshot.clear_own_lock(api, guest, self.root):
                raise

    def _check_snapshot(self, guest: Guest) -> None:
        """Raise RollbackUnsafe if the snapshot is gone or incomplete. Raises SnapshotInTheWay, ProxmoxError."""
        states = {found.name: found.state for found in snapshot.list_snapshots(self.pve.api, guest)}
        if self.name not in states:
            raise RollbackUnsafe(f"The {guest} has no snapshot {self.name} any more.")
        if states[self.name]:
            raise RollbackUnsafe(f"Snapshot {self.name} is incomplete, since its creation or removal failed.")
        snapshot.check_newest(self.pve.api, guest, self.name)

    def _check_volumes(self, guest: Guest, status: dict[str, Any]) -> None:
        """Raise RollbackUnsafe if a volume would be lost or missed, and ProxmoxError if a storage is not active."""
        api = self.pve.api
        conf = api.get(f"{guest.path}/snapshot/{self.name}/config") or {}  # the rollback restores it
        # A guest that runs has to start again. One that is down is no worse off without its ISO image or hook script.
        is_running = status.get("status") == "running"
        volumes = start_check.needed_volumes(conf) if is_running else snapshot.disks_of(guest, conf)
        start_check.check_storages(api, self.root, guest, volumes)
        if missing := start_check.missing_file(api, self.root, guest, volumes):
            raise RollbackUnsafe(
                f"The {guest} would not start after the rollback, since its snapshot needs the file {missing}. Put "
                "that file back; or stop the guest, roll it back, and remove the file from its configuration."
            )
        # Only root's lists prove that something is gone, since a token's lists of bridges and mappings are filtered.
        is_in_doubt = is_running and start_needs.missing(api, guest, conf)
        if is_in_doubt and (lacking := start_needs.missing(self.root, guest, conf)):
            raise RollbackUnsafe(
                f"The {guest} would not start after the rollback, since its snapshot needs {lacking}, which the node "
                "lacks. Put that back; or stop the guest, roll it back, and correct its configuration."
            )
        if status.get("status") == "stopped" and (advice := thin_pool.lost_volume_advice(api, guest, self.name)):
            raise RollbackUnsafe(f"A rollback needs all volumes of the {guest}. {advice}")
        if obstacle := thin_pool.rollback_obstacle(api, guest):
            raise PoolShort(obstacle)
        if guest.kind == "qemu":
            self._check_room_beside_wiped(guest, snapshot.disks_of(guest, conf))

    def _check_room_beside_wiped(self, guest: Guest, disks: list[str]) -> None:
        """Raise PoolShort if new volumes do not fit beside the old ones; the task would leave the VM locked."""
        for name, row in snapshot.read_storage_options(self.pve.api).items():
            if not (needed := StorageSetup.of(row).rollback_claim(disks)):
                continue
            free = start_check.read_storage(self.pve.api, self.root, guest, name).free
            if free is None or free < needed:
                left = "its free space is unknown" if free is None else f"it has {free >> 20} MiB"
                raise PoolShort(
                    f"Storage {name} wipes removed volumes, so a rollback of the {guest} needs {needed >> 20} MiB "
                    f"there, but {left}. Make room, or switch off 'Wipe Removed Volumes' for the rollback."
                )

    def _begin(self, guest: Guest, *, must_run: bool) -> None:
        status = power.current(self.pve.api, guest)
        file = self.directory.parent.parent / pending_settings.FOLDER / f"{guest.vmid}.{int(self.now())}.json"
        if changes := pending_settings.preserve(self.pve.api, guest, file):
            self.journal.note(pending_changes=changes)
        if must_run:
            self._note_start(guest, OWN_STOP)
        if ha.manages(status):
            self._stop_through_ha(guest, status, must_run=must_run)
        elif status.get("status") != "stopped":
            self._shut_down(guest)
        # An earlier attempt has kept the same state, unless the guest has run since.
        is_kept = any(state.before == "rollback" for state in self.journal.facts.kept_states)
        if not is_kept or status.get("status") != "stopped":
            self._keep_state(guest)
        self.journal.note(rollback_task=snapshot.begin_rollback(self.pve.api, guest, self.name, self.root).text)

    def _shut_down(self, guest: Guest) -> None:
        """Shut the guest down, so that no write comes after the kept state; stop one that does not react."""
        try:
            power.shutdown(self.pve.api, guest, force=True, pace=self.pve.pace)
        except TaskFailed:
            power.stop(self.pve.api, guest, pace=self.pve.pace)

    def _keep_state(self, guest: Guest) -> None:
        """Keep the state. Raises StateNotKept, and GuestLocked if somebody has started the guest meanwhile."""
        site, jobs_dir = self._site, self.directory.parent
        keeper = Keeper(site=site, journal=self.journal, jobs_dir=jobs_dir, job_id=self.job_id, now=self.now())
        keeping.keep(keeper, method.choose(site), "rollback")
        if power.current(self.pve.api, guest).get("status") != "stopped":
            raise GuestLocked(f"The {guest} was started while its state was being kept.")

    def _kept_states_now(self, guest: Guest) -> list[KeptState]:
        """Return the kept states, and mark the snapshots that the rollback has destroyed."""
        states = self.journal.facts.kept_states
        try:
            whole = {found.name for found in snapshot.list_snapshots(self.pve.api, guest) if not found.state}
        except ProxmoxError:  # the guest has to start, and the node's next report lists its snapshots
            return states
        return [replace(one, is_lost=one.method == "snapshot" and one.name not in whole) for one in states]

    def _stop_through_ha(self, guest: Guest, status: dict[str, Any], *, must_run: bool) -> None:
        """Have HA keep the guest stopped. Raises ProxmoxError; StepFailed if HA has moved it meanwhile."""
        if status.get("status") != "stopped" and ha.state(status) != ha.FAILED:
            self._shut_down(guest)
        elif must_run or ha.state(status) not in HA_STOPPED:
            # Proxmox VE refuses to stop a guest that is down, although HA may keep trying to start it.
            self._request_of_ha(guest, "stopped")
            self._await_ha_stopped(guest)
        try:
            self.pve.find()
        except StepFailed:
            if must_run:
                self._request_of_ha(guest, "started")
                self._forget_start()
            raise
        self._await_free(guest, AFTER_STOP)

    def _request_of_ha(self, guest: Guest, state: str) -> None:
        ha.restore_state(self.pve.api, guest, state, pace=self.pve.pace, local_api=self.root)

    def _await_ha_stopped(self, guest: Guest) -> None:
        """Wait until HA has given up its attempts to start the guest. Raises GuestLocked, ProxmoxError."""
        pace = self.pve.pace
        until = pace.tick() + ha.ROUNDS
        while (state := ha.state(status_anywhere(self.pve.api, guest))) not in HA_STOPPED:
            if pace.tick() >= until:
                raise GuestLocked(f"The HA manager is busy with the {guest} ({state}).")
            if state == ha.FAILED:  # its last attempt was under way
                self._request_of_ha(guest, "stopped")
            pace.sleep(ha.PAUSE)

    def _settle(self, guest: Guest, failure: ProxmoxError) -> ProxmoxError:
        """Return the error for a failed task, and record whether the guest may be started."""
        for _ in range(LOOKS):
            try:
                error = failed_rollback.settle(self.pve.api, self.root, guest, self.name, failure)
            except ProxmoxError:
                self.pve.pace.sleep(LOOK_PAUSE)
                continue
            if isinstance(error, RollbackInterrupted):
                # The starter would start it on half of its disks as soon as the admin unlocks it. The task stays in
                # the journal, so that another supervisor reports the same error.
                self._forget_start()
            else:
                self.journal.note(rollback_task="")
            return error
        return failed_rollback.unseen(self.pve.api, guest, self.name, failure)

    def _note_start(self, guest: Guest, own_seconds: int) -> None:
        """Record that the guest has to run; a stop within ``own_seconds`` is this job's."""
        pending = PendingStart(vmid=guest.vmid, kind=guest.kind, order_id=self.job_id, since=self.now() + own_seconds)
        pending_start.add(pending_start.folder_of(self.directory.parent), pending)

    def _forget_start(self) -> None:
        pending_start.remove(pending_start.folder_of(self.directory.parent), self.pve.vmid)
