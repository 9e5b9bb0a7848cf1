"""The context that all steps of a job share: plan, target, guest in Proxmox VE, journal and clock."""

import errno
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import ScriptJob
from nanny_ops.machine.procedure.job_facts import JobFacts
from nanny_ops.machine.procedure.journal import Journal, with_fields_of
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.snapshot_record import Records
from nanny_ops.machine.procedure.step_error import StepFailed, to_step_failed
from nanny_ops.machine.proxmox.pmxcfs import PMXCFS
from nanny_ops.machine.proxmox.root import ROOT, RootApi
from nanny_ops.machine.proxmox.task import Api, Pace
from nanny_ops.machine.targets.script_run import ScriptRun
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import HookResult, ProbeResult, Step
from nanny_ops.protocol.text import clock

#: Seconds between two checks for a cancellation during a wait.
SLICE = 1.0


class Skip(Exception):
    """Raised by a step that has nothing to do; the text is the reason."""


@dataclass
class JobContext:
    """A running job."""

    directory: Path
    job: ScriptJob
    plan: Plan
    target: Target
    scripts: ScriptRun
    journal: Journal
    records: Records
    #: None for the host, and if the API cannot be used; ``no_pve`` is then the reason.
    pve: PveGuest | None = None
    no_pve: str = ""
    #: API of the cluster if the target is a Proxmox VE node.
    node_api: Api | None = None
    #: Whether the target is the clone of a rehearsal.
    is_clone: bool = False
    #: Mount point of the cluster file system.
    pmxcfs: Path = PMXCFS
    #: Root's commands on this node.
    root: RootApi = ROOT
    now: Callable[[], datetime] = clock.now
    pace: Pace = field(default_factory=Pace)
    log: Callable[[BaseException], None] = lambda _wrong: None
    probes: list[ProbeResult] = field(default_factory=list)
    hooks: list[HookResult] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    @property
    def cancelled(self) -> bool:
        """Return whether the order was cancelled."""
        return (self.directory / "cancel").exists()

    @property
    def target_name(self) -> str:
        """Return the name of the target for messages."""
        return "this host" if self.job.vmid is None else f"guest {self.job.vmid}"

    def check_cancelled(self) -> None:
        """Raise StepFailed if the order was cancelled."""
        if self.cancelled:
            raise StepFailed(Outcome.CANCELLED, "The task was cancelled.")

    def wait(self, seconds: float) -> None:
        """Wait; raise StepFailed as soon as the order is cancelled."""
        until = self.pace.tick() + seconds
        while (left := until - self.pace.tick()) > 0:
            self.check_cancelled()
            self.pace.sleep(min(left, SLICE))
        self.check_cancelled()

    @with_fields_of(JobFacts)
    def remember(self, **facts: Any) -> None:
        """Record facts, also if the node's disk is full, which says nothing about the health of the target."""
        try:
            self.journal.note(**facts)
        except OSError as error:
            self.log(error)
            self.journal.note_in_memory(**facts)

    def step(self, name: str, work: Callable[[], str]) -> None:
        """Run a step and record it in the journal; ``work`` returns the message. Raises StepFailed."""
        self.journal.begin(name)
        start_time, at = self.pace.tick(), clock.stamp(self.now())
        outcome, reason = "unknown", "Interrupted."
        try:
            reason = work()
            outcome = "ok"
        except Skip as error:
            outcome, reason = "skipped", str(error)
        except StepFailed as error:
            outcome = "cancelled" if error.problem.outcome is Outcome.CANCELLED else "failed"
            reason = error.problem.reason
            raise
        except (MachineError, OSError) as error:
            failure = _to_step_failed(error)
            outcome, reason = "failed", failure.problem.reason
            raise failure from error
        finally:
            took = round((self.pace.tick() - start_time) * 1000)
            self.journal.end(Step(name=name, outcome=outcome, reason=reason[:4096], started_at=at, duration_ms=took))

    def attempt(self, name: str, work: Callable[[], str]) -> bool:
        """Run a clean-up step, log its failure instead of raising it, and return whether it succeeded."""
        try:
            self.step(name, work)
        except StepFailed as error:
            self.log(error)
            return False
        except OSError as error:  # the journal's disk is full; the clean-up matters more than its record
            self.log(error)
            return self.journal.ended(name) is not None
        return True


def _to_step_failed(error: MachineError | OSError) -> StepFailed:
    if isinstance(error, MachineError):
        return to_step_failed(error)
    full = error.errno in (errno.ENOSPC, errno.EDQUOT)
    message = f"A file of the job cannot be read or written: {error.strerror}."
    return StepFailed(Outcome.DISK_FULL if full else Outcome.AGENT_ERROR, message)
