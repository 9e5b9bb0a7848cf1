"""The running control plane with the parts of all its features, created once by the app."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Annotated, Any, Protocol, cast

from fastapi import Depends, Request, Response

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.admin.membership import Membership
from nanny_ops.control.advisories.matcher import Matcher
from nanny_ops.control.advisories.refresh import Refresher
from nanny_ops.control.agents.duplicate import Replacements
from nanny_ops.control.agents.metrics import Readings
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.own_reading import OwnReading
from nanny_ops.control.fleet.proxmox import Uptimes
from nanny_ops.control.http.services import Services
from nanny_ops.control.investigations.investigator import Investigator, Turn
from nanny_ops.control.llm.cache import ModelCache
from nanny_ops.control.orders.store.output_store import Outputs
from nanny_ops.control.orders.store.shared_output_store import outputs_in
from nanny_ops.control.playbooks.catalogue import Catalogue
from nanny_ops.control.playbooks.folder import Folders
from nanny_ops.control.scripts.signing import Signer
from nanny_ops.control.support.pulse import Pulse
from nanny_ops.protocol.agents.dialect import Dialect
from nanny_ops.protocol.agents.metrics import SystemMetrics
from nanny_ops.protocol.diagnosis import DiagnosticStep

#: Stores a reading of an agent, within the limits that apply to all agents.
Take = Callable[[HostAgent, SystemMetrics, bytes], Awaitable[None]]


class Translator(Protocol):
    """Translates for NannyAgent; see :mod:`nanny_ops.control.legacy`."""

    def is_older_agent(self, caller: object) -> bool:
        """Return whether a caller needs the translation."""

    def read_action(self, raw: bytes) -> dict[str, Any] | None:
        """Return a body of ``POST /api/agent`` that is of the older dialect, None for any other."""

    async def answer_action(self, request: Request, body: dict[str, Any], take: Take) -> Response:
        """Perform the action of such a body."""

    def rename_fields(self, report: str, raw: bytes) -> bytes:
        """Return a report of Proxmox VE with the current field names."""

    def observe_uptimes(self, tx: Tx, uptimes: Uptimes) -> None:
        """Take the uptimes of a report as the results of reboots, which NannyAgent does not send."""

    def greeting(self, client_id: str) -> bytes:
        """Return the first event of a stream."""

    def to_event(self, client_id: str, payload: dict[str, Any]) -> bytes | None:
        """Return an event; None for an order that the dialect cannot express."""

    def may_repeat(self, payload: dict[str, Any]) -> bool:
        """Return whether an order may be sent again."""

    def read_turn(self, messages: list[str]) -> Turn:
        """Return the turn of an investigation from the agent's own messages."""

    def write_step(self, step: DiagnosticStep, *, strings: bool) -> dict[str, Any]:
        """Return a step of an investigation for an agent that uses a shell."""


@dataclass(kw_only=True)
class State(Services):
    """The running control plane, as routes and pages see it."""

    signer: Signer
    catalogue: Catalogue
    folders: Folders
    legacy: Translator
    investigator: Investigator
    refresher: Refresher
    matcher: Matcher
    #: None if no model is configured.
    models: ModelCache | None = None
    #: None with SQLite, which has only one control plane.
    membership: Membership | None = None
    #: Beats after each sweep of the schedules.
    schedule_pulse: Pulse = field(default_factory=Pulse)
    own_reading: OwnReading = field(default_factory=OwnReading)
    readings: Readings = field(default_factory=Readings)
    replacements: Replacements = field(default_factory=Replacements)


def state_of(request: Request) -> State:
    """Return the app's state."""
    return cast("State", request.app.state.control)


async def set_dialect(control: State, agent_id: str, dialect: Dialect) -> None:
    """Store which dialect an agent uses from now on."""
    await control.database.write(lambda tx: agent_store.change(tx, agent_id, dialect=dialect))
    control.sessions.forget(agent_id)
    control.peers.tell("forget", agent_id)  # the audit log, which they follow, has no entry for this


def outputs_of(state: State) -> Outputs:
    """Return the outputs of orders."""
    return outputs_in(state.settings.data_dir, state.database)


# A dependency that is a plain function would be called in a thread, at each request.
async def _control(request: Request) -> State:
    return state_of(request)


Control = Annotated[State, Depends(_control)]
