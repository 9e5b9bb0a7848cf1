"""Orders of every kind, as people and agents see them."""

from dataclasses import dataclass, field
from typing import Annotated, Any, ClassVar

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.kept_state import KeptStates
from nanny_ops.protocol.operation import Claim
from nanny_ops.protocol.verdict import TargetVerdict

#: Characters of an agent's reason, and of the output that its result carries.
REASON_CAP, OUTPUT_CAP = 4096, 65536
#: Seconds that a script may take: default and maximum.
DEFAULT_TIMEOUT, MAX_TIMEOUT = 600, 24 * 3600


@dataclass(frozen=True, kw_only=True)
class OrderRequest:
    """A request for an order that runs a script on a host, or with ``vmid`` in a guest."""

    agent_id: Annotated[str, MinLen(1), MaxLen(64)]
    script_id: Annotated[str, MinLen(1), MaxLen(128)]
    vmid: Annotated[str, MaxLen(64)] | int = ""
    args: Annotated[list[Annotated[str, MaxLen(4096)]], MaxLen(64)] = field(default_factory=list)
    timeout_seconds: Annotated[int, Ge(1), Le(MAX_TIMEOUT)] = DEFAULT_TIMEOUT
    #: When an order expires that its agent has not started.
    expires_at: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class OrderRecord:
    """An order as it is sent to its agent; ``spec`` is the request without agent and target."""

    id: str
    kind: str
    agent_id: str
    #: ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``.
    target: str
    vmid: str
    script_id: str
    script_url: str
    args: list[str]
    timeout_seconds: int
    spec: dict[str, Any]
    status: str
    created_at: str
    expires_at: str


@dataclass(frozen=True, kw_only=True)
class OrderResult:
    """What an agent reports when an order has ended; ``output`` is what a person should see of it."""

    outcome: Annotated[str, MinLen(1), MaxLen(32)]
    reason: Annotated[str, MaxLen(REASON_CAP)] = ""
    output: Annotated[str, MaxLen(OUTPUT_CAP)] = ""
    #: Of a rollback: the state that it has kept.
    kept_states: KeptStates = field(default_factory=list)
    #: Of a rollback: the part of the reason that says what to do for a guest that its failure has left locked.
    way_out: Annotated[str, MaxLen(4096)] = ""
    lease: Annotated[int, Ge(0), Le(2**31 - 1)] = 0
    claim: Claim = ""


@dataclass(frozen=True, kw_only=True)
class OrderResultAnswer:
    """The response to a result; ``new`` is false if an earlier result is kept."""

    success: bool
    new: bool


@dataclass(frozen=True, kw_only=True)
class Order:
    """An order of any kind; ``spec`` is the request and ``result`` the result, both in the form of its kind."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    kind: str
    #: Empty for a playbook run, whose target is ``fleet``.
    agent_id: str
    target: str
    status: str
    outcome: str | None
    reason: str
    spec: dict[str, Any]
    created_by: str
    created_at: str
    updated_at: str
    #: Null for an order that does not expire.
    expires_at: str | None
    #: The rollout or other task that has placed it.
    parent_id: str = ""
    result: dict[str, Any] | None = field(default=None)
    delivered_at: str | None = None
    started_at: str | None = None
    finished_at: str | None = None
    #: Why it has not started; empty where it has.
    waiting_for: str = ""
    #: What spoke against a patch when it was placed or began, but has not stopped it, such as a blackout.
    warnings: list[str] = field(default_factory=list)
    #: Since when its agent has not renewed the lease.
    silent_since: str | None = None
    #: Until when its target is reserved for it.
    holds_until: str | None = None
    #: The id of its guest if that has left the VMID of ``target`` since; else empty.
    former_guest_id: str = ""
    #: Of a patch that has ended: how it has left its target.
    verdict: TargetVerdict | None = None
