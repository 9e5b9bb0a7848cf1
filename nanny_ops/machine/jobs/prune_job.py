"""Remove snapshots and backups of nanny-ops from one guest in turn, and record the result of each.

Removal is idempotent, so if a process is killed, the next one simply continues.
"""

import contextlib
import logging
import os
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from nanny_ops.errors import GuestLeftLocked, GuestLocked, MachineError, ProxmoxError, SnapshotHeld
from nanny_ops.machine.interface.verbs import JobResult, ProxmoxAccess, PruneJob
from nanny_ops.machine.launch import job_store
from nanny_ops.machine.procedure import access, preflight
from nanny_ops.machine.procedure.applications.removal import remove_replaced
from nanny_ops.machine.procedure.kept_state import expiry
from nanny_ops.machine.procedure.pve_guest import PveGuest, local_node
from nanny_ops.machine.procedure.snapshot_record import BACKUPS, KEPT_STATES, Records
from nanny_ops.machine.procedure.step_error import StepFailed, to_step_failed
from nanny_ops.machine.proxmox import backup, power, snapshot, zfs_stream
from nanny_ops.machine.proxmox.power import Guest
from nanny_ops.machine.proxmox.root import ROOT, RootApi
from nanny_ops.machine.proxmox.snapshot import Snapshot
from nanny_ops.machine.proxmox.task import Pace, Upid
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.kept_state import is_kept_state, method_of
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.prune import REASON_CAP, Doomed, Removal, RemovalOutcome
from nanny_ops.protocol.snapshot import PREFIX, backup_name, maker_of
from nanny_ops.protocol.text.plural import counted

log = logging.getLogger(__name__)
#: Seconds to wait for a busy guest before the first removal.
BUSY = 300.0
#: Minimum seconds to wait for a task, however late it was started.
MIN_TASK_TIMEOUT = 60.0
#: Final results of a snapshot, which the next process need not retry.
_SETTLED = ("removed", "gone", "refused")

Connect = Callable[[ProxmoxAccess], access.ApiClient]


@dataclass
class PruneRun:
    """One running prune order."""

    directory: Path
    job: PruneJob
    connect: Connect = access.connect
    pace: Pace = field(default_factory=Pace)
    removals: list[Removal] = field(default_factory=list)
    #: Returns the guest as a place where programs run; only the removal of images needs it.
    inside: Callable[[], Target] | None = None
    root: RootApi = ROOT

    def __post_init__(self) -> None:
        """Load the progress of an earlier process."""
        self.records = Records(self.directory.parent)
        self.backups = Records(self.directory.parent, BACKUPS)
        self.kept_states = Records(self.directory.parent, KEPT_STATES)
        before = job_store.read_result(self.directory, job_store.PARTIAL)
        self.removals = [removal for removal in before.removals if removal.outcome in _SETTLED] if before else []

    def execute(self, busy: str = "") -> JobResult:
        """Finish the order and return its result; ``busy`` is the reason if nothing can be done now."""
        try:
            outcome, reason = (Outcome.BLOCKED, f"{busy} Nothing more was removed.") if busy else self._execute()
        except (StepFailed, MachineError) as error:
            problem = (error if isinstance(error, StepFailed) else to_step_failed(error)).problem
            outcome, reason = problem.outcome, problem.reason
        settled = {removal.name for removal in self.removals}
        left = [snapshot.name for snapshot in self.job.snapshots if snapshot.name not in settled]
        self.removals += [Removal(name=name, outcome="left", reason=reason[:REASON_CAP]) for name in left]
        if left and any(removal.outcome == "removed" for removal in self.removals):
            outcome = Outcome.PARTIAL
        return JobResult(outcome=outcome.value, reason=reason[:REASON_CAP], removals=self.removals)

    def _execute(self) -> tuple[Outcome, str]:
        """Remove the order's snapshots and summarize. Raises StepFailed, MachineError."""
        credentials = access.read(self.directory.parent)
        if credentials is None:
            message = "Removing snapshots needs access to the Proxmox VE API, which is not set up for jobs here."
            raise StepFailed(Outcome.NO_PROXMOX, message)
        with contextlib.closing(self.connect(credentials.access)) as api:
            until = self.pace.tick() + self.job.timeout_seconds
            node = credentials.node or local_node(api, os.uname().nodename.partition(".")[0])
            pve = PveGuest(api, node, self.job.vmid, self.pace)
            guest = pve.find()
            _await_idle(pve, self.root, self.pace)
            preflight.check_quorum(api, credentials.pmxcfs)
            # A stream goes before the snapshot that it needs.
            for snapshot in sorted(self.job.snapshots, key=lambda one: not is_kept_state(one.name)):
                if snapshot.name in {done.name for done in self.removals}:
                    continue
                if (self.directory / "cancel").exists():
                    raise StepFailed(Outcome.CANCELLED, "The task was cancelled.")
                left = until - self.pace.tick()
                if left <= 0:
                    raise StepFailed(
                        Outcome.TIMED_OUT, f"{self.job.timeout_seconds} s passed before this snapshot's turn."
                    )
                self._remove(pve, guest, snapshot, max(MIN_TASK_TIMEOUT, left))
        self._remove_images()
        with contextlib.suppress(OSError):  # the next patch tries again
            expiry.remove_old_pending_changes(self.directory.parent, time.time())
        return self._summary()

    def _remove_images(self) -> None:
        """Remove the images that the patches of the removed snapshots have replaced; a stopped guest keeps them."""
        gone = {removal.name for removal in self.removals if removal.outcome in ("removed", "gone")}
        ids = [image for item in self.job.snapshots if item.name in gone for image in item.images]
        if ids and self.inside is not None:
            with contextlib.suppress(MachineError):  # the next patch tries again
                removed = remove_replaced(self.inside(), ids)
                log.info("event=images_removed job=%s count=%d", self.job.job_id, len(removed))

    def _remove(self, pve: PveGuest, guest: Guest, candidate: Doomed, seconds: float) -> None:
        """Remove one snapshot if it exists and its description names the operation given in the order.

        Waits ``seconds`` for its task: merging a disk of terabytes takes long. Raises GuestLeftLocked.
        """
        try:
            if candidate.volume:
                self._remove_backup(pve, guest, candidate, seconds)
                return
            if is_kept_state(candidate.name) and method_of(candidate.name) == "stream":
                self._remove_stream(candidate)
                return
            existing = {item.name: item for item in snapshot.list_snapshots(pve.api, guest)}
            item = existing.get(candidate.name)
            if item is None:
                self._note(candidate, "gone", "It no longer existed.")
            elif not self._is_ours(candidate, item):
                message = (
                    f"Neither it nor a local record shows that {candidate.operation_id} created it; it was not removed."
                )
                self._note(candidate, "refused", message)
            else:
                expiry.check_not_needed(self.directory.parent, guest.vmid, candidate.name)
                upid = snapshot.delete(pve.api, guest, candidate.name, seconds=seconds, pace=self.pace, root=self.root)
                self._note(candidate, "removed", _children(candidate.name, existing), upid)
        except SnapshotHeld as error:
            self._note(candidate, "left", error.message)
        except ProxmoxError as error:
            task = error.details.get("upid")
            self._note(candidate, "failed", error.message, task.text if isinstance(task, Upid) else "")
            if isinstance(error, GuestLeftLocked):  # the other snapshots would only meet that lock
                raise

    def _remove_stream(self, candidate: Doomed) -> None:
        """Remove a kept state on ZFS, whose files only this node's record names."""
        record = self.kept_states.named(self.job.vmid, candidate.name)
        if path := self.kept_states.unreadable(self.job.vmid).get(candidate.name):
            self._note(candidate, "failed", expiry.why_unknown(candidate.name, path))
        elif record is None:
            folder = f"{zfs_stream.FOLDER}/{candidate.name}"
            advice = f"If the guest has moved, delete the folder {folder} on the storages of its earlier node."
            self._note(candidate, "gone", f"It is not on this node. {advice}")
        elif record.job_id != candidate.operation_id:
            self._note(candidate, "refused", f"{candidate.operation_id} did not create it; it was not removed.")
        else:
            try:
                expiry.remove_stream(self.kept_states, record)
            except OSError as error:
                self._note(candidate, "failed", f"{error.filename} cannot be removed: {error.strerror}.")
            else:
                self._note(candidate, "removed", "")

    def _remove_backup(self, pve: PveGuest, guest: Guest, candidate: Doomed, seconds: float) -> None:
        """Remove a backup of this guest if its note or a local record names the operation. Raises ProxmoxError."""
        storage = candidate.volume.partition(":")[0]
        names = [row["storage"] for row in pve.api.get(f"nodes/{pve.node}/storage", content="backup", enabled=1) or []]
        if storage not in names:  # the name becomes part of a path
            raise ProxmoxError(f"Node {pve.node} has no storage {storage[:64]} for backups that is enabled.")
        listed = {entry["volid"]: entry for entry in backup.on_storage(pve.api, guest, storage)}
        recorded = {record.name: record.job_id for record in self.backups.of(guest.vmid)}
        if (entry := listed.get(candidate.volume)) is None:
            self._note(candidate, "gone", "It no longer existed.")
        elif candidate.operation_id == (
            maker_of(str(entry["notes"])) if entry.get("notes") else recorded.get(backup_name(candidate.volume))
        ):
            self._note(
                candidate,
                "removed",
                "",
                backup.remove(pve.api, guest, candidate.volume, seconds=seconds, pace=self.pace),
            )
        else:
            self._note(candidate, "refused", "The backup does not have the note of nanny-ops; it was not removed.")

    def _is_ours(self, candidate: Doomed, existing: Snapshot) -> bool:
        """Return whether the snapshot's description, or the record that was made before it, names the operation."""
        if not candidate.name.startswith(PREFIX):
            return False
        known = {record.name: record.job_id for record in self._records_of(candidate).of(self.job.vmid)}
        return candidate.operation_id in (maker_of(existing.description), known.get(candidate.name))

    def _records_of(self, candidate: Doomed) -> Records:
        if candidate.volume:
            return self.backups
        return self.kept_states if is_kept_state(candidate.name) else self.records

    def _note(self, candidate: Doomed, outcome: RemovalOutcome, reason: str, upid: str = "") -> None:
        self.removals.append(Removal(name=candidate.name, outcome=outcome, reason=reason[:REASON_CAP], upid=upid))
        log.info("event=snapshot_pruned job=%s name=%s outcome=%s", self.job.job_id, candidate.name, outcome)
        job_store.write_partial(self.directory, JobResult(outcome="", reason="", removals=self.removals))
        if outcome in ("removed", "gone"):
            records = self._records_of(candidate)
            for record in records.of(self.job.vmid):
                if record.name == candidate.name:
                    records.remove(record)

    def _summary(self) -> tuple[Outcome, str]:
        """Return the outcome of an order after all snapshots were processed."""
        removed = [removal.name for removal in self.removals if removal.outcome == "removed"]
        bad = [removal for removal in self.removals if removal.outcome in ("failed", "refused")]
        count = f"{len(removed)} of {counted(len(self.job.snapshots), 'snapshot was', 'snapshots were')} removed."
        if bad:
            reason = " ".join(f"{removal.name}: {removal.reason}" for removal in bad)
            failed = any(removal.outcome == "failed" for removal in bad)
            nothing = Outcome.AGENT_ERROR if failed else Outcome.REFUSED
            return Outcome.PARTIAL if removed else nothing, f"{count} {reason}"
        if held := [removal.reason for removal in self.removals if removal.outcome == "left"]:
            return Outcome.PARTIAL if removed else Outcome.BLOCKED, " ".join([count, *held])
        return (Outcome.OK, count) if removed else (Outcome.NOTHING_TO_DO, "None of them existed any more.")


def _await_idle(pve: PveGuest, root: RootApi, pace: Pace) -> None:
    """Wait for locks and tasks of the guest, for a bounded time. Raises StepFailed, MachineError."""
    with contextlib.suppress(MachineError):  # the wait names a lock that stays
        snapshot.clear_own_lock(pve.api, pve.find(), root)  # left by a killed removal, or by an earlier release
    try:
        power.await_idle(pve.api, pve.find(), BUSY, pace=pace)
    except GuestLocked as error:
        raise StepFailed(Outcome.BLOCKED, f"{error.message} Nothing was removed.") from error


def _children(name: str, existing: dict[str, Snapshot]) -> str:
    """Name a snapshot's children; Proxmox VE reattaches them to its parent."""
    after = sorted(snapshot.name for snapshot in existing.values() if snapshot.parent == name)
    return f"{', '.join(after)} came after it and stayed." if after else ""
