"""A problem of the installation."""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal


@dataclass(frozen=True, kw_only=True)
class Problem:
    """Something that stops patching or its messages, or will."""

    code: str
    #: The id of the agent, node, schedule or notification; empty for the control plane.
    subject: str = ""
    tone: Literal["bad", "warn", "unknown"]
    title: str
    #: The cause, and the command that mends it.
    detail: str
    #: A page of the console.
    path: str
    since: datetime | str | None = None
