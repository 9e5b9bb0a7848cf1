"""Teams, their members, and the SSH key with which playbooks connect to their machines."""

from dataclasses import dataclass, field
from typing import Annotated

from annotated_types import MaxLen, MinLen

from nanny_ops.protocol.user import LeftBehind, Role

TeamName = Annotated[str, MinLen(1), MaxLen(64)]

#: Response headers of a request that named no team of several: the team that it applies to, and those that it leaves
#: out. Both are percent-encoded.
DEFAULT_TEAM_HEADER, LEFT_OUT_HEADER = "Nanny-Default-Team", "Nanny-Teams-Left-Out"


@dataclass(frozen=True, kw_only=True)
class TeamRequest:
    """Create or rename a team; only for admins of the installation."""

    name: TeamName


@dataclass(frozen=True, kw_only=True)
class Team:
    """A team; ``agents`` and ``members`` are counts, ``role`` is your own role."""

    id: str
    name: str
    role: str
    agents: int
    members: int
    created_at: str


@dataclass(frozen=True, kw_only=True)
class TeamDetail(Team):
    """A team with the number of its objects by kind; it can only be removed when it has none."""

    content: dict[str, int] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class MemberRequest:
    """Set the role of a user in a team."""

    role: Role


@dataclass(frozen=True, kw_only=True)
class Member:
    """A member of a team with their role; admins of the installation have access without being members."""

    user_id: str
    email: str
    name: str
    role: Role
    disabled: bool
    #: What it has left in this team; only in the response to a change.
    left_behind: list[LeftBehind] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class AgentMove:
    """Move an agent to another team; ``cluster`` moves all agents of its cluster. Requires admin in both teams."""

    team_id: TeamName
    cluster: bool = False


@dataclass(frozen=True, kw_only=True)
class AgentsMoved:
    """The agents that were moved to a team; empty if they were already there."""

    team_id: str
    agent_ids: list[str]


@dataclass(frozen=True, kw_only=True)
class TeamKey:
    """The public SSH key of a team's playbooks, as a line of ``authorized_keys``.

    ``source`` is ``made`` if the control plane created the key, else the setting that names its file.
    """

    team_id: str
    public_key: str
    fingerprint: str
    source: str
