"""Stored findings."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime

from sqlalchemy import delete, insert, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.finding import finding_gaps, findings
from nanny_ops.control.fleet.store.inventory_store import chunks
from nanny_ops.protocol.finding import FindingGap, FindingKind, FindingState


@dataclass(frozen=True, kw_only=True)
class StoredFinding:
    """A finding; ``announced`` says whether the last event about it called it open."""

    id: str
    team_id: str
    scope: str
    kind: FindingKind
    object_id: str
    name: str
    detail: str
    path: str
    first_seen_at: datetime
    resolved_at: datetime | None = None
    announced: bool = False
    muted_at: datetime | None = None
    muted_until: datetime | None = None
    muted_by: str = ""
    muted_reason: str = ""

    def is_muted(self, now: datetime) -> bool:
        """Return whether a mute is in force."""
        return self.muted_at is not None and (self.muted_until is None or now < self.muted_until)

    def state(self, now: datetime) -> FindingState:
        """Return its state."""
        return "resolved" if self.resolved_at else "muted" if self.is_muted(now) else "open"


def lock(tx: Tx, team_id: str) -> None:
    """Serialize the changes of a team's findings."""
    tx.lock(f"findings {team_id}")


def of_teams(tx: Tx, teams: Collection[str], finding_id: str | None = None) -> list[StoredFinding]:
    """Return all findings of some teams, or the one with an ID."""
    query = select(findings).where(findings.c.team_id.in_(teams))
    rows = tx.connection.execute(query if finding_id is None else query.filter_by(id=finding_id))
    names = list(map(str, rows.keys()))  # the mapping of a row is slower, and each guest may have findings
    return [StoredFinding(**dict(zip(names, row, strict=True))) for row in rows.all()]


def put(tx: Tx, rows: Sequence[StoredFinding]) -> None:
    """Write or replace findings."""
    remove(tx, [row.id for row in rows])
    if rows:
        tx.connection.execute(insert(findings), [vars(row) for row in rows])


def remove(tx: Tx, ids: Sequence[str]) -> None:
    """Delete findings."""
    for chunk in chunks(ids):
        tx.connection.execute(delete(findings).where(findings.c.id.in_(chunk)))


def gaps_of(tx: Tx, teams: Collection[str]) -> list[FindingGap]:
    """Return what the last checks of some teams could not know."""
    rows = tx.connection.execute(select(finding_gaps).where(finding_gaps.c.team_id.in_(teams)))
    return [FindingGap(**row._mapping) for row in rows]


def put_gaps(tx: Tx, team_id: str, gaps: Collection[FindingGap]) -> None:
    """Replace the gaps of a team."""
    tx.connection.execute(delete(finding_gaps).filter_by(team_id=team_id))
    if gaps:
        tx.connection.execute(insert(finding_gaps), [vars(gap) for gap in gaps])
