"""The words for a node's reboot: why it is refused, and which guests nothing starts again afterwards."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from nanny_ops.protocol.drain import Gate
from nanny_ops.protocol.text.plural import counted, first_of

MAX_NAMED = 5
NEEDED = "The cluster cannot spare this node."
UNKNOWN = "It is unknown whether the cluster can spare this node."


def stay_off_warning(running: Iterable[Mapping[str, Any]]) -> str:
    """Return a sentence about those of the running guests, as reported, that are known to stay off; else nothing."""
    names = sorted(guest["name"] or str(guest["vmid"]) for guest in running if _stays_off(guest))
    if not names:
        return ""
    stay = counted(len(names), "guest stays", "guests stay")
    return f"Without onboot or HA, {stay} off afterwards: {first_of(names, MAX_NAMED)}."


def _stays_off(guest: Mapping[str, Any]) -> bool:
    return guest.get("onboot") is False and guest.get("ha_state") in {"", "ignored"}


def objection(closed: Sequence[Gate]) -> str:
    """Return what the closed gates of the check before a reboot say; empty without any."""
    if not closed:
        return ""
    lead = UNKNOWN if all(gate.state == "unknown" for gate in closed) else NEEDED
    return " ".join([lead, *(gate.reason for gate in closed)])


def how_to_force(target: str) -> str:
    """Return the advice after a refusal; ``target`` is a VMID, or a host's name with ``--host``."""
    return f"To reboot it all the same, run 'nanny-ops reboot {target} --force'."
