"""How far a cluster that joins has come, for the command that waits on its node."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import agent_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import agent_problem, guest_status, patch_status
from nanny_ops.control.fleet.patch_status import Assessment
from nanny_ops.control.fleet.store import agent_problem_store, selection_store
from nanny_ops.protocol.agents.join import FirstCheck, JoinedAgent, JoinProgress


def load(tx: Tx, caller: HostAgent, now: datetime, *, checks: bool) -> JoinProgress:
    """Return the agents and guests of the caller's cluster; ``checks`` says whether scheduled checks are on."""
    scope = agent_service.seen_by(tx, caller, caller.id).cluster_pk or caller.id
    reporting = selection_store.reporting(tx, caller.teams)
    nodes = {agent_id: node for (place, node), agent_id in reporting.items() if place == scope}
    agents = sorted(agent_store.get_many(tx, {caller.id, *nodes}).values(), key=lambda agent: agent.hostname)
    known = selection_store.guest_summaries(tx, caller.teams)
    guests = sorted((row for row in known if row.scope == scope and not row.template), key=lambda row: row.vmid)
    found = patch_status.assess(tx, agents, guests, (), now)
    problems, policies = agent_problem.find(tx, agents), agent_problem_store.policies(tx, [row.id for row in agents])
    doubled = agent_service.duplicated(tx, agents, now)
    off = "" if checks else "Scheduled update checks are off."
    rows = [_check(found[agent.id], agent.hostname, nodes.get(agent.id, ""), None, off) for agent in agents]
    for guest in guests:
        obstacle = "Its node has no agent." if guest.node not in nodes.values() else ""
        if not obstacle and guest.status != "running":
            obstacle = guest_status.not_running(guest.status, guest.node)
        rows.append(_check(found[guest.id], guest.name, guest.node, guest.vmid, obstacle or off))
    joined = [
        JoinedAgent(
            **vars(replace(agent_service.status(agent, now, doubled.get(agent.id)), problems=problems[agent.id])),
            node=nodes.get(agent.id, ""),
            settled=policies.get(agent.id, {}).get("job_token") is not None,
        )
        for agent in agents
    ]
    return JoinProgress(agents=joined, checks=rows)


def _check(found: Assessment, name: str, node: str, vmid: int | None, obstacle: str) -> FirstCheck:
    is_first = found.kept.looked_at is None and not found.kept.trouble
    return FirstCheck(
        name=name,
        node=node,
        vmid=vmid,
        state="waiting" if is_first and not obstacle else found.package_state,
        pending=found.pending,
        security=found.security,
        unrated=found.unrated,
        why=obstacle if is_first else found.why,
    )
