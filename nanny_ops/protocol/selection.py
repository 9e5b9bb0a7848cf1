"""The selection of targets, and the targets that it skips."""

from dataclasses import dataclass, field
from typing import Annotated, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.action import OfferedAction
from nanny_ops.protocol.kept_by import KeptBy

Word = Annotated[str, MinLen(1), MaxLen(255)]
Words = Annotated[list[Word], MaxLen(1000)]
Vmid = Annotated[int, Ge(1), Le(999_999_999)]
TargetKind = Literal["host", "lxc", "qemu"]
Updates = Literal["", "security", "any", "unknown"]
#: Why a selected target got no order.
SkipReason = Literal[
    "excluded",
    "stopped",
    "unknown",
    "template",
    "gone",
    "no_agent",
    "unknown_updates",
    "no_script",
    "refused",
    "window",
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
class Skipped:
    """A target that was left out, with a keyword and a sentence for the reason."""

    target: str
    name: str
    node: str
    why: SkipReason
    reason: str
    #: What keeps a guest current that nanny-ops leaves alone; such a guest needs no attention.
    kept_by: KeptBy = ""
    #: The commands that the reason names.
    actions: list[OfferedAction] = field(default_factory=list)
