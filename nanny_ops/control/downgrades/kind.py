"""The kind ``downgrade``: a parent order, which places the patches and checks of a named downgrade or a search."""

from dataclasses import replace
from datetime import datetime
from typing import Any

import msgspec

from nanny_ops.control.accounts import request_key
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import advance, late_result
from nanny_ops.control.downgrades import kernel as downgrade_kernel
from nanny_ops.control.downgrades import plan as downgrade_plan
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.downgrades.progress import DowngradeSpec, Progress, SearchProgress
from nanny_ops.control.downgrades.search import driver
from nanny_ops.control.failures import recent_updates
from nanny_ops.control.orders import lifecycle, order_service
from nanny_ops.control.orders.parent import ParentKind, lock
from nanny_ops.control.orders.store import order_store, wakeup_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.downgrade_run import DowngradeRequest, DowngradeRun
from nanny_ops.protocol.operation import OPEN, Status
from nanny_ops.protocol.text.clock import stamp, stamp_optional


class DowngradeKind(ParentKind[DowngradeRequest, DowngradeRun]):
    """Downgrades recent updates of one target."""

    name = "downgrade"
    noun = "downgrade"
    request, response = DowngradeRequest, DowngradeRun
    placed_by = "POST /api/downgrades or 'nanny-ops patch downgrade GUEST PACKAGE'"
    hidden = frozenset({"options", "place"})

    def advance(self, tx: Tx, order: StoredOrder, now: datetime) -> datetime | None:
        """Advance by one step."""
        run = ParentOrder(tx, order, now)
        if not run.awaits_child():
            run.start()
            if run.spec.kernel is not None:
                downgrade_kernel.advance(run)
            else:
                (driver if run.spec.search else advance).advance(run)
        return run.due_at

    def revise(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Store the result that a later check has shown."""
        late_result.revise(ParentOrder(tx, order, now))

    def admit(self, tx: Tx, parent: StoredOrder, child: StoredOrder, now: datetime) -> str:
        """Let every step begin; a patch asks the gate itself, as a single order does."""
        del tx, parent, child, now
        return ""

    def stop(self, tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder | None:
        """Place no further step. A running step is finished, because a stopped dpkg would leave the target worse.

        A search still brings the target into its last state, and that order is never withdrawn.
        """
        if order.status not in OPEN:
            return None
        progress = replace(order.result_as(Progress), is_cancelled=True)
        spec = order.request_as(DowngradeSpec)
        step = order_store.find(tx, progress.orders[-1]) if progress.step else None
        is_restoring = progress.search is not None and progress.search.ending is not None
        if step is not None and step.status in (Status.PENDING, Status.DELIVERED) and not is_restoring:
            lifecycle.cancel(tx, step, "The downgrade was cancelled.", now)
        if progress.search is not None:
            progress.search.question = progress.search.paused_until = None
        lifecycle.log_audit(tx, order, "cancel", now)
        wakeup_store.add(tx, order, now)
        last = "returned to versions that work" if spec.repaired_by else "installed all updates again"
        reason = f"The search ends after it has {last}." if spec.search else "The downgrade ends after this step."
        return lifecycle.change(tx, order, result=msgspec.to_builtins(progress), reason=reason)

    def describe(self, order: StoredOrder) -> dict[str, Any]:
        """Return the target, and what was asked for."""
        spec = order.request_as(DowngradeSpec)
        return {"name": spec.name, "packages": spec.packages, "search": spec.search, "allow_vendor": spec.allow_vendor}

    def to_response(self, order: StoredOrder) -> DowngradeRun:
        """Return a downgrade as the API shows it."""
        progress = order.result_as(Progress)
        search = progress.search or SearchProgress()
        return DowngradeRun(
            id=order.id,
            name=order.spec.name,
            status=order.status,
            outcome=order.outcome,
            reason=order.reason,
            changed=progress.has_changed,
            symptom=progress.symptom,
            downgraded=progress.downgraded,
            cleared=progress.cleared,
            warnings=order.spec.warnings,
            orders=progress.orders,
            created_at=stamp(order.created_at),
            finished_at=stamp_optional(order.finished_at),
            steps=search.steps,
            faulty=search.faulty,
            question=search.question,
            record=progress.record,
        )


KIND = DowngradeKind()


def place(
    tx: Tx, person: Person, request: DowngradeRequest, key: str, settings: Settings, now: datetime
) -> tuple[StoredOrder, bool]:
    """Place a downgrade; return it, and whether it is new. Raises NotFound, Forbidden, Conflict, ValidationFailed."""
    agent = order_service.get_agent(tx, person, request.agent_id)
    idempotency = request_key.read(person, key, request)
    if (earlier := order_service.find_repeated(tx, KIND.name, idempotency, now)) is not None:
        return earlier, False
    lock(tx, agent.team_id)
    machine = Machine.read(tx, agent, request.vmid)
    prepared = downgrade_plan.prepare(tx, machine, request, settings, now)
    order = replace(
        KIND.build(agent.team_id, msgspec.to_builtins(prepared.spec), person.id, now),
        result=msgspec.to_builtins(prepared.progress),
        request_key=idempotency.name,
        request_digest=idempotency.digest,
    )
    lifecycle.create(tx, order)
    wakeup_store.add(tx, order, now)
    if request.search:
        recent_updates.remember_search(tx, machine.place, order.id)
    return order, True
