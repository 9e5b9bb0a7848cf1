"""Compare what the checks see with the stored findings, and announce the differences."""

import uuid
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.findings import store as finding_store
from nanny_ops.control.findings.store import StoredFinding
from nanny_ops.protocol.finding import TOPICS, FindingGap, FindingKind
from nanny_ops.protocol.text.plural import first_of

#: How long a finding lasts before it is announced: who makes a guest adds it to a backup job a little later.
SETTLE = timedelta(hours=1)
#: How long a resolved finding is kept; a muted one stays as long as its object.
KEPT = timedelta(days=90)
#: Findings of each kind that an event names.
NAMED = 10


@dataclass(frozen=True)
class Sighting:
    """What a check says of an object; ``detail`` is empty if all is well, and None if that is unknown."""

    kind: FindingKind
    scope: str
    object_id: str
    name: str
    path: str
    detail: str | None
    #: False for what is bad enough to keep a finding open, but not to open one.
    opens: bool = True


def record(tx: Tx, team_id: str, sightings: Iterable[Sighting], now: datetime) -> None:
    """Open, update and resolve a team's findings. An object without a sighting is gone; unknown changes nothing."""
    finding_store.lock(tx, team_id)
    seen = {(item.kind, item.object_id): item for item in sightings}
    before = {row.id: row for row in finding_store.of_teams(tx, [team_id])}
    known = {(row.kind, row.object_id) for row in before.values()}
    rows = [_updated(row, seen.get((row.kind, row.object_id)), now) for row in before.values()]
    rows += [
        _opened(team_id, item, now) for key, item in seen.items() if item.detail and item.opens and key not in known
    ]
    opened = [
        row for row in rows if row.state(now) == "open" and not row.announced and row.first_seen_at <= now - SETTLE
    ]
    resolved = [row for row in rows if row.resolved_at and row.announced]
    _announce(tx, team_id, "finding.opened", opened, now)
    _announce(tx, team_id, "finding.resolved", [row for row in resolved if not row.is_muted(now)], now)
    told = {row.id for row in (*opened, *resolved)}
    rows = [replace(row, announced=not row.announced) if row.id in told else row for row in rows]
    finding_store.put(tx, [row for row in rows if row != before.get(row.id)])
    old = [row for row in rows if row.resolved_at and row.resolved_at < now - KEPT]
    finding_store.remove(tx, [row.id for row in old if not (row.is_muted(now) and (row.kind, row.object_id) in seen)])
    if (gaps := _gaps(team_id, seen.values())) != set(finding_store.gaps_of(tx, [team_id])):
        finding_store.put_gaps(tx, team_id, gaps)


def resolve(tx: Tx, team_id: str, kind: FindingKind, object_ids: Collection[str], now: datetime) -> None:
    """Resolve findings whose cause has just been removed, ahead of the next check, which announces that."""
    finding_store.lock(tx, team_id)
    found = [row for row in finding_store.of_teams(tx, [team_id]) if row.kind == kind and not row.resolved_at]
    finding_store.put(tx, [replace(row, resolved_at=now) for row in found if row.object_id in object_ids])


def _gaps(team_id: str, sightings: Iterable[Sighting]) -> set[FindingGap]:
    unknown = defaultdict[FindingKind, list[str]](list)
    for item in sightings:
        if item.detail is None and item.kind != "no_schedule":  # that is unknown only for what cannot be patched now
            unknown[item.kind].append(item.name)
    return {
        FindingGap(team_id=team_id, kind=kind, total=len(names), names=first_of(sorted(names), NAMED))
        for kind, names in unknown.items()
    }


def _opened(team_id: str, item: Sighting, now: datetime) -> StoredFinding:
    values = {name: value for name, value in vars(item).items() if name != "opens"}
    return StoredFinding(id=f"finding-{uuid.uuid4()}", team_id=team_id, first_seen_at=now, **values)


def _updated(row: StoredFinding, item: Sighting | None, now: datetime) -> StoredFinding:
    if item is not None:
        row = replace(row, scope=item.scope, name=item.name, path=item.path)
        if item.detail is None or (row.resolved_at and not item.opens):
            return row
        if item.detail:
            since = now if row.resolved_at else row.first_seen_at
            return replace(row, detail=item.detail, first_seen_at=since, resolved_at=None)
    return replace(row, resolved_at=row.resolved_at or now)


def _announce(tx: Tx, team_id: str, event: str, rows: Sequence[StoredFinding], now: datetime) -> None:
    if not rows:
        return
    named = [
        {"id": row.id, "kind": kind, "name": row.name, "detail": row.detail}
        for kind in TOPICS
        for row in sorted((row for row in rows if row.kind == kind), key=lambda row: row.name)[:NAMED]
    ]
    detail = {"count": len(rows), "kinds": dict(Counter(row.kind for row in rows)), "findings": named}
    change = fleet_events.Change(event, "findings/all", detail=detail)
    fleet_events.emit(tx, fleet_events.Place(team_id, "", None, ""), [change], now)
