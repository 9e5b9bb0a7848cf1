"""The actor of a write: set when a request arrives, and read when the audit log is written."""

from contextvars import ContextVar
from dataclasses import dataclass


@dataclass(frozen=True)
class Caller:
    """The actor; ``kind`` is person, agent, nobody (not signed in), local (a command on this machine) or system."""

    kind: str
    id: str = ""
    #: An e-mail address or a host name, as it was then.
    name: str = ""
    #: The id of the opaque token that was used, if any.
    token_id: str = ""
    peer: str = ""
    request_id: str = ""


SYSTEM = Caller("system")
#: Each request is a task with a context of its own, so one request never sees another's caller.
CALLER: ContextVar[Caller] = ContextVar("caller", default=SYSTEM)
