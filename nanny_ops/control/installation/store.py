"""The problems that were seen, the versions that have run, and the rows that only the checks read."""

import zlib
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from sqlalchemy import delete, func, insert, select

from nanny_ops.control.accounts.store.token_store import Token
from nanny_ops.control.db.columns import upsert
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, metrics, tokens
from nanny_ops.control.db.tables.installation import installation_problems, installed_versions


@dataclass(frozen=True)
class SeenProblem:
    """A problem that lasts, or has ended a short time ago."""

    team_id: str
    key: str
    first_seen_at: datetime
    last_seen_at: datetime
    announced: bool = False


def seen_problems(tx: Tx, team_id: str) -> dict[str, SeenProblem]:
    """Lock a team's problems, and return them by key."""
    tx.lock(f"installation {team_id}")
    rows = tx.connection.execute(select(installation_problems).filter_by(team_id=team_id))
    return {row.key: SeenProblem(*row) for row in rows}


def put_seen_problems(tx: Tx, team_id: str, rows: Sequence[SeenProblem]) -> None:
    """Replace a team's problems."""
    tx.connection.execute(delete(installation_problems).filter_by(team_id=team_id))
    if rows:
        tx.connection.execute(insert(installation_problems), [vars(row) for row in rows])


def note_version(tx: Tx, version: str, now: datetime) -> None:
    """Store that a version runs, unless it has before."""
    statement = upsert(installed_versions, tx.connection.dialect.name).on_conflict_do_nothing()
    tx.connection.execute(statement, {"version": version, "first_run_at": now})


def first_run(tx: Tx, version: str) -> datetime | None:
    """Return when a version first ran."""
    return tx.connection.execute(select(installed_versions.c.first_run_at).filter_by(version=version)).scalar()


def used_tokens(tx: Tx, team_id: str, since: datetime) -> list[Token]:
    """Return the tokens of programs and agents that were used since a time and are not revoked, by their last use."""
    query = select(tokens).where(
        tokens.c.team_id == team_id,
        tokens.c.kind != "enrollment",
        tokens.c.revoked_at.is_(None),
        tokens.c.last_used_at >= since,
    )
    return [Token(**row._mapping) for row in tx.connection.execute(query.order_by(tokens.c.last_used_at))]


def readings_of_filled_disks(tx: Tx, team_id: str, percent: float) -> dict[str, bytes]:
    """Return the last reading, as JSON, of each agent whose root file system is at least that full."""
    own = metrics.alias("own")
    last = select(func.max(own.c.at)).where(own.c.agent_id == agents.c.id).correlate(agents).scalar_subquery()
    is_last = (metrics.c.agent_id == agents.c.id) & (metrics.c.at == last)
    body = select(metrics.c.body).where(is_last, metrics.c.disk_usage >= percent).scalar_subquery()
    rows = tx.connection.execute(select(agents.c.id, body).where(agents.c.team_id == team_id))
    return {agent_id: zlib.decompress(packed) for agent_id, packed in rows if packed}
