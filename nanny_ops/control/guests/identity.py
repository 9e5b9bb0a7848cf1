"""Decide whether a reported guest is a known one, that one set back, a copy of it, or new. Only this module does.

An equal ``uid`` is the same guest, unless two guests have it at once. Another ``uid`` proves nothing, since a restore
gets a new one if it is "unique" or its original still exists. Before Proxmox VE 9.3 there is none.

Each other sign can mislead: VMIDs are used again, names repeat and admins reuse MAC addresses. So it takes two of those
to join a guest to a known record, and one alone leaves the case unclear.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from math import inf

from nanny_ops.control.guests.signs import Signs
from nanny_ops.protocol.pve.guest import GuestTasks


class Identity(StrEnum):
    """What a reported guest is."""

    #: It continues a known record.
    SAME = "same"
    #: The same, but restored or rolled back, so that its packages are no longer known.
    SET_BACK = "set_back"
    #: It has a record of its own, which begins with what the admin has said of the original.
    COPY = "copy"
    #: It is treated as a copy, and the admin is asked.
    UNCLEAR = "unclear"
    #: It has a record of its own, which begins empty.
    NEW = "new"


@dataclass(frozen=True, kw_only=True)
class Known:
    """A stored guest of the same kind, as seen from the place of the reported one."""

    id: str
    signs: Signs
    #: Whether it is no longer where it was.
    has_left: bool = False
    #: The second at which it was found gone, if that was before this report.
    gone_at: float = inf
    #: Whether it was last under this VMID, and whether in this cluster.
    has_vmid: bool = False
    is_near: bool = True


@dataclass(frozen=True)
class Decision:
    """An identity, with the ids of the guests that it refers to, and then of those that it only resembles."""

    identity: Identity
    others: tuple[str, ...] = ()

    @property
    def continued(self) -> str:
        """Return the id of the record that the guest continues; empty if it gets its own."""
        return self.others[0] if self.identity in {Identity.SAME, Identity.SET_BACK} else ""


@dataclass(frozen=True)
class _Evidence:
    """The comparison of a reported guest with one known guest."""

    known: Known
    #: The names of the signs that agree, and of those that differ.
    agreeing: frozenset[str]
    differing: frozenset[str]
    #: The last of created, restored and destroyed that is not accounted for; else empty.
    origin: str

    @property
    def is_made_anew(self) -> bool:
        """Return whether a task shows that it is no restore; what follows a destruction without a task is a clone."""
        return self.origin == "created" or (self.origin == "destroyed" and self.known.has_vmid)

    @property
    def weight(self) -> int:
        """Return the number of signs that it is that guest. A restore or the VMID only supports another sign."""
        is_unchanged_in_place = self.known.has_vmid and not self.differing
        is_supported = is_unchanged_in_place or (self.origin == "restored" and self.known.is_near)
        return len(self.agreeing) + 1 if self.agreeing and is_supported else len(self.agreeing)


def decide(signs: Signs, tasks: GuestTasks, known: Sequence[Known]) -> Decision:
    """Return what a reported guest is; ``tasks`` are the last ones under its VMID."""
    compared = [_compare(signs, tasks, guest) for guest in known]
    if holders := [evidence for evidence in compared if signs.uid and evidence.known.signs.uid == signs.uid]:
        return _of_equal_uid(holders, tasks)
    for evidence in compared:
        if _has_stayed(evidence):
            went_back = evidence.origin == "restored" or tasks.rolled_back_at > evidence.known.signs.since
            return Decision(Identity.SET_BACK if went_back else Identity.SAME, (evidence.known.id,))
    compared = [evidence for evidence in compared if not _is_superseded(evidence, compared)]
    if matches := [evidence for evidence in compared if evidence.weight >= 2 and not evidence.is_made_anew]:
        return _of_matches(matches)
    if possible := [evidence for evidence in compared if _is_possible(evidence)]:
        return Decision(Identity.UNCLEAR, _ids(possible))
    similar = [evidence for evidence in compared if evidence.agreeing and evidence.known.is_near]
    return Decision(Identity.NEW, _ids(similar))


def _compare(signs: Signs, tasks: GuestTasks, known: Known) -> _Evidence:
    pairs = {
        "name": (signs.name, known.signs.name),
        "mac_address": (signs.mac_address, known.signs.mac_address),
        "uuid": (signs.uuid, known.signs.uuid),
    }
    agreeing = frozenset(name for name, (new, old) in pairs.items() if new and new == old)
    differing = frozenset(name for name, (new, old) in pairs.items() if new and old and new != old)
    at, origin = max((tasks.created_at, "created"), (tasks.restored_at, "restored"))
    if tasks.destroyed_at > at:
        at, origin = tasks.destroyed_at, "destroyed"
    if at <= known.signs.since:
        origin = ""
    if signs.ctime and known.signs.ctime and signs.ctime != known.signs.ctime:
        origin = "created"
    return _Evidence(known, agreeing, differing, origin)


def _of_equal_uid(holders: Sequence[_Evidence], tasks: GuestTasks) -> Decision:
    """Decide among the known guests with the reported ``uid``; Proxmox VE keeps it unique only within a cluster."""
    for evidence in holders:
        if evidence.known.has_vmid and not evidence.known.has_left:
            went_back = bool(evidence.origin) or tasks.rolled_back_at > evidence.known.signs.since
            return Decision(Identity.SET_BACK if went_back else Identity.SAME, (evidence.known.id,))
    current = [evidence for evidence in holders if not _is_superseded(evidence, holders)]
    return _of_matches([evidence for evidence in current if evidence.known.is_near] or current)


def _has_stayed(evidence: _Evidence) -> bool:
    """Return whether a guest has kept its VMID throughout. It may have a new name or new hardware, but not both."""
    if not evidence.known.has_vmid or evidence.known.has_left or evidence.is_made_anew:
        return False
    if evidence.agreeing:
        return True
    return not evidence.differing > {"name"}


def _is_superseded(evidence: _Evidence, compared: Sequence[_Evidence]) -> bool:
    """Return whether a guest that is gone has been outlived by one with its signs, or by its own original.

    Test restores and rebuilds leave such records, and what the admin has said last is on the other one.
    """
    old = evidence.known
    if not old.has_left:
        return False
    for other in compared:
        is_as_similar = other.agreeing >= evidence.agreeing and other.known.is_near >= old.is_near
        is_in_line = other.known.has_left or other.known.id == old.signs.copy_of
        if is_as_similar and is_in_line and other.known.gone_at > old.gone_at:
            return True
    return False


def _of_matches(matches: Sequence[_Evidence]) -> Decision:
    rank = max((evidence.weight, evidence.known.has_vmid) for evidence in matches)
    best = [evidence for evidence in matches if (evidence.weight, evidence.known.has_vmid) == rank]
    if len(best) > 1:
        return Decision(Identity.UNCLEAR, _ids(best))
    (match,) = best
    if not (match.known.has_left or match.known.has_vmid):
        return Decision(Identity.COPY, _ids(best))
    has_only_moved = not match.known.is_near and match.origin != "restored"
    twins = [evidence for evidence in matches if evidence is not match]
    return Decision(Identity.SAME if has_only_moved else Identity.SET_BACK, _ids([match, *twins]))


def _is_possible(evidence: _Evidence) -> bool:
    """Return whether the evidence is too weak to join two guests, but too strong to drop the admin's word."""
    if evidence.origin == "created":  # rebuilt to stand in for the other, or made around its disk
        return len(evidence.agreeing) >= 2
    if evidence.agreeing - {"name"}:
        return True
    if evidence.origin == "restored":
        return bool(evidence.agreeing) or evidence.known.has_vmid
    # The clone of a container has the name of its source unless it is given another.
    return bool(evidence.agreeing) and (evidence.known.has_left or evidence.known.has_vmid)


def _ids(compared: Sequence[_Evidence]) -> tuple[str, ...]:
    return tuple(evidence.known.id for evidence in compared)
