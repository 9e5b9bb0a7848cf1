"""API tokens for enrollment, for single agents, and for automation.

The secret is returned only once, in :class:`TokenIssued`; if it is lost, create a new token.
"""

from dataclasses import dataclass, field
from typing import Annotated, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

#: Prefixes of the secrets, so that people and scanners recognise leaked ones.
AGENT_PREFIX = "nsk_"
OPERATOR_PREFIX = "nop_"
DAY = 86_400
#: Default lifetime of enrollment tokens and of other tokens in seconds.
ENROLLMENT_LIFETIME = DAY
LIFETIME = 90 * DAY
#: Maximum lifetime of a token in seconds.
MAX_LIFETIME = 366 * DAY

Scope = Literal["read", "patch", "enrol", "admin", "investigate"]
Kind = Literal["enrollment", "agent", "operator"]
Condition = Literal["usable", "used_up", "expired", "revoked"]
Name = Annotated[str, MinLen(1), MaxLen(128)]
Lifetime = Annotated[int, Ge(60), Le(MAX_LIFETIME)]
Tags = Annotated[list[Annotated[str, MinLen(1), MaxLen(64)]], MaxLen(32)]


@dataclass(frozen=True, kw_only=True)
class EnrollmentTokenRequest:
    """Create a token with which machines enrol; they get its team and tags."""

    name: Name
    max_uses: Annotated[int, Ge(1), Le(100_000)] = 1
    #: Seconds.
    expires_in: Lifetime = ENROLLMENT_LIFETIME
    #: Networks in CIDR notation from which it may be used; empty means any.
    ranges: Annotated[list[Annotated[str, MaxLen(64)]], MaxLen(64)] = field(default_factory=list)
    tags: Tags = field(default_factory=list)
    #: Name or ID; empty means the only team in which you may enroll agents.
    team_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class TokenRequest:
    """Create a personal token for automation, or a token for an agent."""

    name: Name
    kind: Literal["operator", "agent"] = "operator"
    #: Permissions of a personal token.
    scopes: Annotated[list[Scope], MaxLen(5)] = field(default_factory=list)
    #: The agent of an agent token.
    agent_id: Annotated[str, MaxLen(64)] = ""
    #: Seconds.
    expires_in: Lifetime = LIFETIME
    #: Name or ID of the team for which a personal token is valid; empty means your only team.
    team_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class Token:
    """A token without its secret."""

    id: str
    kind: Kind
    name: str
    condition: Condition
    team_id: str
    created_by: str
    created_at: str
    expires_at: str
    revoked_at: str | None
    #: Accurate to the minute.
    last_used_at: str | None
    scopes: list[Scope]
    agent_id: str | None
    uses: int
    max_uses: int | None
    ranges: list[str]
    tags: list[str]


@dataclass(frozen=True, kw_only=True)
class TokenIssued(Token):
    """A new token; ``token`` is the secret, which is not shown again."""

    token: str = field(repr=False)
