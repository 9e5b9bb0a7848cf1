"""The event stream from the control plane to its agents (WHATWG server-sent events)."""

from dataclasses import dataclass
from typing import Annotated, Any, Literal

from annotated_types import MaxLen, MinLen

INVESTIGATIONS = "investigations"
PATCH_OPERATIONS = "patch_operations"
UPDATE_OPERATIONS = "update_operations"
REBOOT_OPERATIONS = "reboot_operations"
PRUNE_OPERATIONS = "prune_operations"
#: Orders of every other kind.
ORDERS = "orders"
#: Channels that an agent can subscribe to.
CHANNELS = (INVESTIGATIONS, PATCH_OPERATIONS, UPDATE_OPERATIONS, REBOOT_OPERATIONS, PRUNE_OPERATIONS, ORDERS)
#: Seconds between two heartbeats, and seconds without data after which a reader closes the stream.
HEARTBEAT = 15
SILENCE = 45
#: Milliseconds that a client waits before it reconnects.
RETRY_MS = 5000

Action = Literal["create", "update"]
About = Literal["policy", "proxmox"]


@dataclass(frozen=True, kw_only=True)
class Connected:
    """The data of the event ``connect``, the first on every stream."""

    clientId: str  # noqa: N815  name in version 1 of the API


@dataclass(frozen=True, kw_only=True)
class Subscribe:
    """Subscribe a stream to channels."""

    clientId: Annotated[str, MinLen(1), MaxLen(128)]  # noqa: N815  name in version 1 of the API
    subscriptions: Annotated[list[Annotated[str, MaxLen(64)]], MaxLen(16)]
    #: A random id of the agent's process, which tells a clone from a restart or a lost connection.
    process: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class Gap:
    """The data of the event ``gap``: the events after ``last_seen`` up to ``resumes_after`` are not available any more.

    The open operations follow, then the events after ``resumes_after``.
    """

    last_seen: int
    resumes_after: int


@dataclass(frozen=True, kw_only=True)
class Question:
    """The data of the event ``ask``: what an agent with the feature ``questions`` must report again at once."""

    about: About


@dataclass(frozen=True, kw_only=True)
class RecordEvent:
    """The data of the event ``record``: an object was created or changed."""

    action: Action
    record: dict[str, Any]
