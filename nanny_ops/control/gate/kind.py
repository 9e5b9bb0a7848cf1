"""The kinds that interrupt a target, as the order core gets them.

Each order passes the gate when it is placed, and before its lease. For the orders of a rollout or a node maintenance
only the exclusion is checked here; their parent asks the rest.
"""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.gate import exclusion as guest_exclusion
from nanny_ops.control.gate import interruption, patch_gate
from nanny_ops.control.gate.patch_gate import PatchGate
from nanny_ops.control.holds import withholding
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.order_kind import Draft, OrderKind, Request, Response, Result
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patching.kind import PatchKind
from nanny_ops.control.reboots.interface import RebootKind, RestartKind
from nanny_ops.control.snapshots.prune import PruneKind
from nanny_ops.control.snapshots.rollback import RollbackKind
from nanny_ops.protocol.agents.restart import RestartRequest
from nanny_ops.protocol.operation import Outcome, Status
from nanny_ops.protocol.order import Order, OrderResult
from nanny_ops.protocol.patch import PatchOperation, PatchRequest, ResultMetadata
from nanny_ops.protocol.prune import Prune, PruneRequest, PruneResult
from nanny_ops.protocol.reboot import Reboot, RebootRequest, RebootResult
from nanny_ops.protocol.rollback import RollbackRequest


class Interrupting(OrderKind[Request, Result, Response]):
    """Orders that obey the pause and the windows of guests."""

    def require_allowed(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Raise Conflict during a pause, and outside the window of a guest."""
        interruption.require_allowed(tx, order, now)

    def divert(self, tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder | None:
        """Withdraw the order if a pause has begun, or its window has closed, since it was placed."""
        return interruption.withdraw(tx, order, now) or super().divert(tx, order, now)


class GatedRebootKind(Interrupting[RebootRequest, RebootResult, Reboot], RebootKind):
    """Reboots that begin only when the admin allows them."""


class GatedRestartKind(Interrupting[RestartRequest, OrderResult, Order], RestartKind):
    """Restarts of services that begin only when the admin allows them."""


class GatedRollbackKind(Interrupting[RollbackRequest, OrderResult, Order], RollbackKind):
    """Rollbacks that begin only when the admin allows them."""


class GatedPruneKind(Interrupting[PruneRequest, PruneResult, Prune], PruneKind):
    """Removals of snapshots that do not begin during a pause."""


class GatedPatchKind(Interrupting[PatchRequest, ResultMetadata, PatchOperation], PatchKind):
    """Patches that begin only when the gate lets them."""

    def draft(self, tx: Tx, person: Person, agent: Agent, request: PatchRequest, now: datetime) -> Draft:
        """Also raise Conflict for an excluded guest."""
        if guest_exclusion.applies_to(request):
            guest_exclusion.refuse(order_target.find(tx, agent, request.vmid, request.lxc_id).guest, now)
        return super().draft(tx, person, agent, request, now)

    def with_warnings(self, tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder:
        """Add what speaks against the patch, but does not stop it."""
        if not _asks_itself(order):
            return order
        gate = tx.found(("patch gate", order.team_id), lambda: PatchGate.for_orders(tx, order.team_id, now))
        machine = gate.fleet.target_of(order)
        return order if machine is None else _warned(order, gate, machine, now)

    def divert(self, tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder | None:
        """Also withdraw the order if its guest has been excluded since it was placed."""
        return guest_exclusion.withdraw(tx, order, now) or super().divert(tx, order, now)

    def on_start_request(self, tx: Tx, order: StoredOrder, now: datetime) -> tuple[StoredOrder, str]:
        """Let the order wait, end it, or add the warnings that have come up since it was placed."""
        order, reason = super().on_start_request(tx, order, now)
        if reason or not _asks_itself(order):
            return order, reason
        patch_gate.lock(tx, order.team_id)
        gate = PatchGate.for_orders(tx, order.team_id, now)
        machine = gate.fleet.target_of(order)
        if machine is None:  # no inventory has it, so it has neither tags nor an address
            return order, ""
        if obstacle := gate.obstacle(machine, "patch", is_of_search=patch_downgrade.is_step(order)):
            return order, obstacle.reason
        if reason := gate.refusal(machine, order.created_at):
            outcome = Outcome.EARLIER_FAILURE.value
            return lifecycle.move(tx, order, Status.FAILED, now, outcome=outcome, reason=reason), ""
        return _warned(order, gate, machine, now), ""


def _asks_itself(order: StoredOrder) -> bool:
    """Return whether an order changes its target, and has no parent that asks the gate for it."""
    return (order.parent_id is None or patch_downgrade.is_step(order)) and order.spec.mode == "apply"


def _warned(order: StoredOrder, gate: PatchGate, machine: Candidate, now: datetime) -> StoredOrder:
    held = withholding.warning(order.request_as(PatchSpec))
    texts = [*order.spec.warnings, held, gate.doubt(machine), *gate.warnings(machine, now)]
    warnings = [text for text in dict.fromkeys(texts) if text]
    return order.with_request(replace(order.spec, warnings=warnings)) if warnings else order


KIND = GatedPatchKind()
REBOOT, RESTART, ROLLBACK, PRUNE = GatedRebootKind(), GatedRestartKind(), GatedRollbackKind(), GatedPruneKind()
