"""Queries to agents when an order is placed or has ended, since their last report may be outdated.

A query is an event that is sent once and never replayed. The answer is an ordinary report: its policy, or a reading of
Proxmox VE.
"""

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import datetime

from nanny_ops.control.agents import capability
from nanny_ops.control.agents.store import agent_store, policy_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.store import fact_store
from nanny_ops.protocol.agents.realtime import About

TOPIC = "questions"


@dataclass
class Recorded:
    """What a step has relied on that agents may know better by now."""

    #: The agents that it places orders for.
    ordered: set[str] = field(default_factory=set)
    #: The agents whose policy forbids an order, each with the time of that report.
    forbidden: dict[str, datetime] = field(default_factory=dict)
    #: By team, the scopes with a guest whose last reading may be outdated.
    doubted: dict[str, set[str]] = field(default_factory=dict)


_RECORDED: ContextVar[Recorded | None] = ContextVar("noted", default=None)


@contextmanager
def recording() -> Iterator[Recorded]:
    """Record which agents the enclosed steps depend on; outside this context nothing is recorded."""
    noted = Recorded()
    before = _RECORDED.set(noted)
    try:
        yield noted
    finally:
        _RECORDED.reset(before)


def record_order(agent_id: str) -> None:
    """Record that an order is placed for an agent."""
    if (noted := _RECORDED.get()) is not None:
        noted.ordered.add(agent_id)


def record_forbidden(agent: Agent, reported_at: datetime) -> None:
    """Record that the policy reported at this time forbids an order, if the agent supports queries."""
    if (noted := _RECORDED.get()) is not None and capability.is_current(agent):
        noted.forbidden[agent.id] = reported_at


def record_doubt(team_id: str, scope: str) -> None:
    """Record that a guest of a cluster or standalone host may have started or been rolled back since its reading."""
    if (noted := _RECORDED.get()) is not None:
        noted.doubted.setdefault(team_id, set()).add(scope)


def ask(tx: Tx, agent_ids: Collection[str], about: About, now: datetime) -> None:
    """Ask agents to report again; skip those that do not support queries."""
    for agent_id in sorted(agent_ids):
        agent = agent_store.find(tx, agent_id)
        if agent is not None and capability.is_current(agent):
            row = {"team_id": agent.team_id, "topic": TOPIC, "subject": agent.id, "kind": "ask"}
            event_store.log(tx, **row, payload={"about": about}, at=now)


def request_rights_check(tx: Tx, agent_ids: Collection[str], now: datetime) -> None:
    """Ask agents that reported a missing privilege to read Proxmox VE again."""
    ask(tx, fact_store.agents_missing_rights(tx, agent_ids), "proxmox", now)


def unanswered(tx: Tx, reported_at: Mapping[str, datetime]) -> set[str]:
    """Return the agents that have not reported their policy again since these instants."""
    found = {agent_id: policy_store.get_last_time(tx, agent_id) for agent_id in reported_at}
    return {agent_id for agent_id, at in found.items() if at == reported_at[agent_id]}
