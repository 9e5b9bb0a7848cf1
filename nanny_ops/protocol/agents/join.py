"""The join command, with which a node installs and registers its agent, and what the node reads afterwards."""

from dataclasses import dataclass, field
from typing import Annotated, Literal

from annotated_types import MaxLen

from nanny_ops.protocol.agents.enrollment import AgentStatus

#: What a node allows: to report only, to patch its guests, or also to maintain the node itself.
Allowance = Literal["report", "guests", "node"]
ALLOWANCES: dict[Allowance, str] = {
    "report": "Report only: show updates and investigate faults; change nothing",
    "guests": "Patch guests: also patch, reboot and roll back guests; the node itself is not changed",
    "node": "Also maintain the node: patch and reboot it, and move its guests away for that",
}


@dataclass(frozen=True, kw_only=True)
class JoinRequest:
    """Create a join command; without ``allow`` it asks on the node, and ``cluster`` joins all nodes of its cluster."""

    allow: Allowance | None = None
    cluster: bool = False
    #: Name or ID; empty means the only team in which you may enroll agents.
    team_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class JoinLine:
    """A command for root's shell on a node; it holds the enrolment token ``token_id`` until ``expires_at``.

    A node that has no policy yet gets the strict form from it.
    """

    line: str
    token_id: str
    expires_at: str
    #: What the line holds, for a node that gets its package elsewhere: the token, and the control plane's address.
    token: str = ""
    url: str = ""
    #: The control plane's CA in PEM; empty if the node must know the issuer of its certificate.
    authority: str = ""


@dataclass(frozen=True, kw_only=True)
class JoinedAgent(AgentStatus):
    """An agent of a cluster; ``node`` is empty unless it has reported a node of Proxmox VE."""

    node: str
    #: Whether it has reported its policy and its token for jobs, without which ``problems`` is incomplete.
    settled: bool


@dataclass(frozen=True, kw_only=True)
class FirstCheck:
    """The pending updates of a host or guest; ``waiting`` means that its first check has yet to end."""

    name: str
    node: str
    vmid: int | None
    state: Literal["waiting", "up_to_date", "pending", "unknown"]
    pending: int | None
    security: int | None
    #: Pending updates whose repository does not mark security fixes; if there are any, ``security`` is a minimum.
    unrated: int = 0
    why: str


@dataclass(frozen=True, kw_only=True)
class JoinProgress:
    """The agents of the caller's cluster, and the updates of their hosts and guests."""

    agents: list[JoinedAgent]
    checks: list[FirstCheck]
    #: The IDs of the runs and tasks that still need the caller; an uninstall waits for them.
    open_changes: list[str] = field(default_factory=list)
