"""The words for a node's reboot: why it is refused, and which guests nothing starts again afterwards."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from nanny_ops.protocol.drain import Gate, Votes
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


def quorum_loss(votes: Votes) -> str:
    """Return the votes that a reboot would leave, and why a QDevice does not count."""
    count = f"A reboot would leave {_remaining(votes)}."
    if not votes.qdevice_is_local:
        return count
    place = f"in guest {votes.qdevice_guest} of this node" if votes.qdevice_guest else "on this node"
    return f"{count} The QDevice runs {place} and would go down too; move it to a machine outside the cluster."


def quorum_forecast(votes: Votes | None) -> str:
    """Return whether the cluster would keep quorum during the reboot; ``votes`` is None if they are unknown."""
    if votes is None:
        return "It is unknown whether the cluster would keep quorum; 'pvecm status' on the node shows the votes."
    if votes.total < votes.needed:
        return f"This node has no quorum now: it sees {votes.total} of {counted(votes.expected, 'vote')}."
    if votes.after_reboot >= votes.needed:
        return f"The cluster would keep quorum: the reboot leaves {_remaining(votes)}."
    effect = "Until the node is back, guests on the other nodes cannot be started, changed or backed up."
    return f"The cluster would lose quorum. {quorum_loss(votes)} {effect}"


def _remaining(votes: Votes) -> str:
    return f"{votes.after_reboot} of {counted(votes.expected, 'vote')}, and quorum needs {votes.needed}"


def how_to_force(target: str) -> str:
    """Return the advice after a refusal; ``target`` is a VMID, or a host's name with ``--host``."""
    return f"To reboot it anyway, run 'nanny-ops reboot {target} --force'."
