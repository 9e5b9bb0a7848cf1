"""What differs between kinds of orders: one subclass of :class:`OrderKind` for each, named ``KIND`` in its module.

Placing, listing, cancelling, results, retention, audit and metrics are the same for all; see
:mod:`nanny_ops.control.orders.order_service`.
"""

from collections.abc import Sequence
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from functools import cache
from importlib import import_module
from typing import Any, Generic, Literal, TypeVar, cast, get_args

from msgspec import convert, to_builtins

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.store.order_store import NEVER, CommonSpec, StoredOrder
from nanny_ops.control.scripts import scripts
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict
from nanny_ops.protocol.agents.realtime import ORDERS
from nanny_ops.protocol.operation import AckAnswer, AnyKind, Outcome, Renew, Status
from nanny_ops.protocol.order import Order, OrderRecord, OrderRequest, OrderResult
from nanny_ops.protocol.text.clock import stamp, stamp_optional
from nanny_ops.protocol.verdict import TargetVerdict

Request = TypeVar("Request")
Result = TypeVar("Result")
Response = TypeVar("Response")
Verb = Literal["create", "cancel", "end"]


@dataclass(frozen=True, kw_only=True)
class Draft:
    """A validated request: the target, the spec for the agent's handler, and the script, if any."""

    target: str
    spec: dict[str, Any]
    vmid: int | None = None
    script_id: str | None = None


class OrderKind(Generic[Request, Result, Response]):
    """One kind of order. By the defaults its agent runs a script on a host or in a guest."""

    name: AnyKind
    #: The name of such an order in messages, as in "There is no reboot 'x'."
    noun: str
    #: The record types of requests, results and responses.
    request: type[Request] = cast("type[Request]", OrderRequest)
    result: type[Result] = cast("type[Result]", OrderResult)
    response: type[Response] = cast("type[Response]", Order)
    #: The prefix of ids, if it is not the name.
    id_prefix = ""
    #: The channel on which agents are sent such orders.
    channel: str = ORDERS
    #: How long an order waits for its agent, unless the request says otherwise.
    lifetime = timedelta(days=1)
    #: Why a running order cannot be cancelled; empty if it can.
    uncancellable = ""
    #: The route and the command that place such orders, if ``POST /api/orders`` does not.
    placed_by = ""
    #: Fields of the spec that ``/api/orders`` does not show.
    hidden: frozenset[str] = frozenset()
    #: Whether the author of an order may read its output without being an operator.
    author_reads_output = True
    #: Whether the limits per node, storage and cluster apply, and whether repeated failures pause a node.
    limited = False
    #: Whether something may still run when a started order expires, so that its target stays reserved.
    outlives_expiry = True
    #: Whether an agent that sends no claim reports a result.
    reports_without_claim = True

    def is_paused_with_node(self, order: StoredOrder) -> bool:
        """Return whether an order counts towards the pause of its node, and waits during that pause."""
        del order
        return True

    def authorize(self, person: Person, team_id: str) -> None:
        """Check that a person may cancel such orders of a team. Raises Forbidden."""
        person.require(team_id, "operator", "patch")

    def stop(self, tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder | None:
        """Return the order if this kind handles its cancellation, None to have it ended at once. Raises Conflict."""
        del tx, now
        if self.uncancellable and order.status == Status.RUNNING:
            raise Conflict(self.uncancellable, status=order.status)
        return None

    def to_audit(self, order: StoredOrder, verb: Verb) -> tuple[str, dict[str, Any]]:
        """Return the action and the details of an entry in the audit log."""
        detail: dict[str, Any] = {"agent": order.agent_id}
        if verb == "create":
            detail |= {"target": order.target, "mode": order.spec.mode}
        elif verb == "end":
            detail |= {"status": order.status, "outcome": order.outcome}
        return f"{self.name}.{verb}", detail

    def title(self, order: StoredOrder) -> str:
        """Return what lists call an order; empty for the name of its target."""
        return order.spec.name

    def with_safeguards(self, given: Any) -> Any:
        """Return the JSON of a request, not yet validated, with the defaults of the fields that it leaves out."""
        return given

    def apply_settings(self, request: Request, settings: Settings) -> Request:
        """Return a request with unset fields filled in from the control plane's settings."""
        del settings
        return request

    def draft(self, tx: Tx, person: Person, agent: Agent, request: Request, now: datetime) -> Draft:
        """Validate a request and return its draft. Raises Conflict, NotFound, ValidationFailed.

        By default the request is an OrderRequest, whose script runs on the target.
        """
        del person
        generic = cast("OrderRequest", request)
        target = order_target.find(tx, agent, generic.vmid)
        script = scripts.named(tx, generic.script_id, [agent.team_id])
        policies.require_allowed(tx, agent, self.name, target.vmid, now, scripts=[script])
        spec = {name: value for name, value in asdict(generic).items() if name not in ADDRESS_FIELDS}
        return Draft(target=target.name, vmid=target.vmid, spec=spec, script_id=script.id)

    def for_agent(self, tx: Tx, order: StoredOrder, agent: Agent, now: datetime) -> StoredOrder:
        """Return an order that follows its guest with its request for the agent there.

        Raises as :meth:`draft` if that agent may not do it.
        """
        policies.require_allowed(tx, agent, self.name, order.vmid, now)
        return order

    def require_allowed(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Raise Conflict if the admin does not allow the draft of an order that has no parent to begin now."""

    def with_warnings(self, tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder:
        """Return the draft of an order that has no parent with the warnings for whoever places it."""
        del tx, now
        return order

    def record_doubts(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Record what Proxmox VE must be asked again before a person's order is placed; see ``agents.query``."""

    def to_record(self, order: StoredOrder) -> object:
        """Return an order as its agent gets it."""
        return OrderRecord(
            id=order.id,
            kind=order.kind,
            agent_id=order.agent_id,
            target=order.target,
            vmid=str(order.vmid or ""),
            script_id=order.script_id or "",
            script_url=f"/api/patches/{order.script_id}/script" if order.script_id else "",
            args=order.spec.args,
            timeout_seconds=order.spec.timeout_seconds,
            spec=order.request,
            status=order.status,
            created_at=stamp(order.created_at),
            expires_at=stamp(order.expires_at),
        )

    def read_record(self, record: dict[str, Any]) -> dict[str, Any]:
        """Return the spec of an order that its agent gives back. Raises msgspec.ValidationError."""
        spec = convert(record, OrderRecord).spec
        convert(spec, CommonSpec)
        return spec

    def to_response(self, order: StoredOrder) -> Response:
        """Return an order as the API shows it."""
        return cast("Response", to_order(order))

    def to_responses(self, tx: Tx, found: Sequence[StoredOrder], now: datetime) -> list[Response]:
        """Return orders as lists show them."""
        del tx, now
        return [self.to_response(order) for order in found]

    def to_detail(self, tx: Tx, order: StoredOrder, now: datetime) -> Response:
        """Return an order with all its details."""
        del tx, now
        return self.to_response(order)

    def read_result(self, result: Result, *, succeeded: bool) -> dict[str, Any]:
        """Return the fields of a result to store; ``succeeded`` is true for a good outcome. Raises ValidationFailed."""
        del succeeded
        found = {name: value for name, value in asdict(cast("Any", result)).items() if name not in COMMON}
        for name in ("kept_states", "way_out"):  # only a rollback has these
            if not found.get(name):
                found.pop(name, None)
        return found

    def on_result(self, tx: Tx, order: StoredOrder, result: Result, now: datetime) -> None:
        """Apply the side effects of an order's first result."""

    def judge(self, order: StoredOrder) -> dict[str, Any] | None:
        """Return the verdict to store with an order that ends without one; None for a kind that has none."""
        del order
        return None

    def on_end(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Apply the side effects of an order's end, with or without a result."""

    def is_quiet(self, order: StoredOrder) -> bool:
        """Return whether the fleet gets no events about an order."""
        del order
        return False

    def end_detail(self, order: StoredOrder) -> dict[str, Any]:
        """Return what the fleet's event of an order's end has beside the fields of every kind."""
        del order
        return {}

    def on_expiry(self, tx: Tx, order: StoredOrder, now: datetime) -> tuple[Outcome, str]:
        """Return the outcome of an overdue order, and a reason that names the step that did not happen in time."""
        del tx, now
        if order.asked_at is not None and (cause := waiting_for(order)):
            return Outcome.EXPIRED, f"The task was still waiting at its deadline. {cause}"
        return Outcome.EXPIRED, {
            Status.PENDING: "The agent did not fetch the task in time.",
            Status.DELIVERED: "The agent did not start the task in time.",
        }.get(Status(order.status), "The agent did not report a result in time; a late result is still accepted.")

    def divert(self, tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder | None:
        """Take an order from the agent that asks to begin it, and return its end there; None if the agent keeps it."""
        del tx, order, now
        return None

    def on_start_request(self, tx: Tx, order: StoredOrder, now: datetime) -> tuple[StoredOrder, str]:
        """Return an order whose agent asks to begin, which this may end, and why it must wait, if so."""
        del tx, now
        return order, ""

    def protected_on(self, order: StoredOrder) -> set[str] | None:
        """Return where an order's backup is written; None if it makes neither a snapshot nor a backup of a guest."""
        del order
        return None

    def on_lease(self, tx: Tx, order: StoredOrder, now: datetime, *, amends: bool) -> tuple[StoredOrder, str]:
        """Return an order as it begins, and why it is refused, if so. ``amends``: its agent takes a late change."""
        del tx, now, amends
        return order, ""

    def longest_seconds(self, order: StoredOrder) -> int:
        """Return how long an order may run once it has begun."""
        return order.spec.timeout_seconds

    def on_renewal(self, tx: Tx, order: StoredOrder, renewal: Renew, now: datetime) -> StoredOrder:
        """Return a running order with what its agent has reported beside its remark. Raises ValidationFailed."""
        del tx, renewal, now
        return order

    def is_idle(self, order: StoredOrder) -> bool:
        """Return whether a running order only waits for a person; it then holds its target, but no slot."""
        del order
        return False

    def amend(self, order: StoredOrder, answer: AckAnswer) -> AckAnswer:
        """Return the answer to the holder of a lease, with what may have changed since the order was sent."""
        del order
        return answer

    def on_start_answer(self, tx: Tx, order: StoredOrder, answer: AckAnswer, now: datetime) -> AckAnswer:
        """Return the permission to start with what is too large or too private for the order's record."""
        del tx, order, now
        return answer


#: Prefix of the reason of an order that is ready to start but must wait.
WAITS = "It waits: "
#: Fields of every result, kept in columns of their own.
COMMON = frozenset({"outcome", "reason", "lease", "claim"})
#: Fields of a request that give the order's agent and expiry.
ADDRESS_FIELDS = frozenset({"agent_id", "vmid", "script_id", "expires_at"})
NAMES: tuple[AnyKind, ...] = get_args(AnyKind)
#: The module below ``nanny_ops.control`` that has the ``KIND`` of each name, or the attribute after the colon.
MODULES = {
    "downgrade": "downgrades.kind",
    "drain": "maintenance.drain",
    "generation": "documents.generation",
    "investigation": "investigations.kind",
    "maintenance": "maintenance.kind",
    "patch": "gate.kind",
    "playbook": "playbooks.kind",
    "prune": "gate.kind:PRUNE",
    "readiness": "release_upgrades.readiness_check",
    "reboot": "gate.kind:REBOOT",
    "restart": "gate.kind:RESTART",
    "rollback": "gate.kind:ROLLBACK",
    "rollout": "rollouts.kind",
    "run": "chat.chat_run",
    "synthetic": "documents.synthetic",
    "unpin": "holds.unpin",
    "update": "agent_updates.agent_update",
}


@cache
def find(name: str) -> OrderKind[Any, Any, Any]:
    """Return a kind by its name; imported lazily to avoid an import cycle."""
    if name not in NAMES:
        raise KeyError(name)
    module, _, attribute = MODULES[name].partition(":")
    kind: OrderKind[Any, Any, Any] = getattr(import_module(f"nanny_ops.control.{module}"), attribute or "KIND")
    return kind


def of_request(record: type[Any]) -> OrderKind[Any, Any, Any] | None:
    """Return the kind whose request is this record, if any."""
    return next((find(name) for name in NAMES if find(name).request is record), None)


def channel_of(order: StoredOrder) -> str:
    """Return the channel on which an order is sent to its agent."""
    return find(order.kind).channel


def record_of(order: StoredOrder) -> dict[str, Any]:
    """Return an order as it is sent to its agent."""
    record: dict[str, Any] = to_builtins(find(order.kind).to_record(order))
    return record


def to_order(order: StoredOrder) -> Order:
    """Return an order of any kind as the API shows it."""
    return Order(
        id=order.id,
        kind=order.kind,
        agent_id=order.agent_id,
        target=order.target,
        status=order.status,
        outcome=order.outcome,
        reason=order.reason,
        spec={name: value for name, value in order.request.items() if name not in find(order.kind).hidden},
        created_by=order.created_by,
        created_at=stamp(order.created_at),
        updated_at=stamp(order.updated_at),
        expires_at=None if order.expires_at == NEVER else stamp_optional(order.expires_at),
        parent_id=order.parent_id or "",
        former_guest_id=order.guest_id or "",
        result=order.result,
        delivered_at=stamp_optional(order.delivered_at),
        started_at=stamp_optional(order.started_at),
        finished_at=stamp_optional(order.finished_at),
        waiting_for=waiting_for(order),
        warnings=order.spec.warnings,
        silent_since=stamp_optional(order.silent_at) if order.status == Status.RUNNING else None,
        holds_until=stamp_optional(order.held_until),
        verdict=convert(order.verdict, TargetVerdict) if order.verdict else None,
    )


def waiting_for(order: StoredOrder) -> str:
    """Return what an order that has not started is waiting for; empty for other orders."""
    if order.status not in {Status.PENDING, Status.DELIVERED}:
        return ""
    if not order.agent_id:
        return order.reason or "The control plane has not started the task yet."
    if order.asked_at is not None and order.reason:
        return order.reason.removeprefix(WAITS)
    if order.status == Status.DELIVERED:
        return "The agent received the task, but has not asked to start it yet."
    return "The agent has not fetched the task yet."
