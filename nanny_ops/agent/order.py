"""An order as the agent holds it, and what it came to."""

import asyncio
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Protocol, TypeVar

import msgspec

from nanny_ops.protocol.drain import ClusterReading
from nanny_ops.protocol.operation import GOOD, Kind, Outcome, Status
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.prune import Removal

T = TypeVar("T")
#: The field that the agent adds to the record of an order that it starts from its signed schedule.
OFFLINE_SINCE = "offline_since"


class State(StrEnum):
    """How far an order has come on this machine."""

    RECEIVED = "received"
    #: The control plane knows that it is here and still wants it.
    ACKED = "acked"
    #: About to begin: its job may or may not be there.
    BEGINNING = "beginning"
    #: Its job was begun; it is never begun again.
    STARTED = "started"
    FINISHED = "finished"
    DELIVERED = "delivered"
    #: The control plane refused the result for good; the reason is kept.
    UNDELIVERABLE = "undeliverable"
    #: Cancelled, expired or withdrawn before it began.
    DROPPED = "dropped"


ENDED = frozenset({State.DELIVERED, State.UNDELIVERABLE, State.DROPPED})


@dataclass(frozen=True, kw_only=True)
class Finding:
    """What an order came to; ``duration`` in milliseconds, ``started_at`` as on the wire."""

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
    #: Marks of a target that was to reboot; see :mod:`nanny_ops.machine.boot_marker`.
    before: str = ""
    after: str = ""
    report: PatchReport | None = None
    #: It is unknown whether the job is over: another machine of the same name may run it.
    may_run: bool = False
    #: What has become of snapshots that were to be removed.
    removals: list[Removal] = field(default_factory=list)
    reading: ClusterReading | None = None

    @property
    def success(self) -> bool:
        """Return whether the order did what it was meant to do."""
        return self.outcome in GOOD


@dataclass(frozen=True, kw_only=True)
class Order:
    """One order: the record as it arrived, and how far it has come."""

    id: str
    kind: Kind
    record: dict[str, Any]
    state: State = State.RECEIVED
    finding: Finding | None = None
    reason: str = ""
    #: What this machine made up before it asked to begin, and the fencing token that it got for it; 0 means none.
    claim: str = ""
    lease: int = 0


class Refused(Exception):
    """The order will not be carried out; the outcome says why."""

    def __init__(self, outcome: Outcome, reason: str, *, may_run: bool = False) -> None:
        """Take what will be reported, and whether the job may go on elsewhere."""
        self.finding = Finding(outcome=outcome, reason=reason, may_run=may_run)
        super().__init__(reason)


class Withdrawn(Exception):
    """The order is no longer wanted and has not begun; nothing is reported."""


class Deferred(Exception):
    """The order is wanted and must wait: another has its target, or its lease."""

    def __init__(self, reason: str, seconds: float) -> None:
        """Take why, and after how many seconds to ask again."""
        self.seconds = seconds
        super().__init__(reason)


class OrderSession(Protocol):
    """What an operation asks and reports while it carries out one order."""

    #: Set once a person has cancelled the order.
    cancelled: asyncio.Event

    #: The order as it stands, with its claim and lease.
    order: "Order"

    async def begin(self) -> None:
        """Ask to begin now, under a claim that is written down first. Raises Withdrawn and Deferred."""

    def adopt(self, claim: str) -> None:
        """Go on under the claim that a job on this machine was begun with, though the spool knows of none."""

    def held(self) -> AbstractAsyncContextManager[None]:
        """Keep the lease alive as long as the block runs; a cancel that is learned meanwhile sets ``cancelled``."""

    async def remark(self, sentence: str) -> None:
        """Show people a remark while the order is carried out; an empty one removes it."""

    def started(self) -> None:
        """Write down that the order has begun and must never begin again."""


def convert_record(order: Order, record: type[T]) -> T:
    """Return an order as its record. Raises Refused."""
    try:
        return msgspec.convert(order.record, record)
    except msgspec.ValidationError as error:
        raise Refused(Outcome.REFUSED, f"The order cannot be understood: {error}") from error


async def check_not_begun(order: Order, session: OrderSession, reason: str, *, may_run: bool = False) -> None:
    """Refuse an order that was begun and of which nothing is left here: its outcome is unknown.

    ``may_run`` where it may go on elsewhere. Raises Refused, Withdrawn, Deferred.
    """
    begun_here, begun_before = order.state is State.STARTED, order.record.get("status") == Status.RUNNING
    if begun_before and not begun_here:  # by another machine of this name, which may be at it, or from a lost spool
        await session.begin()
    if begun_here or begun_before:
        raise Refused(Outcome.UNKNOWN, reason, may_run=may_run)
