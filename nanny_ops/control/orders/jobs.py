"""Jobs: orders that the control plane runs in its own process, under a lease; see :mod:`.executor`."""

import uuid
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, TypeVar, cast

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.llm.cache import ModelCache
from nanny_ops.control.orders import lifecycle, order_kind
from nanny_ops.control.orders.order_kind import OrderKind, Verb
from nanny_ops.control.orders.store import job_store
from nanny_ops.control.orders.store.job_store import OpenJob
from nanny_ops.control.orders.store.order_store import NEVER, StoredOrder
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Fenced, NannyError
from nanny_ops.protocol.operation import OPEN, AnyKind, Outcome, Status
from nanny_ops.protocol.order import Order, OrderRequest, OrderResult

T = TypeVar("T")
#: Jobs with this target run concurrently; those that share any other target run in the order of their creation.
FLEET = "fleet"


class JobKind(OrderKind[OrderRequest, OrderResult, Order]):
    """A kind of job; each has a route of its own, which ``placed_by`` names."""

    def stop(self, tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder:
        """Cancel a job at once."""
        return cancel(tx, order, now)

    def to_audit(self, order: StoredOrder, verb: Verb) -> tuple[str, dict[str, Any]]:
        """Leave out agent and target, which a job does not have."""
        return f"{self.name}.{verb}", {"status": order.status} if verb == "end" else {}

    def to_reason(self, error: NannyError) -> str:
        """Return what the team may read about a failure."""
        return error.message

    def on_start(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Run in the transaction that starts a job for the first time."""

    def on_finish(self, tx: Tx, order: StoredOrder, error: NannyError | None, now: datetime) -> None:
        """Run in the transaction that completes, fails or cancels a job."""


@dataclass(frozen=True)
class Job:
    """A claimed order, and what its ``perform`` may use; ``order.result`` is the checkpoint of an earlier start."""

    order: StoredOrder
    database: Database
    settings: Settings
    clock: Callable[[], datetime]
    models: ModelCache | None = None

    async def write(self, run: Callable[[Tx], T], *, durable: bool = True) -> T:
        """Run a function in the writer. Raises Fenced if the job was cancelled, or taken over by another process."""

        def fenced(tx: Tx) -> T:
            _lock_held(tx, self.order)
            return run(tx)

        return await self.database.write(fenced, durable=durable)

    async def checkpoint(
        self, result: dict[str, Any], event_type: str = "", data: Mapping[str, Any] | None = None
    ) -> None:
        """Store the result so far, with an event if a type is given. Raises Fenced."""

        def save(tx: Tx) -> None:
            lifecycle.change(tx, self.order, result=result)
            if event_type:
                event_store.emit(tx, self.order, event_type, data or {}, self.clock())

        await self.write(save)


def build(
    kind: AnyKind, team_id: str, created_by: str, spec: dict[str, Any], now: datetime, target: str = FLEET
) -> StoredOrder:
    """Return a new job, not yet stored."""
    return StoredOrder(
        id=f"{order_kind.find(kind).id_prefix or kind}-{uuid.uuid4()}",
        team_id=team_id,
        agent_id="",
        kind=kind,
        status=Status.PENDING.value,
        target=target,
        request=spec,
        created_by=created_by,
        created_at=now,
        updated_at=now,
        expires_at=NEVER,
    )


def claim(tx: Tx, seen: OpenJob, holder: str, now: datetime) -> StoredOrder | None:
    """Acquire the lease of a job; None if it has ended, or was claimed or renewed since it was ``seen``."""
    order = job_store.lock(tx, seen.id)
    if order is None or order.status not in OPEN:
        return None
    if (order.lease_token, order.updated_at) != (seen.lease_token, seen.updated_at):
        return None
    lease = {"claim": holder, "lease_token": order.lease_token + 1}
    if order.status == Status.RUNNING:
        return lifecycle.change(tx, order, updated_at=now, **lease)
    order = lifecycle.move(tx, order, Status.RUNNING, now, started_at=now, **lease)
    _kind(order).on_start(tx, order, now)
    return order


def finish(tx: Tx, claimed: StoredOrder, result: dict[str, Any] | NannyError, now: datetime) -> StoredOrder:
    """Complete a job with its result, or fail it with an error. Raises Fenced."""
    order, kind = _lock_held(tx, claimed), _kind(claimed)
    if isinstance(result, NannyError):
        reason = kind.to_reason(result)
        order = lifecycle.move(tx, order, Status.FAILED, now, outcome=Outcome.AGENT_ERROR.value, reason=reason)
        kind.on_finish(tx, order, result, now)
    else:
        order = lifecycle.move(tx, order, Status.COMPLETED, now, outcome=Outcome.OK.value, result=result)
        kind.on_finish(tx, order, None, now)
    return order


def cancel(tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder:
    """Cancel a job, which can write nothing afterwards. Idempotent. Raises Conflict if it has ended otherwise."""
    order = job_store.lock(tx, order.id) or order
    if order.status != Status.CANCELLED:
        order = lifecycle.cancel(tx, order, "Cancelled on request.", now)
        _kind(order).on_finish(tx, order, None, now)
    return order


def _lock_held(tx: Tx, claimed: StoredOrder) -> StoredOrder:
    order = job_store.lock(tx, claimed.id)
    if order is None or order.status != Status.RUNNING or order.lease_token != claimed.lease_token:
        raise Fenced("The job has ended, or another control plane runs it.")
    return order


def _kind(order: StoredOrder) -> JobKind:
    return cast("JobKind", order_kind.find(order.kind))
