"""Updates of the agent: the old version starts them, the version that runs afterwards reports the result."""

from dataclasses import dataclass
from typing import Annotated, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.operation import Claim

#: Default, minimum and maximum time limit in seconds, with the download, which may take hours on a slow line.
DEFAULT_TIMEOUT, MIN_TIMEOUT, MAX_TIMEOUT = 6 * 3600, 600, 24 * 3600
#: Maximum length of a reason.
REASON_CAP = 4096


@dataclass(frozen=True, kw_only=True)
class UpdateRequest:
    """Update an agent to a release, by default the newest; ``force`` also installs one that failed there before."""

    agent_id: Annotated[str, MinLen(1), MaxLen(64)]
    release_id: Annotated[str, MaxLen(128)] = ""
    force: bool = False
    timeout_seconds: Annotated[int, Ge(MIN_TIMEOUT), Le(MAX_TIMEOUT)] = DEFAULT_TIMEOUT
    expires_at: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class UpdateRecord:
    """The order that is sent to the agent."""

    id: str
    agent_id: str
    kind: Literal["update"] = "update"
    release_id: str
    version: str
    sha256: str
    size: int
    url: str
    status: str
    force: bool = False
    timeout_seconds: int = DEFAULT_TIMEOUT
    expires_at: str = ""
    created_at: str = ""


@dataclass(frozen=True, kw_only=True)
class UpdateResult:
    """The result of an update; ``version`` is the version that is running."""

    outcome: Annotated[str, MinLen(1), MaxLen(32)]
    reason: Annotated[str, MaxLen(REASON_CAP)] = ""
    version: Annotated[str, MaxLen(64)] = ""
    lease: Annotated[int, Ge(0), Le(2**31 - 1)] = 0
    claim: Claim = ""


@dataclass(frozen=True, kw_only=True)
class Update:
    """An update order; ``running_version`` is the version that the agent reported with the result."""

    id: str
    agent_id: str
    release_id: str
    version: str
    status: str
    outcome: str | None
    reason: str
    running_version: str
    force: bool
    created_by: str
    created_at: str
    updated_at: str
    expires_at: str
    started_at: str | None
    finished_at: str | None
