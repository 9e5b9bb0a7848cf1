"""A problem of the installation."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal

from nanny_ops.protocol.action import Advice

#: The gravest first.
Tone = Literal["bad", "warn", "unknown"]
AT_ONCE = timedelta()
#: Longer than a restart of a service, and than a reboot of a node.
SOON, AFTER_A_REBOOT = timedelta(minutes=10), timedelta(minutes=30)


@dataclass(frozen=True, kw_only=True)
class Problem:
    """Something that stops patching or its messages, or will."""

    code: str
    #: The id of what has the problem, such as an agent or a schedule; empty if there is only one.
    subject: str = ""
    tone: Tone
    title: str
    #: It may quote an agent or a server.
    cause: str = ""
    advice: str | Advice = ""
    #: A page of the console.
    path: str = "/console"
    since: datetime | str | None = None
    #: How long it must last to be announced; None if it needs no message, or has an event of its own.
    announce_after: timedelta | None = AT_ONCE

    @property
    def detail(self) -> str:
        """Return the cause and the advice."""
        return f"{self.cause} {self.advice}".strip()

    @property
    def key(self) -> str:
        """Return what makes two sightings one problem; a warning that turns into a failure is a new one."""
        return f"{self.code} {self.tone} {self.subject}"
