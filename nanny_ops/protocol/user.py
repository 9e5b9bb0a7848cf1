"""User accounts and their roles. Responses never contain passwords."""

from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from annotated_types import MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE

Role = Literal["viewer", "operator", "admin"]
Email = Annotated[str, MinLen(3), MaxLen(255)]
Password = Annotated[str, MinLen(1), MaxLen(1024)]


@dataclass(frozen=True, kw_only=True)
class UserRequest:
    """Create an account. Without a team, the role ``admin`` applies to the whole installation.

    The default for ``name`` is the part of the e-mail address before the @, for ``team_id`` the only team in which you
    are admin.
    """

    email: Email
    role: Role
    password: Password = field(repr=False)
    name: Annotated[str, MaxLen(255)] = ""
    team_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class UserChange:
    """Change an account; null leaves a field unchanged. The role applies to ``team_id``, by default the only team."""

    role: Role | None = None
    team_id: Annotated[str, MaxLen(64)] = ""
    name: Annotated[str, MinLen(1), MaxLen(255)] | None = None
    disabled: bool | None = None


@dataclass(frozen=True, kw_only=True)
class NewPassword:
    """Set the password of an account; ``current`` is required for your own account only."""

    password: Password = field(repr=False)
    current: Annotated[str, MaxLen(1024)] = field(default="", repr=False)


@dataclass(frozen=True, kw_only=True)
class PasswordAnswer:
    """Whether the password was changed; if so, all sessions of the account have ended."""

    changed: bool


@dataclass(frozen=True, kw_only=True)
class LeftBehind:
    """A token of machines or a schedule that was made by an account that is no operator of its team any more."""

    kind: Literal["agent_token", "enrollment_token", "schedule"]
    id: str
    name: str
    team_id: str
    user_id: str
    #: The agent of an agent token.
    agent_id: str | None = None
    #: Whether this request has revoked the token or paused the schedule.
    ended: bool = False


@dataclass(frozen=True, kw_only=True)
class User:
    """An account with its ``roles`` by team ID. Admins of the installation are admins of every team."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    email: str
    name: str
    is_admin: bool
    disabled: bool
    roles: dict[str, str]
    created_at: str
    updated_at: str
    #: Names of these teams by ID.
    team_names: dict[str, str] = field(default_factory=dict)
    left_behind: list[LeftBehind] = field(default_factory=list)
    second_factor: bool = False


@dataclass(frozen=True, kw_only=True)
class SessionTokens:
    """The tokens of a session; ``expires_in`` is the lifetime of the access token in seconds."""

    access_token: str = field(repr=False)
    token_type: str
    expires_in: int
    refresh_token: str = field(repr=False)


@dataclass(frozen=True, kw_only=True)
class SecondFactorKey:
    """A new key for an authenticator app, in Base32 and as the URI of a QR code; ``setup_token`` confirms it."""

    key: str = field(repr=False)
    uri: str = field(repr=False)
    setup_token: str = field(repr=False)


@dataclass(frozen=True, kw_only=True)
class RecoveryCodes:
    """Codes that each stand in for the authenticator app once; they are shown only now."""

    recovery_codes: list[str] = field(repr=False)


@dataclass(frozen=True, kw_only=True)
class SecondFactorAdded(SessionTokens, RecoveryCodes):
    """The recovery codes of a new second factor, and the tokens of a new session."""


@dataclass(frozen=True, kw_only=True)
class UserName:
    """An account by its id, address and name."""

    id: str
    email: str
    name: str


@dataclass(frozen=True, kw_only=True)
class LoginAnswer(SessionTokens):
    """The tokens of a new session, and its user."""

    user: UserName


@dataclass(frozen=True, kw_only=True)
class UserTeam:
    """A team of an account, and its role there."""

    id: str
    name: str
    role: str


@dataclass(frozen=True, kw_only=True)
class CurrentUser(UserName):
    """The account that a token belongs to; ``roles`` by the id of the team."""

    is_admin: bool
    roles: dict[str, str]
    created_at: str
    updated_at: str
    teams: list[UserTeam]
    second_factor: bool = False
    recovery_codes_left: int = 0
