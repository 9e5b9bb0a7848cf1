"""Local policies of machines, as last reported by their agents."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from typing import Any

from sqlalchemy import Executable, bindparam, select

from nanny_ops.control.db.columns import upsert
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agent_policies


@dataclass(frozen=True)
class ReportedPolicy:
    """One policy and the time of its report."""

    body: dict[str, Any]
    at: datetime


@cache
def _build_upsert(dialect: str) -> Executable:
    new = upsert(agent_policies, dialect)
    newer = new.excluded.at >= agent_policies.c.at
    values = {"team_id": new.excluded.team_id, "body": new.excluded.body, "at": new.excluded.at}
    done: Executable = new.on_conflict_do_update(index_elements=["agent_id"], set_=values, where=newer)
    return done


#: Built once, since each order uses it.
_SELECT = select(agent_policies).where(agent_policies.c.agent_id == bindparam("agent"))


def insert_statement(*, on_sqlite: bool) -> Executable:
    """Return the statement that stores a policy, unless the same agent has reported a newer one.

    Parameters are the table's columns, for ``Database.append_all``.
    """
    return _build_upsert("sqlite" if on_sqlite else "postgresql")


def get_last(tx: Tx, agent_id: str, teams: Collection[str]) -> ReportedPolicy | None:
    """Return the last policy of an agent of these teams; None if it has reported none."""
    row = tx.found(("policy", agent_id), lambda: tx.connection.execute(_SELECT, {"agent": agent_id}).first())
    return None if row is None or row.team_id not in teams else ReportedPolicy(row.body, row.at)


def read_ahead(tx: Tx, agent_ids: Collection[str]) -> None:
    """Prefetch the policies of these agents for :func:`get_last`."""
    rows = tx.connection.execute(select(agent_policies).where(agent_policies.c.agent_id.in_(agent_ids))).all()
    tx.read_ahead({("policy", key): None for key in agent_ids} | {("policy", row.agent_id): row for row in rows})


def warnings(tx: Tx, teams: Collection[str]) -> dict[str, str]:
    """Return the warnings of the teams' policies, by agent."""
    warning = agent_policies.c.body["warning"].as_string()
    query = select(agent_policies.c.agent_id, warning).where(agent_policies.c.team_id.in_(teams), warning != "")
    return {row[0]: row[1] for row in tx.connection.execute(query)}


def get_last_time(tx: Tx, agent_id: str) -> datetime | None:
    """Return the time of an agent's last policy; None if it has reported none."""
    found: datetime | None = tx.connection.execute(
        select(agent_policies.c.at).where(agent_policies.c.agent_id == agent_id)
    ).scalar()
    return found


def put(tx: Tx, row: dict[str, Any]) -> None:
    """Store a policy; ``row`` is as for :func:`insert_statement`."""
    tx.connection.execute(insert_statement(on_sqlite=tx.connection.dialect.name == "sqlite"), row)
