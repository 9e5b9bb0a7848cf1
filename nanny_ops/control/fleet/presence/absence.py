"""Why an agent does not report, and the way out; the overview, messages and the report of a run all quote this."""

from datetime import datetime, timedelta
from functools import cached_property
from typing import Literal, NamedTuple

from nanny_ops.control.agents import capability
from nanny_ops.control.agents.enrollment import REFRESH_DAYS
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import admission, agent_problem
from nanny_ops.control.fleet.store import presence_store
from nanny_ops.control.fleet.store.presence_store import ReportedNode
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.text.clock import EPOCH

Cause = Literal["replaced", "node_left", "locked_out", "node_offline", "never_reported", "silent"]


class Absence(NamedTuple):
    """The state of an agent that does not report, and what to do."""

    cause: Cause
    title: str
    advice: Advice


class Absences:
    """A team's agents within one transaction; each table is read once, when it is first needed."""

    def __init__(self, tx: Tx, team_id: str) -> None:
        """Read nothing yet."""
        self._tx, self._team_id = tx, team_id
        self._lacking_access: dict[str, Advice] = {}

    @cached_property
    def nodes(self) -> dict[str, ReportedNode]:
        """Return the node of each agent that has one."""
        return presence_store.nodes_by_agent(self._tx, self._team_id)

    def of(self, agent: Agent, now: datetime) -> Absence:
        """Return why an agent is away that does not report."""
        name, node = agent.hostname, self.nodes.get(agent.id)
        revoke = Action.REVOKE_AGENT(agent.id)
        if_gone = Advice.of("If the machine is permanently gone, run ", revoke, ".")
        if self.is_replaced(agent):
            advice = Advice.of("A newer agent has taken over the node. Run ", revoke, ".")
            return Absence("replaced", f"The former agent of {name} is still enrolled", advice)
        if node is not None and node.gone_at is not None:
            return Absence("node_left", f"Node {name} has left its cluster, but its agent is still enrolled", if_gone)
        if self.is_locked_out(agent, now):
            advice = Advice.of(self._way_in(agent), " ", if_gone)
            return Absence("locked_out", f"The agent on {name} is locked out", advice)
        title = f"The agent on {name} is not responding"
        if node is not None and not node.online:
            return Absence("node_offline", title, Advice.of("Its node is offline; start it. ", if_gone))
        advice = Advice.of(
            "If the machine is up, run 'nanny-agent status' there, which names the cause. If it was installed again, ",
            capability.HOW_TO_UPGRADE,
            ". ",
            if_gone,
        )
        if agent.last_seen is None:
            return Absence("never_reported", f"The agent on {name} has never reported", advice)
        return Absence("silent", title, advice)

    def why_unknown(self, agent: Agent, since: datetime, now: datetime | None) -> Advice:
        """Return why a guest of an agent has had no status since a time; empty if the agent is not the cause."""
        if (agent.last_seen or EPOCH) <= since:
            absence = self.of(agent, now or since)
            return Advice.of(f"{absence.title}. ", absence.advice)
        if agent.id not in self._lacking_access:
            problems = agent_problem.find(self._tx, [agent])[agent.id]
            texts = (
                Advice.of(f"The agent on {agent.hostname} is limited. {one.text} ", one.advice)
                for one in problems
                if not (one.minor or one.stream)
            )
            self._lacking_access[agent.id] = next(texts, Advice())
        return self._lacking_access[agent.id]

    def is_replaced(self, agent: Agent) -> bool:
        """Return whether an agent has no node, while a newer one of its name has."""
        if agent.id in self.nodes:
            return False
        namesakes = self._with_node.get(agent.hostname.partition(".")[0].lower(), ())
        return any(other.created_at > agent.created_at for other in namesakes)

    def is_locked_out(self, agent: Agent, now: datetime) -> bool:
        """Return whether all credentials of an agent have ended."""
        return EPOCH < max(self._refresh_end(agent), self._static_ends.get(agent.id, EPOCH)) <= now

    def _way_in(self, agent: Agent) -> str | Advice:
        if agent.id in self._static_ends:
            return f"Its static token has expired or was revoked. {renewal_of_static_token(agent.id)}"
        expired = f"Its token has expired after {REFRESH_DAYS} days without contact."
        return Advice.of(f"{expired} To let it in, ", capability.HOW_TO_UPGRADE, ".")

    def _refresh_end(self, agent: Agent) -> datetime:
        last = self._refreshes.get(agent.id)
        return EPOCH if last is None else last + timedelta(days=REFRESH_DAYS)

    @cached_property
    def _with_node(self) -> dict[str, list[Agent]]:
        found: dict[str, list[Agent]] = {}
        for agent in agent_store.get_many(self._tx, self.nodes).values():
            if agent.status != "revoked":
                found.setdefault(admission.host_name(agent).lower(), []).append(agent)
        return found

    @cached_property
    def _refreshes(self) -> dict[str, datetime]:
        return presence_store.last_refreshes(self._tx, self._team_id)

    @cached_property
    def _static_ends(self) -> dict[str, datetime]:
        return presence_store.static_token_ends(self._tx, self._team_id)


def renewal_of_static_token(agent_id: str) -> str:
    """Return how an agent gets a new static token."""
    return f"Make one with 'nanny-ops token add --name renewed --agent {agent_id}', and put it in place of the old one."
