"""Hosts with an agent and their guests, as rows for inventories."""

from dataclasses import dataclass, field
from typing import Any, Literal

from nanny_ops.protocol.condition import Condition, Story
from nanny_ops.protocol.views.update_state import UpdateState

#: Default and maximum number of rows in a response.
DEFAULT_LIMIT, MAX_LIMIT = 1000, 2000
HostKind = Literal["host", "lxc", "qemu"]


@dataclass(frozen=True, kw_only=True)
class HostRow:
    """A host or guest; unknown values are null or empty."""

    kind: HostKind
    #: ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``, as orders name it.
    target: str
    name: str
    #: The agent that carries out orders for it; null if no agent runs on its node.
    agent_id: str | None
    vmid: int | None
    guest_id: str | None
    node: str
    cluster: str
    #: ``running``, ``stopped`` ... or ``unknown``; a host is ``healthy``, ``stale``, ``offline`` or ``unknown``.
    status: str
    tags: list[str]
    pool: str
    template: bool
    #: Distribution, by which the patch script is chosen: ``debian``, ``alpine`` ...
    os: str
    #: The first of the addresses that it reported. Check ``reachable`` before you connect.
    address: str
    #: False if nothing may connect to it, as for machines of a lab; null if no address is known.
    reachable: bool | None
    #: Why nothing may connect to it.
    unreachable_reason: str
    upkeep: UpdateState
    pending: int | None
    security: int | None
    #: Pending updates whose repository does not mark security fixes; if there are any, ``security`` is a minimum.
    unrated: int = 0
    restart_required: bool | None
    #: All further data about it.
    facts: dict[str, Any] = field(default_factory=dict)
    #: Whether its patches have left it working, of which its updates say nothing.
    condition: Condition | None = None
    #: Null unless it needs attention, or a failure still keeps an update from it.
    story: Story | None = None
