"""Investigations that a person's own assistant leads, in the place of a model of the control plane.

The rules investigate first. Each step of the assistant is then an order of its own, which ends with its results, so no
agent waits while the assistant thinks, and nothing stays open if it never comes back. The limits of one investigation
hold for all these orders together.
"""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from msgspec import to_builtins

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations import store as investigation_store
from nanny_ops.control.investigations import transcripts
from nanny_ops.control.investigations.transcripts import Transcript
from nanny_ops.control.investigations.trigger import open_investigations, request_for
from nanny_ops.control.orders import lifecycle, order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict, Forbidden, NotFound
from nanny_ops.protocol.diagnosis import DiagnosticStep
from nanny_ops.protocol.investigation import InvestigationRequest
from nanny_ops.protocol.operation import ENDED, Status
from nanny_ops.protocol.text.clock import SECOND
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.text.redaction import masked_text
from nanny_ops.protocol.token import Scope

SCOPE: Scope = "investigate"
#: How long after the diagnosis of the rules steps are accepted; later its measures say little about the target.
PERIOD = timedelta(hours=1)
#: How long an order waits for its agent. An assistant does not wait for a node that is down.
LIFETIME = timedelta(minutes=5)


@dataclass(frozen=True)
class Progress:
    """An investigation and the orders of an assistant's steps in it, oldest first."""

    first: Transcript
    later: list[Transcript]
    settings: Settings

    @property
    def steps_left(self) -> int:
        """Return how many more steps may be asked for; an order counts even if its agent has not run it."""
        return max(0, self.settings.investigation_max_steps - len(self.first.steps) - len(self.later))

    @property
    def output_bytes(self) -> int:
        """Return the size of the output of all commands."""
        return sum(transcript.output_bytes for transcript in (self.first, *self.later))

    @property
    def seconds_left(self) -> int:
        """Return what is left of the time limit; only the time in which the agent has worked counts."""
        used = timedelta()
        for order in (transcript.order for transcript in (self.first, *self.later)):
            if order.started_at and order.finished_at:
                used += order.finished_at - order.started_at
        return max(0, investigation_kind.spec_of(self.first.order).timeout_seconds - used // SECOND)

    def limit(self, now: datetime) -> str:
        """Return why the investigation, which has ended, takes no further step; empty if it does."""
        order, settings = self.first.order, self.settings
        if order.status != Status.COMPLETED:
            return f"The investigation has ended as {order.status}. {order.reason}".rstrip()
        if now > (order.finished_at or order.created_at) + PERIOD:
            return "The investigation has ended more than an hour ago."
        if not self.steps_left:
            return f"The limit of {counted(settings.investigation_max_steps, 'step')} was reached."
        if self.output_bytes >= settings.investigation_max_bytes:
            return f"The limit of {settings.investigation_max_bytes} bytes of output was reached."
        if not self.seconds_left:
            return f"The time limit of {investigation_kind.spec_of(order).timeout_seconds} s was reached."
        return ""


def has_scope(person: Person) -> bool:
    """Return whether this is a token that was made for an assistant's investigations.

    Neither a session nor the scope ``admin`` includes that: an assistant that was given one to read the inventory must
    not read the files of machines.
    """
    return person.scopes is not None and SCOPE in person.scopes


def require_scope(person: Person) -> None:
    """Raise Forbidden unless :func:`has_scope`."""
    if not has_scope(person):
        raise Forbidden(
            f"This needs a token with the scope {SCOPE}, which neither a session nor another scope includes. An "
            f"operator can create one: nanny-ops token add --name assistant --scope read --scope {SCOPE}"
        )


def start(tx: Tx, person: Person, request: InvestigationRequest, now: datetime) -> StoredOrder:
    """Place an investigation by the rules alone, or return the person's open one with the same question.

    Raises NotFound, Forbidden, Conflict, ValidationFailed.
    """
    order = _draft(tx, person, request, now, rules_only=True)
    for other in open_investigations(tx, order.agent_id):
        if (other.created_by, other.target) != (person.id, order.target):
            continue
        if other.request == order.request:
            return other
        raise Conflict(f"Your investigation {other.id} of this target has not ended; wait for it by its id.")
    return lifecycle.create(tx, order)


def load(tx: Tx, person: Person, investigation_id: str, settings: Settings) -> Progress:
    """Return an investigation by its id, or by that of one of its steps. Raises NotFound, Forbidden."""
    order = investigation_kind.get(tx, person, investigation_id)
    _authorize(person, order.team_id)
    if step := investigation_kind.spec_of(order).step:
        order = investigation_kind.get(tx, person, step.investigation_id)
    later = [transcripts.load(tx, found) for found in investigation_store.assistant_steps(tx, order)]
    later.sort(key=_number)
    return Progress(transcripts.load(tx, order), later, settings)


def add_step(tx: Tx, person: Person, progress: Progress, requested: DiagnosticStep, now: datetime) -> StoredOrder:
    """Place the order of a step, or return the open one of the same step. Raises Conflict, ValidationFailed."""
    first = progress.first.order
    if first.status not in ENDED:
        raise Conflict("The rules have not ended their steps; wait for them with the tool investigate.")
    if progress.later and (last := progress.later[-1].order).status not in ENDED:
        if (open_step := investigation_kind.spec_of(last).step) and open_step.requested == requested:
            return last
        raise Conflict("The last step has not ended; wait for it with a call that has only the investigation_id.")
    if limit := progress.limit(now):
        raise Conflict(f"{limit} Answer from what you have, or start a new investigation.")
    step = investigation_kind.AssistantStep(
        investigation_id=first.id,
        number=len(progress.first.steps) + len(progress.later) + 1,
        requested=requested,
        earlier_bytes=progress.output_bytes,
    )
    request = request_for(first.agent_id, first.target, f"Step {step.number} of {first.id}, by an assistant")
    request = replace(request, timeout_seconds=progress.seconds_left)
    order = lifecycle.create(tx, _draft(tx, person, request, now, step=to_builtins(step)))
    _audit(tx, order, step, now)
    return order


def _authorize(person: Person, team_id: str) -> None:
    require_scope(person)
    person.require(team_id, "operator", SCOPE)


def _draft(tx: Tx, person: Person, request: InvestigationRequest, now: datetime, **spec: Any) -> StoredOrder:
    agent = agent_store.get(tx, request.agent_id, person.teams)
    if agent is None:
        raise NotFound(f"There is no agent '{request.agent_id}'.")
    _authorize(person, agent.team_id)
    order = order_service.draft(tx, person, "investigation", agent, request, now)
    return replace(order, request={**order.request, **spec}, expires_at=now + LIFETIME)


def _number(transcript: Transcript) -> int:
    step = investigation_kind.spec_of(transcript.order).step
    return step.number if step else 0


def _audit(tx: Tx, order: StoredOrder, step: investigation_kind.AssistantStep, now: datetime) -> None:
    """Log what was asked for, also what the catalogue or the node will refuse."""
    where = {"agent": order.agent_id, "target": order.target, "investigation": step.investigation_id}
    for command in step.requested.commands:
        text = masked_text(command.command)
        audit.note(tx, "investigation.command", order.id, now, order.team_id, **where, on=command.on, command=text)
    for request in step.requested.ebpf_programs:
        text = masked_text(" ".join(filter(None, [request.name, request.type, request.target])))
        audit.note(tx, "investigation.trace", order.id, now, order.team_id, **where, trace=text)
