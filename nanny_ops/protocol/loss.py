"""What a request would destroy or replace, and the copies with which that is undone."""

from dataclasses import dataclass, field
from typing import Annotated, Any, ClassVar, Literal

from annotated_types import MaxLen

#: Days for which a copy is kept.
KEPT_DAYS = 30

#: The code of the loss of snapshots whose guest needs attention.
NEEDED_SNAPSHOT = "needed_snapshot"
#: The code for what could not be found out; a dry run then fails.
UNKNOWN = "unknown"


@dataclass(frozen=True, kw_only=True)
class LossRequest:
    """A request to the API that is described, and never performed."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}

    method: Literal["POST", "PUT", "PATCH", "DELETE"]
    #: As it would be sent, with its query: ``/api/teams/shop?purge=true``.
    path: Annotated[str, MaxLen(1024)]
    body: dict[str, Any] = field(default_factory=dict, repr=False)
    #: Keep a copy of what can be brought back. ``undo`` of the losses names that copy; otherwise it lists the copies.
    keep: bool = False


@dataclass(frozen=True, kw_only=True)
class Loss:
    """One thing that is lost. Its sentence fits before and after the act."""

    #: Such as ``snapshots`` or ``blackouts``; later releases add codes.
    code: str
    text: str
    #: All that is lost or affected, where the text names only the first few.
    names: list[str] = field(default_factory=list)
    #: Whether it cannot be undone.
    final: bool = False
    #: Whether it is worth a question, in a program that asks first.
    asks: bool = True
    #: The command that undoes it.
    undo: str = ""


@dataclass(frozen=True, kw_only=True)
class Losses:
    """The losses of a request."""

    losses: list[Loss]
    #: Why they are not known, such as a missing object; the request itself is then refused too, as a rule.
    refusal: str = ""


@dataclass(frozen=True, kw_only=True)
class SavedCopy:
    """An object as it was before it was removed or changed; its secrets are never shown."""

    id: str
    team_id: str
    kind: str
    name: str
    created_at: str
    expires_at: str
    #: In a list: what has changed since, for people.
    changes: str = ""
