"""Updates of agents: an order ends with the report of whichever version runs afterwards."""

from dataclasses import asdict, dataclass
from datetime import datetime
from typing import Any

import msgspec

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.order_kind import Draft, OrderKind
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.scripts.release import named
from nanny_ops.control.scripts.store import release_store
from nanny_ops.control.scripts.store.release_store import Release
from nanny_ops.errors import Conflict, NotFound
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.agents.realtime import UPDATE_OPERATIONS
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.clock import stamp, stamp_optional
from nanny_ops.protocol.update import Update, UpdateRecord, UpdateRequest, UpdateResult

#: The target of an update: the agent, so that it never waits for a patch, which runs outside the agent.
TARGET = "agent"


@dataclass(frozen=True, kw_only=True)
class UpdateSpec:
    """The stored request of an update."""

    release_id: str
    version: str
    sha256: str
    size: int
    force: bool
    timeout_seconds: int


@dataclass(frozen=True)
class Running:
    """The stored result of an update."""

    version: str = ""


class UpdateKind(OrderKind[UpdateRequest, UpdateResult, Update]):
    """Updates of agents to a release."""

    name = "update"
    noun = "update"
    request, result, response = UpdateRequest, UpdateResult, Update
    channel = UPDATE_OPERATIONS
    uncancellable = "The agent has started this update; it can no longer be cancelled."

    def draft(self, tx: Tx, person: Person, agent: Agent, request: UpdateRequest, now: datetime) -> Draft:
        """Check a request and return its draft. Raises NotFound, Conflict."""
        del person
        policies.require_allowed(tx, agent, self.name, None, now)
        release = _find_release(tx, agent, request.release_id)
        for other in order_store.open_of(tx, agent.id):
            if other.kind == self.name:
                raise Conflict(f"The update {other.id} is {other.status}.", id=other.id, status=other.status)
        spec = UpdateSpec(
            release_id=release.id,
            version=release.version,
            sha256=release.sha256,
            size=release.size,
            force=request.force,
            timeout_seconds=request.timeout_seconds,
        )
        return Draft(target=TARGET, spec=asdict(spec))

    def read_result(self, result: UpdateResult, *, succeeded: bool) -> dict[str, Any]:
        """Return the version that runs after the update."""
        del succeeded
        return asdict(Running(plain(result.version)))

    def to_record(self, order: StoredOrder) -> UpdateRecord:
        """Return an update as its agent gets it."""
        spec = order.request_as(UpdateSpec)
        return UpdateRecord(
            id=order.id,
            agent_id=order.agent_id,
            url=f"/api/releases/{spec.release_id}/archive",
            status=order.status,
            expires_at=stamp(order.expires_at),
            created_at=stamp(order.created_at),
            **vars(spec),
        )

    def read_record(self, record: dict[str, Any]) -> dict[str, Any]:
        """Return the spec of an order that its agent gives back. Raises msgspec.ValidationError."""
        return asdict(msgspec.convert(msgspec.convert(record, UpdateRecord), UpdateSpec, from_attributes=True))

    def to_response(self, order: StoredOrder) -> Update:
        """Return an update as the API shows it."""
        spec = order.request_as(UpdateSpec)
        return Update(
            id=order.id,
            agent_id=order.agent_id,
            release_id=spec.release_id,
            version=spec.version,
            status=order.status,
            outcome=order.outcome,
            reason=order.reason,
            running_version=order.result_as(Running).version,
            force=spec.force,
            created_by=order.created_by,
            created_at=stamp(order.created_at),
            updated_at=stamp(order.updated_at),
            expires_at=stamp(order.expires_at),
            started_at=stamp_optional(order.started_at),
            finished_at=stamp_optional(order.finished_at),
        )


KIND = UpdateKind()


def _find_release(tx: Tx, agent: Agent, release_id: str) -> Release:
    if release_id:
        return named(tx, release_id, [agent.team_id])
    found = release_store.newest(tx, agent.team_id)
    if found is None:
        raise NotFound(Advice.of("There is no release; add one with ", Action.ADD_RELEASE(), "."))
    return found
