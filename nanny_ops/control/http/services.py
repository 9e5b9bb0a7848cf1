"""The parts of the running control plane that every request needs, whatever its feature."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal, cast

from fastapi import Request

from nanny_ops.control.accounts.sessions import Sessions
from nanny_ops.control.agents.overload import Overload
from nanny_ops.control.db.database import Database
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.events.peers import Peers
from nanny_ops.control.http.presence import Presence
from nanny_ops.control.http.streams import Streams
from nanny_ops.control.settings import Settings
from nanny_ops.control.support.limit import AGENTS, Limits
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.control.support.rate_counter import RateCounter
from nanny_ops.protocol.text.clock import now

Phase = Literal["starting", "ready", "draining", "failed"]


@dataclass(kw_only=True)
class Services:
    """What the code that all routes share may use; :class:`nanny_ops.control.state.State` adds the features."""

    settings: Settings
    database: Database
    sessions: Sessions
    bus: Bus
    streams: Streams
    limits: Limits
    counts: ProcessMetrics
    overload: Overload
    presence: Presence = field(default_factory=Presence)
    #: Agents that were recently asked for their Proxmox VE privileges; used only by the database's writer.
    rights_requests: RateCounter = field(default_factory=lambda: RateCounter(60.0, AGENTS))
    clock: Callable[[], datetime] = now
    phase: Phase = "starting"

    @property
    def peers(self) -> Peers:
        """Return the other control planes of the database."""
        return self.streams.peers

    @property
    def public_url(self) -> str:
        """Return the URL for users, without a trailing slash."""
        return self.settings.address


def services_of(request: Request) -> Services:
    """Return the services of the app that has received a request."""
    return cast("Services", request.app.state.control)
