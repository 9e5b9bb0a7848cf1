"""The pause, which stops all changes of a team."""

from dataclasses import dataclass, field
from typing import Annotated

from annotated_types import MaxLen

from nanny_ops.protocol.overview import RunningTask

Reason = Annotated[str, MaxLen(255)]


@dataclass(frozen=True, kw_only=True)
class PauseRequest:
    """Stop all changes; a second request replaces the reason and the end."""

    reason: Reason = ""
    #: The end, in ISO 8601 and by default in UTC. Without an end, the pause lasts until it is ended.
    until: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class Pause:
    """The pause of one team."""

    team_id: str
    reason: str
    until: str | None
    #: The e-mail address of the user; empty for the pause after a restore.
    created_by: str
    created_at: str
    #: All of that as one sentence.
    text: str


@dataclass(frozen=True, kw_only=True)
class PauseStatus:
    """The pauses of the caller's teams, and the work that began before them."""

    paused: bool
    pauses: list[Pause]
    #: The first few tasks in progress, and the number of all.
    running: list[RunningTask] = field(default_factory=list)
    running_count: int = 0
