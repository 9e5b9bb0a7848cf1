"""Facts: how complete and current each part of agents' reports is."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime

from sqlalchemy import ColumnElement, delete, select

from nanny_ops.control.db.columns import upsert
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.proxmox import facts

#: Maximum number of objects that one query names; for more, all objects of the agents are read.
MAX_KEYS_PER_QUERY = 1000
#: States of sections whose current content is unknown.
PROBLEM_STATES = ("forbidden", "failed", "stale")


@dataclass(frozen=True)
class Fact:
    """The state of a section for one object, or, with an empty ``object``, for all objects without their own row."""

    agent_id: str
    section: str
    object: str
    team_id: str
    scope: str
    state: str
    source: str
    privilege: str
    reason: str
    at: datetime | None
    told_at: datetime


def put(tx: Tx, rows: Sequence[Fact]) -> None:
    """Store facts; earlier facts of the same agent and sections that are not repeated are deleted."""
    if not rows:
        return
    dialect = tx.connection.dialect.name
    base = upsert(facts, dialect)
    changed = ("scope", "state", "source", "privilege", "reason", "at", "told_at")
    statement = base.on_conflict_do_update(
        index_elements=["agent_id", "section", "object"], set_={name: base.excluded[name] for name in changed}
    )
    tx.connection.execute(statement, [vars(row) for row in rows])
    first = rows[0]
    sections = {row.section for row in rows}
    outdated = (facts.c.agent_id == first.agent_id) & facts.c.section.in_(sections) & (facts.c.told_at < first.told_at)
    tx.connection.execute(delete(facts).where(outdated))


def for_objects(tx: Tx, scope: str, agent_id: str, objects: Collection[str], sections: Collection[str]) -> list[Fact]:
    """Return the facts of an agent about these objects, in sections that begin with one of these names."""
    named = facts.c.object.in_(objects) | (facts.c.object == "")
    condition = (facts.c.scope == scope) & (facts.c.agent_id == agent_id) & named
    rows = tx.connection.execute(select(facts).where(condition).order_by(facts.c.section, facts.c.object.desc()))
    found = [Fact(**row._mapping) for row in rows]
    return [fact for fact in found if fact.section.partition(".")[0] in sections]


def problem_states(tx: Tx, agents: Collection[str], objects: Collection[str]) -> dict[tuple[str, str], dict[str, str]]:
    """Return the states of sections by agent and object, for objects whose current data is not fully known.

    Facts with an empty object apply to all objects without a fact of their own in that section; if there is one, facts
    of known sections are returned as well.
    """
    condition = facts.c.agent_id.in_(agents)
    bad = facts.c.state.in_(PROBLEM_STATES)
    columns = select(facts.c.agent_id, facts.c.object, facts.c.section, facts.c.state)
    whole = tx.connection.execute(columns.where(condition & bad & (facts.c.object == ""))).all()
    own = bad | facts.c.section.in_({row.section for row in whole})
    named: ColumnElement[bool] = facts.c.object != ""
    if len(objects) <= MAX_KEYS_PER_QUERY:
        named = facts.c.object.in_(objects)
    found: dict[tuple[str, str], dict[str, str]] = {}
    for row in (*whole, *tx.connection.execute(columns.where(condition & named & own))):
        found.setdefault((row.agent_id, row.object), {})[row.section] = row.state
    return found


def section_failures(tx: Tx, agents: Collection[str], sections: Collection[str]) -> dict[str, list[Fact]]:
    """Return the facts about whole sections that are forbidden or failed, by agent."""
    bad = facts.c.state.in_(("forbidden", "failed")) & (facts.c.object == "")
    condition = facts.c.agent_id.in_(agents) & facts.c.section.in_(sections) & bad
    found: dict[str, list[Fact]] = {}
    for row in tx.connection.execute(select(facts).where(condition).order_by(facts.c.section)):
        found.setdefault(row.agent_id, []).append(Fact(**row._mapping))
    return found


def agents_missing_rights(tx: Tx, agents: Collection[str]) -> set[str]:
    """Return the agents that have reported a missing privilege."""
    condition = facts.c.agent_id.in_(agents) & (facts.c.state == "forbidden")
    return set(tx.connection.execute(select(facts.c.agent_id).where(condition).distinct()).scalars())


def drop_scope(tx: Tx, scope: str) -> None:
    """Delete all facts of a scope."""
    tx.connection.execute(delete(facts).where(facts.c.scope == scope))
