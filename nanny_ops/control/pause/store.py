"""The pauses of teams."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime

from sqlalchemy import bindparam, delete, insert, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.installation import pauses
from nanny_ops.protocol.text.local_times import moment

_IN_FORCE = select(pauses).where(pauses.c.until.is_(None) | (pauses.c.until > bindparam("now")))


@dataclass(frozen=True)
class StoredPause:
    """The pause of a team; ``created_by`` is an e-mail address, and empty after a restore."""

    team_id: str
    reason: str
    created_by: str
    created_at: datetime
    until: datetime | None

    @property
    def text(self) -> str:
        """Return the pause as one sentence."""
        since = moment(self.created_at)
        begun = f"by {self.created_by} since {since}" if self.created_by else f"since {since}"
        end = f", until {moment(self.until)}" if self.until else ""
        return f"All changes are paused {begun}{end}{self.reason and ': '}{self.reason.rstrip('.')}."


def in_force(tx: Tx, now: datetime) -> dict[str, StoredPause]:
    """Return the pauses that have not ended at a time, by team."""

    def read() -> dict[str, StoredPause]:
        return {row.team_id: StoredPause(*row) for row in tx.connection.execute(_IN_FORCE, {"now": now})}

    return tx.found(("pauses", now), read)


def of_team(tx: Tx, team_id: str, now: datetime) -> StoredPause | None:
    """Return the pause of a team; None if changes are allowed."""
    return in_force(tx, now).get(team_id)


def of_teams(tx: Tx, team_ids: Collection[str], now: datetime) -> list[StoredPause]:
    """Return the pauses of some teams."""
    return [pause for team_id, pause in sorted(in_force(tx, now).items()) if team_id in team_ids]


def put(tx: Tx, pause: StoredPause) -> None:
    """Store a pause in place of the team's earlier one."""
    remove(tx, pause.team_id)
    tx.connection.execute(insert(pauses), vars(pause))


def remove(tx: Tx, team_id: str) -> None:
    """Delete the pause of a team, if it has one."""
    tx.connection.execute(delete(pauses).where(pauses.c.team_id == team_id))
