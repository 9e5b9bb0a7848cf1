"""What keeps a guest current that nanny-ops leaves alone, and the one line that names all such guests."""

from collections.abc import Iterable
from typing import Literal

from nanny_ops.protocol.text.plural import first_of

#: Empty for a guest that nanny-ops patches. ``own_tools``: an appliance, or a system without a patch script.
#: ``new_image``: a container from an OCI image. ``no_guest_agent``: a virtual machine whose system is not known.
#: ``restricted_agent``: a virtual machine whose guest agent may not install updates.
#: ``admin``: a guest that an admin has excluded; unlike those of the others, its updates are known.
KeptBy = Literal["", "admin", "own_tools", "new_image", "no_guest_agent", "restricted_agent"]

LABEL = "Not patched by nanny-ops"
#: The remark after the names of such guests, in the order of the line.
REMARKS = {
    "admin": "excluded",
    "own_tools": "own updater",
    "new_image": "updated by a new image",
    "no_guest_agent": "no guest agent",
    "restricted_agent": "guest agent restricted",
}
ADD_GUEST_AGENT = "To have a Linux VM patched, install qemu-guest-agent in it and enable the option QEMU Guest Agent."
ALLOW_GUEST_AGENT = "'nanny-ops finding list' has the steps that lift the restriction."
#: Guests of one kind that the line names.
NAMED = 7


def names(guests: Iterable[tuple[str, str]]) -> str:
    """Write guests, each a name with what keeps it current, as ``home, nas (own updater); fw (no guest agent)``."""
    groups: dict[str, list[str]] = {kept_by: [] for kept_by in REMARKS}
    for name, kept_by in guests:
        groups.setdefault(kept_by, []).append(name)
    parts = []
    for kept_by, group in groups.items():
        if group:
            parts.append(f"{first_of(sorted(group), NAMED)} ({REMARKS.get(kept_by, kept_by)})")
    return "; ".join(parts)


def line(guests: Iterable[tuple[str, str]]) -> str:
    """Return the line for guests as in :func:`names`, with the way to a guest agent; empty if there are none."""
    listed = list(guests)
    if not listed:
        return ""
    kinds = {kept_by for _, kept_by in listed}
    ways = {"no_guest_agent": ADD_GUEST_AGENT, "restricted_agent": ALLOW_GUEST_AGENT}
    return " ".join([f"{LABEL}: {names(listed)}.", *(way for kind, way in ways.items() if kind in kinds)])
