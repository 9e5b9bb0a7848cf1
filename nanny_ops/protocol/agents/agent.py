"""Agents in the API."""

from dataclasses import dataclass, field
from typing import ClassVar

from nanny_ops.protocol.action import OfferedAction
from nanny_ops.protocol.agents.enrollment import AgentStatus
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.answer import BUILT_ON_USE


@dataclass(frozen=True, kw_only=True)
class UnreadSection:
    """A part of Proxmox VE that an agent cannot read, with its state, the missing privilege and the reason."""

    section: str
    state: str
    privilege: str
    reason: str


@dataclass(frozen=True, kw_only=True)
class BreakerState:
    """The pause of a node after repeated failures; ``trial`` means that it is over and one order is tried."""

    failures: int
    reason: str
    until: str
    trial: bool


@dataclass(frozen=True, kw_only=True)
class Agent(AgentStatus):
    """An agent; ``cluster`` is the ID of its cluster, ``features`` lists the kinds of tasks that it gets."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    platform_family: str
    os_type: str
    primary_ip: str
    all_ips: list[str]
    tags: list[str]
    cluster: str | None
    proxmox_unread: list[UnreadSection]
    dialect: str
    features: list[str]
    enrolled_at: str | None
    revoked_at: str | None
    resting: BreakerState | None = None
    team_id: str = ""
    #: Why a duplicate gets no orders and what to do, and the agent whose node it reports, if that is why.
    duplicate_reason: str = ""
    #: The commands that ``duplicate_reason`` names.
    duplicate_actions: list[OfferedAction] = field(default_factory=list)
    duplicate_of: str | None = None


@dataclass(frozen=True, kw_only=True)
class ReportedPolicy(PolicyReport):
    """The policy of a machine and the time at which its agent reported it."""

    reported_at: str


@dataclass(frozen=True, kw_only=True)
class AgentDetail(Agent):
    """An agent with the policy of its machine, null if it never reported one."""

    policy: ReportedPolicy | None = None
