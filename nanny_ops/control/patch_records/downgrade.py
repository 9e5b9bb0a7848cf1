"""Where a patch order that downgrades packages differs from other patches."""

from dataclasses import dataclass, replace
from datetime import datetime

from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.agents.policy import refuses_downgrade
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.remedies import Undo
from nanny_ops.protocol.text.clock import parse_reported

#: The kind of the parent order that places a downgrade, its check, and the steps of a search.
PARENT_KIND = "downgrade"


@dataclass(frozen=True, kw_only=True)
class _Spec:
    downgrade: Downgrade | None = None
    undo: Undo | None = None


@dataclass(frozen=True, kw_only=True)
class _Result:
    timestamp: str = ""


def is_downgrade(order: StoredOrder) -> bool:
    """Return whether an order is a patch that takes updates back."""
    return order.kind == "patch" and order.request_as(_Spec).downgrade is not None


def is_requested(order: StoredOrder) -> bool:
    """Return whether an order takes updates back for an admin, and not for the search that follows a repair."""
    wanted = order.request_as(_Spec).downgrade if order.kind == "patch" else None
    return wanted is not None and not wanted.is_unattended


def is_undo(order: StoredOrder) -> bool:
    """Return whether an order is the task with which a rollout repairs a guest after an earlier patch."""
    return order.kind == "patch" and order.request_as(_Spec).undo is not None


def is_search_step(order: StoredOrder) -> bool:
    """Return whether an order is a patch that downgrades and restores updates for one test of a search."""
    wanted = order.request_as(_Spec).downgrade if order.kind == "patch" else None
    return wanted is not None and wanted.is_search_step


def for_agent(order: StoredOrder) -> Downgrade | None:
    """Return the downgrade of a patch as its agent gets it: a step names its search."""
    wanted = order.request_as(_Spec).downgrade
    return replace(wanted, search_id=order.parent_id or "") if wanted and wanted.is_search_step else wanted


def is_step(order: StoredOrder) -> bool:
    """Return whether an order was placed for an admin's downgrade or search."""
    return (order.parent_id or "").startswith(f"{PARENT_KIND}-")


def ended_at(patch: StoredOrder, now: datetime) -> datetime:
    """Return the end of a patch by its node's clock, which also dates the symptoms; but never a future time."""
    return min(parse_reported(patch.result_as(_Result).timestamp) or now, now)


def obstacle(tx: Tx, agent: Agent, target: str) -> str:
    """Return why an agent would not downgrade a target, which is ``host`` or a VMID, as far as that is known."""
    policy, subject = policies.get_policy(tx, agent), f"The local policy of {agent.hostname}"
    refusal = capability.refusal_of(agent, "downgrade packages")
    return refusal or (refuses_downgrade(policy, target, subject) if policy else "")


def is_allowed(tx: Tx, agent: Agent, target: str) -> bool:
    """Return whether an agent would downgrade a target, as far as that is known."""
    return not obstacle(tx, agent, target)
