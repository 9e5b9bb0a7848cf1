"""Give each guest of a report its record, before the report is stored."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from math import inf

from nanny_ops.control.db.database import Tx
from nanny_ops.control.guests import identity, schedule_numbers
from nanny_ops.control.guests.identity import Decision, Identity, Known
from nanny_ops.control.guests.signs import Signs
from nanny_ops.control.guests.store import record_store
from nanny_ops.control.guests.store.record_store import Record
from nanny_ops.protocol.pve.guest import GuestTasks


@dataclass(frozen=True, kw_only=True)
class Sighting:
    """A guest in a report."""

    vmid: int
    kind: str
    node: str
    signs: Signs
    tasks: GuestTasks
    #: False for the configuration of a guest whose node is offline; that node may have taken the guest elsewhere.
    is_live: bool


@dataclass(frozen=True, kw_only=True)
class Source:
    """The sender of a report; ``at`` is the time of its reading, by its own clock."""

    team_id: str
    scope: str
    agent_id: str
    at: datetime
    #: Whether the report shows that a guest of its scope no longer has its VMID.
    lacks: Callable[[Record], bool] = lambda _record: False


@dataclass(frozen=True)
class Recognised:
    """What a sighting has turned out to be, and the signs to store with it."""

    decision: Decision
    signs: Signs
    #: The record that it continues, as that was before the report.
    before: Record | None = None
    #: Whether it has come to its VMID since the last report.
    has_arrived: bool = False
    #: The ids of the other guests for which its VMID has stood.
    predecessors: tuple[str, ...] = ()


@dataclass
class Recognition:
    """The guests of a report by VMID, and the records that have lost their place by it, as they were before."""

    guests: dict[int, Recognised] = field(default_factory=dict)
    displaced: list[Record] = field(default_factory=list)


def recognise(tx: Tx, source: Source, sightings: Sequence[Sighting], now: datetime) -> Recognition:
    """Move the records so that each VMID of a report has the record of its guest, or none if the guest needs one."""
    found = Recognition()
    if not sightings:
        return found
    holders = record_store.in_scope(tx, source.scope, [sighting.vmid for sighting in sightings])
    arrivals = []
    for sighting in sightings:
        if stayed := _as_before(sighting, holders.get(sighting.vmid)):
            found.guests[sighting.vmid] = stayed
        else:
            arrivals.append(sighting)
    if arrivals:
        _Arrivals(tx, source, arrivals, holders).place(found, now)
    return found


def vacate(tx: Tx, record: Record, now: datetime) -> None:
    """Take its VMID from a guest, with all that is said and known of it."""
    schedule_numbers.release(tx, record.team_id, record.vmid)
    record_store.set_aside(tx, record, now)


def _as_before(sighting: Sighting, holder: Record | None) -> Recognised | None:
    """Return the result for a guest that has not left its VMID; None if other records have to be looked at."""
    if holder is None or holder.kind != sighting.kind:
        return None
    if sighting.signs.is_blank:  # it is decided when its configuration can be read
        return Recognised(Decision(Identity.SAME, (holder.id,)), holder.signs, holder)
    if holder.signs.is_blank or _is_gone(holder):
        return None
    if holder.signs.uid and sighting.signs.uid not in ("", holder.signs.uid):  # another record may have that one
        return None
    known = Known(id=holder.id, signs=holder.signs, has_vmid=True)
    decision = identity.decide(sighting.signs, sighting.tasks, [known])
    if not decision.continued:
        return None
    since = max(holder.signs.since, sighting.tasks.last_at)
    return Recognised(decision, replace(sighting.signs.over(holder.signs), since=since), holder)


def _is_gone(record: Record) -> bool:
    return record.gone_at is not None or record.signs.was_gone


class _Arrivals:
    """The guests of a report that were not under their VMIDs before, and the records that could be theirs."""

    def __init__(self, tx: Tx, source: Source, sightings: Sequence[Sighting], holders: dict[int, Record]) -> None:
        self._tx = tx
        self._source = source
        self._sightings = sightings
        self._holders = {one.vmid: holders[one.vmid] for one in sightings if one.vmid in holders}
        self._revoked = record_store.revoked_agents(tx, source.team_id)
        similar = record_store.resembling(tx, source.team_id, [sighting.signs for sighting in sightings])
        self._records = {record.id: record for record in (*similar, *self._holders.values())}
        self._by_sign = defaultdict[str, list[Record]](list)
        for record in similar:
            for sign in record.signs.known:
                self._by_sign[sign].append(record)
        #: The ids of the records that an arrival continues; a second one can only be a copy.
        self._taken: set[str] = set()

    def place(self, found: Recognition, now: datetime) -> None:
        """Decide on all, and only then move records: guests may have exchanged their VMIDs."""
        # The guest with its uid has the first claim to a record, and then one that is back under its own VMID.
        in_order = sorted(
            self._sightings, key=lambda one: (one.signs.uid not in self._by_sign, one.vmid not in self._holders)
        )
        decisions = {sighting.vmid: self._decide(sighting) for sighting in in_order}
        moving = {}
        for sighting in in_order:
            holder = self._holders.get(sighting.vmid)
            if holder is None or not _keeps_record(holder, sighting, decisions[sighting.vmid]):
                moving[sighting.vmid] = self._records.get(decisions[sighting.vmid].continued)
        meant = schedule_numbers.share(self._tx, self._source.team_id, moving)
        leaving = {record.id: record for record in (*map(self._holders.get, moving), *moving.values()) if record}
        found.displaced = [record for record in leaving.values() if record.former_scope is None]
        for record in found.displaced:
            vacate(self._tx, record, now)
        for vmid, continued in moving.items():
            if continued is not None:
                record_store.bring_back(self._tx, continued, self._source.scope, vmid)
        for sighting in in_order:
            others = [self._holders.get(sighting.vmid), *meant.get(sighting.vmid, ())]
            predecessors = tuple(record.id for record in others if record)
            found.guests[sighting.vmid] = self._result(sighting, decisions[sighting.vmid], predecessors)

    def _decide(self, sighting: Sighting) -> Decision:
        records = {record.id: record for sign in sighting.signs.known for record in self._by_sign[sign]}
        holder = self._holders.get(sighting.vmid)
        if holder is not None and not holder.signs.is_blank:
            records[holder.id] = holder
        known = [self._known(sighting, record) for record in records.values() if record.kind == sighting.kind]
        decision = identity.decide(sighting.signs, sighting.tasks, known)
        self._taken.add(decision.continued)
        return decision

    def _known(self, sighting: Sighting, record: Record) -> Known:
        is_near = (record.former_scope or record.scope) == self._source.scope
        is_free = record.id not in self._taken
        return Known(
            id=record.id,
            signs=record.signs,
            has_left=is_free and self._has_left(sighting, record),
            gone_at=record.gone_at.timestamp() if record.gone_at and is_free else inf,
            has_vmid=is_free and is_near and record.vmid == sighting.vmid,
            is_near=is_near,
        )

    def _has_left(self, sighting: Sighting, record: Record) -> bool:
        """Return whether a record is free. Silence of its cluster is not enough: the guest may still run there."""
        if _is_gone(record):
            return True
        if record.scope == self._source.scope:
            return record.vmid in self._holders or self._source.lacks(record)
        if not sighting.is_live:
            return False
        if record.reported_by == self._source.agent_id or record.reported_by in self._revoked:
            return True
        return record.unknown_since is not None and record.node == sighting.node

    def _result(self, sighting: Sighting, decision: Decision, predecessors: tuple[str, ...]) -> Recognised:
        before = self._records.get(decision.continued)
        signs = sighting.signs.over(before.signs) if before else sighting.signs
        if decision.identity is Identity.COPY:
            signs = replace(signs, copy_of=decision.others[0])
        since = max(int(self._source.at.timestamp()), sighting.tasks.last_at)
        return Recognised(decision, replace(signs, since=since), before, has_arrived=True, predecessors=predecessors)


def _keeps_record(holder: Record, sighting: Sighting, decision: Decision) -> bool:
    """Return whether the record under a VMID is the arrival's, also if it was made while that was being created."""
    if decision.continued:
        return decision.continued == holder.id
    return holder.signs.is_blank and holder.kind == sighting.kind and not _is_gone(holder)
