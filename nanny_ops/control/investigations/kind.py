"""Investigations as orders: how they are placed, shown and reported as failed. ``investigator`` answers their turns.

An investigation that an agent creates itself is not sent back to it, or it would run twice.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts.principal import HostAgent, Person, Principal
from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.orders import leases, lifecycle, order_service
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.order_kind import Draft, OrderKind
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict, Forbidden, NotFound, ValidationFailed
from nanny_ops.protocol.agents.realtime import INVESTIGATIONS
from nanny_ops.protocol.diagnosis import Diagnosis, DiagnosticStep, Scope
from nanny_ops.protocol.investigation import (
    DEFAULT_TIMEOUT,
    IN_PROGRESS,
    Investigation,
    InvestigationRecord,
    InvestigationReport,
    InvestigationRequest,
    Priority,
    ProposedAction,
)
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.logic.opinion import of_rules, statement
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import ENDED, Status
from nanny_ops.protocol.pve.inventory import UNNAMED
from nanny_ops.protocol.text.clock import stamp, stamp_optional


@dataclass(frozen=True)
class ApprovedAction:
    """A proposed action, by its investigation and its number there."""

    investigation_id: str
    number: int


@dataclass(frozen=True, kw_only=True)
class AssistantStep:
    """A step that a person's own assistant adds to an investigation that has ended; see ``assisted``."""

    investigation_id: str
    number: int
    requested: DiagnosticStep
    #: The size of the output of all steps before it.
    earlier_bytes: int


@dataclass(frozen=True, kw_only=True)
class InvestigationSpec:
    """The stored request of an investigation."""

    issue: str = ""
    priority: Priority = "medium"
    timeout_seconds: int = DEFAULT_TIMEOUT
    #: The action whose cause it checks once more before that is ordered, and whether it does so without a model.
    approval: ApprovedAction | None = None
    rules_only: bool = False
    #: The only step of this order, which then has results but no diagnosis.
    step: AssistantStep | None = None
    #: The investigation whose target cannot reach this one's, and whose answer has its findings; see ``peers``.
    peer_of: str = ""

    @property
    def is_part(self) -> bool:
        """Return whether the order serves another investigation, and answers nobody by itself."""
        return self.step is not None or bool(self.peer_of)


@dataclass(frozen=True, kw_only=True)
class Conclusion:
    """The stored result of an investigation."""

    resolution: str | None = None
    diagnosis: Diagnosis | None = None
    actions: list[ProposedAction] = field(default_factory=list)
    provider: str = ""
    steps: int = 0
    tokens: int = 0


class InvestigationKind(OrderKind[InvestigationRequest, InvestigationReport, Investigation]):
    """Investigations of hosts and guests."""

    name = "investigation"
    author_reads_output = False  # it reads the logs of a whole machine
    noun = "investigation"
    id_prefix = "inv"
    request, result, response = InvestigationRequest, InvestigationReport, Investigation
    channel = INVESTIGATIONS
    hidden = frozenset({"step"})  # only operators read the commands of an investigation

    def apply_settings(self, request: InvestigationRequest, settings: Settings) -> InvestigationRequest:
        """Return a request with the default time limit if it has none."""
        return replace(request, timeout_seconds=request.timeout_seconds or settings.investigation_timeout_seconds)

    def draft(self, tx: Tx, person: Person, agent: Agent, request: InvestigationRequest, now: datetime) -> Draft:
        """Return the target and the spec of a request. Raises Conflict, ValidationFailed."""
        del person
        draft = _draft(tx, agent, request, may_follow=True)
        policies.require_allowed(tx, agent, self.name, draft.vmid, now)
        return draft

    def to_record(self, order: StoredOrder) -> InvestigationRecord:
        """Return an investigation as its agent gets it."""
        spec = spec_of(order)
        return InvestigationRecord(
            id=order.id,
            agent_id=order.agent_id,
            user_prompt=spec.issue,
            status=order.status,
            priority=spec.priority,
            created_at=stamp(order.created_at),
            scope=scope_of(order),
            target=order.target,
            vmid=str(order.vmid or ""),
            timeout_seconds=spec.timeout_seconds,
            expires_at=stamp(order.expires_at),
        )

    def to_response(self, order: StoredOrder) -> Investigation:
        """Return an investigation as users and agents see it."""
        spec, result = spec_of(order), order.result_as(Conclusion)
        return Investigation(
            id=order.id,
            agent_id=order.agent_id,
            issue=spec.issue,
            user_prompt=spec.issue,
            status=IN_PROGRESS if order.status == Status.RUNNING else order.status,
            outcome=order.outcome,
            reason=order.reason,
            priority=spec.priority,
            created_at=stamp(order.created_at),
            updated_at=stamp(order.updated_at),
            resolution=result.resolution,
            diagnosis=result.diagnosis,
            actions=result.actions,
            provider=result.provider,
            steps=result.steps,
            tokens=result.tokens,
            target=order.target,
            created_by=order.created_by,
            finished_at=stamp_optional(order.finished_at),
        )

    def to_responses(self, tx: Tx, found: Sequence[StoredOrder], now: datetime) -> list[Investigation]:
        """Return investigations with the current state of their actions."""
        return [self.to_detail(tx, order, now) for order in found]

    def to_detail(self, tx: Tx, order: StoredOrder, now: datetime) -> Investigation:
        """Return an investigation with the current state of its actions."""
        del now
        response = self.to_response(order)
        return replace(response, actions=[_current(tx, action) for action in response.actions])

    def is_quiet(self, order: StoredOrder) -> bool:
        """Return whether this is a part of another investigation, which gives the one answer."""
        return spec_of(order).is_part

    def on_end(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Cancel the examination of another machine, for which nobody waits any more."""
        for other in order_store.open_of_kind(tx, order.team_id, self.name):
            if spec_of(other).peer_of == order.id:
                lifecycle.cancel(tx, other, f"The investigation {order.id} has ended.", now)

    def end_detail(self, order: StoredOrder) -> dict[str, Any]:
        """Name the most likely cause, if one was found, and the first rule that stands, which identifies it."""
        diagnosis = diagnosis_of(order)
        if diagnosis is None:
            return {}
        if diagnosis.causes:
            first, ruled = diagnosis.causes[0], [*of_rules(diagnosis), *diagnosis.causes][0]
            rule = f"{ruled.rule} on {ruled.machine}" if ruled.machine else ruled.rule
            return {"cause": (statement(diagnosis) if first == diagnosis.opinion else first.title)[:500], "rule": rule}
        # A forged log line must not silence an alert. Leads have low confidence.
        strong = [cause for cause in diagnosis.disputed if cause.confidence != "Low"]
        return {"cause": f"A model disputes: {strong[0].title}"[:500], "rule": strong[0].rule} if strong else {}


KIND = InvestigationKind()


def scope_of(order: StoredOrder) -> Scope:
    """Return what an investigation may examine."""
    if order.vmid is None:
        return Scope()
    return Scope(type="vm" if target_key.parse(order.target).is_vm else "container", vmid=order.vmid)


def spec_of(order: StoredOrder) -> InvestigationSpec:
    """Return the request of an investigation."""
    return order.request_as(InvestigationSpec)


def diagnosis_of(order: StoredOrder) -> Diagnosis | None:
    """Return the diagnosis, or None if there is none."""
    return order.result_as(Conclusion).diagnosis


def create_own(tx: Tx, caller: HostAgent, request: InvestigationRequest, now: datetime) -> StoredOrder:
    """Place an investigation that an agent starts itself. Raises NotFound, Forbidden, Conflict, ValidationFailed."""
    if caller.id != request.agent_id:
        raise Forbidden("An agent may only ask for an investigation of its own machine.")
    agent = agent_store.get(tx, caller.id, caller.teams)
    if agent is None:
        raise NotFound(f"There is no agent '{caller.id}'.")
    if agent.status == "revoked":
        raise Conflict("This agent was revoked, and accepts no tasks.")
    expires_at = order_service.parse_expiry(request.expires_at, now, KIND.lifetime)
    draft = _draft(tx, agent, request, may_follow=False)
    return lifecycle.create(tx, order_service.build(KIND.name, agent, draft, caller.id, expires_at, now))


def get(tx: Tx, caller: Principal, investigation_id: str) -> StoredOrder:
    """Return an investigation of a person's teams or of the agent. Raises NotFound, and Forbidden for agents."""
    if isinstance(caller, Person):
        return order_service.get(tx, caller, plain(investigation_id), KIND.name)
    return order_service.get_own(tx, caller, plain(investigation_id), KIND.name)


def report(
    tx: Tx, agent: HostAgent, investigation_id: str, result: InvestigationReport, now: datetime
) -> tuple[StoredOrder, bool]:
    """End an open investigation with its agent's report; return it, and whether this ended it. Raises Fenced."""
    order = get(tx, agent, investigation_id)
    if order.status in ENDED:
        return order, False
    if result.lease or result.claim:  # agents of release 0.1.0 send neither
        leases.check(order, result.lease, result.claim)
    return lifecycle.move(tx, order, Status.FAILED, now, outcome=result.outcome, reason=plain(result.reason)), True


def _draft(tx: Tx, agent: Agent, request: InvestigationRequest, *, may_follow: bool) -> Draft:
    if not request.issue.strip():
        raise ValidationFailed("issue: describe the problem, such as 'PostgreSQL is slow'.", field="issue")
    target = order_target.find(tx, agent, request.vmid)
    if target.guest is not None:
        _require_running(tx, agent, target.guest, may_follow=may_follow)
    capability.require(agent, "investigation")
    if target.vmid is not None:
        capability.require_current(agent, "investigate guests")
    spec = {
        "issue": request.issue.replace("\0", "\N{REPLACEMENT CHARACTER}"),
        "priority": request.priority,
        "timeout_seconds": request.timeout_seconds or DEFAULT_TIMEOUT,
    }
    return Draft(target=target.name, vmid=target.vmid, spec=spec)


def _require_running(tx: Tx, agent: Agent, guest: Guest, *, may_follow: bool) -> None:
    name = f"Guest {guest.vmid} ({guest.name})"
    if guest.status == "stopped":
        raise Conflict(f"{name} is stopped. Start it, or investigate its node {guest.node}.", vmid=guest.vmid)
    if may_follow and order_target.agent_on(tx, agent.team_id, guest.scope, guest.node):
        return
    reporter = inventory_store.reporter(tx, agent.id)
    if reporter is not None and reporter.node not in {"", UNNAMED, guest.node}:
        raise Conflict(f"{name} runs on {guest.node}; only an agent on that node can investigate it.", vmid=guest.vmid)


def _current(tx: Tx, action: ProposedAction) -> ProposedAction:
    """Return an action as dropped if its check has failed, expired or was cancelled."""
    check = order_store.find(tx, action.check_id) if action.state == "checking" else None
    if check is None or check.status not in ENDED or check.status == Status.COMPLETED:
        return action
    return replace(action, state="dropped", reason=f"The check did not complete. {check.reason}")
