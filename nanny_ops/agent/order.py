"""An order and its result, as the agent stores them."""

import asyncio
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Protocol, TypeVar

import msgspec

from nanny_ops.protocol.before_patch import BeforePatch
from nanny_ops.protocol.drain import ClusterReading
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.kernel_trial import KernelTrial
from nanny_ops.protocol.operation import GOOD, Kind, Outcome, Status
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.prune import Removal
from nanny_ops.protocol.readiness import ReadinessReport
from nanny_ops.protocol.repair_wait import RepairDecision, RepairWait

T = TypeVar("T")
#: The field that the agent adds to the record of an order that it starts from its signed schedule.
OFFLINE_SINCE = "offline_since"


class State(StrEnum):
    """The state of an order on this machine."""

    RECEIVED = "received"
    #: Acknowledged to the control plane, which still wants it run.
    ACKED = "acked"
    #: About to start: its job may or may not exist.
    BEGINNING = "beginning"
    #: Its job was started; it is never started again.
    STARTED = "started"
    FINISHED = "finished"
    DELIVERED = "delivered"
    #: The control plane refused the result permanently; the reason is kept.
    UNDELIVERABLE = "undeliverable"
    #: Cancelled, expired or withdrawn before it began.
    DROPPED = "dropped"


ENDED = frozenset({State.DELIVERED, State.UNDELIVERABLE, State.DROPPED})


@dataclass(frozen=True, kw_only=True)
class Finding:
    """The result of an order; ``duration`` in milliseconds, ``started_at`` in wire format."""

    outcome: Outcome
    reason: str = ""
    exit_code: int | None = None
    started_at: str = ""
    finished_at: str = ""
    duration: int = 0
    packages: list[PackageChange] = field(default_factory=list)
    stdout_path: str = ""
    stderr_path: str = ""
    stdout_truncated: bool = False
    stderr_truncated: bool = False
    #: Boot markers of a reboot's target; see :mod:`nanny_ops.machine.system.boot_marker`.
    before: str = ""
    after: str = ""
    #: How a reboot has ended, as a value of ``StepEnd``; empty if its outcome says all.
    end: str = ""
    #: With the end ``locked``: the name of the guest's lock; empty if only a task keeps it busy.
    lock: str = ""
    #: The pending changes of a guest that its reboot has applied.
    applied_changes: list[str] = field(default_factory=list)
    #: The trial boot of a node's new kernel.
    trial: KernelTrial | None = None
    #: The state that an ordered rollback has kept.
    kept_states: list[KeptState] = field(default_factory=list)
    #: What to do for a guest that a failed rollback has left locked; a part of the reason.
    way_out: str = ""
    report: PatchReport | None = None
    #: As in ``JobResult``.
    baseline: str = ""
    #: The job may still be running on another machine with the same identity.
    may_run: bool = False
    #: Results for the snapshots that were to be removed.
    removals: list[Removal] = field(default_factory=list)
    reading: ClusterReading | None = None
    readiness: ReadinessReport | None = None
    #: As in ``JobResult``.
    pins: list[str] = field(default_factory=list)
    pinned_holds: dict[str, bool] = field(default_factory=dict)

    @property
    def success(self) -> bool:
        """Return whether the order succeeded."""
        return self.outcome in GOOD


@dataclass(frozen=True, kw_only=True)
class Order:
    """An order: the record as received, and its state."""

    id: str
    kind: Kind
    record: dict[str, Any]
    state: State = State.RECEIVED
    finding: Finding | None = None
    reason: str = ""
    #: The claim generated before requesting the start, and the fencing token received for it; 0 means none.
    claim: str = ""
    lease: int = 0
    #: Of a later check. It comes with each permission to start, so the spool does not keep it.
    before_patch: BeforePatch | None = None
    #: When the spool last changed it, in seconds since the epoch.
    changed_at: float = field(default=0.0, compare=False)


class Refused(Exception):
    """The order will not be carried out; the outcome says why."""

    def __init__(self, outcome: Outcome, reason: str, *, may_run: bool = False) -> None:
        """Store the outcome to report, and whether the job may still be running elsewhere."""
        self.finding = Finding(outcome=outcome, reason=reason, may_run=may_run)
        super().__init__(reason)


class Withdrawn(Exception):
    """The order is no longer wanted and has not begun; nothing is reported."""


class Deferred(Exception):
    """The order must wait: its target is busy, or its lease is held elsewhere."""

    def __init__(self, reason: str, seconds: float) -> None:
        """Store the reason and the seconds until the next attempt."""
        self.seconds = seconds
        super().__init__(reason)


class OrderSession(Protocol):
    """An operation's interface to the control plane and the spool while it runs one order."""

    #: Set when a user cancels the order.
    cancelled: asyncio.Event

    #: Set once the job only watches its target or waits for a repair, so that the next order may begin.
    watching: asyncio.Event

    #: The current order, with its claim and lease.
    order: "Order"

    async def look_for_guest(self) -> None:
        """Let the control plane pass the order on if its guest is on another node. Raises as :meth:`begin`."""

    async def begin(self) -> None:
        """Store a claim, then request permission to start. Raises Withdrawn and Deferred."""

    def adopt(self, claim: str) -> None:
        """Continue under the claim of an existing job on this machine that the spool has no record of."""

    def held(self) -> AbstractAsyncContextManager[None]:
        """Renew the lease while the block runs; a cancellation received meanwhile sets ``cancelled``."""

    async def remark(self, text: str) -> None:
        """Show users a remark while the order runs; an empty one removes it."""

    async def ask_decision(self, wait: RepairWait | None) -> RepairDecision | None:
        """Report that the job waits for a repair, or no longer does; return a person's decision on this wait."""

    def started(self) -> None:
        """Record that the order has started and must never start again."""


def convert_record(order: Order, record: type[T]) -> T:
    """Return an order as its record. Raises Refused."""
    try:
        return msgspec.convert(order.record, record)
    except msgspec.ValidationError as error:
        raise Refused(Outcome.REFUSED, f"The task is invalid: {error}") from error


async def check_not_started(order: Order, session: OrderSession, reason: str, *, may_run: bool = False) -> None:
    """Refuse an order that was started but left no trace here: its outcome is unknown.

    ``may_run`` means that it may still be running elsewhere. Raises Refused, Withdrawn, Deferred.
    """
    begun_here, begun_before = order.state is State.STARTED, order.record.get("status") == Status.RUNNING
    if begun_before and not begun_here:  # by another machine with this identity, or before the spool was lost
        await session.begin()
    if begun_here or begun_before:
        raise Refused(Outcome.UNKNOWN, reason, may_run=may_run)
