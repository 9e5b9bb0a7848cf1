"""Orders to roll a guest back to a snapshot that nanny-ops made."""

from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Annotated

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.action import OfferedAction
from nanny_ops.protocol.emergency import Emergency
from nanny_ops.protocol.prune import SnapshotName

#: Seconds that the task of Proxmox VE may take: default, minimum and maximum. A qcow2 file is rewritten.
DEFAULT_TIMEOUT, MIN_TIMEOUT, MAX_TIMEOUT = 3600, 60, 24 * 3600


@dataclass(frozen=True, kw_only=True)
class RollbackRequest:
    """Roll a guest back to a snapshot that an order made; its current state is kept."""

    #: The agent on the guest's node.
    agent_id: Annotated[str, MinLen(1), MaxLen(64)]
    vmid: Annotated[str, MinLen(1), MaxLen(64)] | int
    #: The name of the snapshot.
    snapshot: SnapshotName
    timeout_seconds: Annotated[int, Ge(MIN_TIMEOUT), Le(MAX_TIMEOUT)] = DEFAULT_TIMEOUT
    #: Whether to start the guest afterwards even if it is stopped now, as after a reboot that it did not survive.
    start: bool = False
    #: When it expires if its agent has not started it; by default after 15 minutes.
    expires_at: Annotated[str, MaxLen(64)] = ""
    #: A reason to go ahead outside the guest's maintenance window, or during a pause.
    emergency: Emergency = ""


@dataclass(frozen=True, kw_only=True)
class RollbackPreview:
    """What a rollback to a snapshot would do, by the last report of its guest; the lists have sentences."""

    snapshot: str
    made_at: str | None
    guest_id: str | None
    guest: str
    vmid: int
    node: str
    #: The agent that would get the order; empty if there is none.
    agent_id: str
    effects: list[str]
    #: What Proxmox VE would refuse, unless it has changed since that report; the agent checks it again.
    warnings: list[str]
    #: Why it cannot be ordered; empty if it can.
    refusal: str
    #: The commands that the warnings name.
    actions: list[OfferedAction] = field(default_factory=list)


def permitting_operation(operations: Collection[str], *, limits_scripts: bool) -> str:
    """Return the entry of a policy's ``operations`` that decides on a rollback.

    That is ``patch``, unless the owner limits which scripts may run. Nobody signs a rollback, so such an owner has to
    allow it by its own name.
    """
    return "rollback" if limits_scripts or "rollback" in operations else "patch"
