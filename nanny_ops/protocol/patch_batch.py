"""Batches of patch orders: selection of targets, placed orders and skipped targets."""

from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.condition import Condition
from nanny_ops.protocol.kept_by import KeptBy
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.verdict import TargetVerdict

Word = Annotated[str, MinLen(1), MaxLen(255)]
Words = Annotated[list[Word], MaxLen(1000)]
Vmid = Annotated[int, Ge(1), Le(999_999_999)]
TargetKind = Literal["host", "lxc", "qemu"]
Updates = Literal["", "security", "any", "unknown"]
#: Why a selected target got no order.
SkipReason = Literal[
    "excluded", "stopped", "unknown", "template", "gone", "no_agent", "unknown_updates", "no_script", "refused"
]


@dataclass(frozen=True, kw_only=True)
class Select:
    """A selection of targets: those that match every given field; a field matches if any of its values does.

    The default are guests, or with ``agents`` the hosts of these agents; ``kinds`` overrides that. ``names`` are shell
    patterns (``web*``), ``ranges`` are ``100-199``. ``os`` is a distribution or its family. ``updates`` selects targets
    with security updates, with any updates, or with unknown ones.
    """

    kinds: Annotated[list[TargetKind], MaxLen(3)] = field(default_factory=list)
    agents: Words = field(default_factory=list)
    vmids: Annotated[list[Vmid], MaxLen(1000)] = field(default_factory=list)
    ranges: Annotated[list[Annotated[str, MaxLen(32)]], MaxLen(100)] = field(default_factory=list)
    names: Words = field(default_factory=list)
    tags: Words = field(default_factory=list)
    pools: Words = field(default_factory=list)
    nodes: Words = field(default_factory=list)
    clusters: Words = field(default_factory=list)
    os: Words = field(default_factory=list)
    updates: Updates = ""
    #: Guests by id; they count as further values of ``vmids``. A schedule gets them where a VMID no longer tells.
    guest_ids: Words = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class BatchRequest:
    """An order to patch several targets; with ``dry`` it only returns the targets."""

    order: PatchTerms
    select: Select = field(default_factory=Select)
    #: Targets that match any of these fields are left out.
    exclude: Select = field(default_factory=Select)
    #: Select all targets of the team; required if ``select`` is empty.
    all: bool = False
    dry: bool = False
    team_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class BatchTarget:
    """A target of a batch with the status of its order; ``operation_id`` is empty in a preview."""

    operation_id: str
    agent_id: str
    target: str
    name: str
    node: str
    status: str = ""
    outcome: str | None = None
    reason: str = ""
    package_count: int | None = None
    #: Why it was patched without the snapshot or backup that was asked for.
    unprotected: str = ""
    #: What the target no longer serves although the patch succeeded, as a sentence; otherwise empty.
    lost: str = ""
    #: Whether the target works at present, after this patch or another one; null from a control plane before 0.7.0.
    condition: Condition | None = None
    #: How its order has left it; null in a preview.
    verdict: TargetVerdict | None = None


@dataclass(frozen=True, kw_only=True)
class Skipped:
    """A target that was left out, with a keyword and a sentence for the reason."""

    target: str
    name: str
    node: str
    why: SkipReason
    reason: str
    #: What keeps a guest current that nanny-ops leaves alone; such a guest needs no attention.
    kept_by: KeptBy = ""


@dataclass(frozen=True, kw_only=True)
class PatchBatch:
    """A batch of patch orders. Lists of batches have no ``targets`` and ``skipped``, only their counts.

    ``summary`` counts ended orders by outcome and open ones by status. ``waiting`` lists what orders wait for.
    """

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    dry: bool
    state: Literal["preview", "open", "ended"]
    order: PatchTerms
    select: Select
    exclude: Select
    placed: int
    left_out: int
    summary: dict[str, int]
    #: Targets that were patched without the snapshot or backup that was asked for.
    unprotected: int = 0
    #: Targets that no longer serve something although their patch succeeded.
    lost: int = 0
    #: The names of the targets that it has left broken, also by an earlier patch, and that still need repair.
    to_repair: list[str] = field(default_factory=list)
    #: The number of targets by the level of their verdict, the worst first.
    verdict_counts: dict[str, int] = field(default_factory=dict)
    waiting: list[str] = field(default_factory=list)
    targets: list[BatchTarget] = field(default_factory=list)
    skipped: list[Skipped] = field(default_factory=list)
    #: Values of the selection and of the exclusion that no host or guest has, and what was not expected to work.
    warnings: list[str] = field(default_factory=list)
    created_by: str = ""
    created_at: str = ""
    cancelled_at: str | None = None
