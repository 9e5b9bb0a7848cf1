"""Agents that are away, get no orders, lack something or are outdated, and nodes that have lost theirs."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from nanny_ops import __version__
from nanny_ops.control.agents import agent_service, capability
from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.agents.store import agent_store, policy_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import agent_problem
from nanny_ops.control.fleet.presence.absence import Absences, Cause
from nanny_ops.control.fleet.store import agent_problem_store
from nanny_ops.control.fleet.store.inventory_store import ABANDONED_DAYS
from nanny_ops.control.installation import disk
from nanny_ops.control.installation import store as installation_store
from nanny_ops.control.installation.checks import tokens
from nanny_ops.control.installation.problem import AFTER_A_REBOOT, AT_ONCE, SOON, Problem, Tone
from nanny_ops.control.orders import breaker
from nanny_ops.control.orders.capacity import bounds_of
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.agents.version import MIN_AGENT, MIN_AGENT_TEXT, release_of
from nanny_ops.protocol.text import units
from nanny_ops.protocol.text.plural import counted, first_of

#: The tone of each absence, and when it is announced. A node that is offline has an event of its own.
_ABSENCES: dict[Cause, tuple[Tone, timedelta | None]] = {
    "replaced": ("warn", timedelta(days=1)),
    "node_left": ("warn", timedelta(days=1)),
    "locked_out": ("bad", AT_ONCE),
    "node_offline": ("bad", None),
    "never_reported": ("unknown", timedelta(days=1)),
    "silent": ("bad", AFTER_A_REBOOT),
}
#: Outdated agents that are named.
MAX_NAMED = 4


def find(tx: Tx, team_id: str, settings: Settings, now: datetime) -> Iterator[Problem]:
    """Yield the problems of a team's agents."""
    enrolled, absences = agent_store.of_teams(tx, [team_id]), Absences(tx, team_id)
    active = [agent for agent in enrolled if agent.status != "revoked"]
    reporting = []
    for agent in active:
        if agent_service.health(agent.last_seen, now) == "healthy":
            reporting.append(agent)
            continue
        absence = absences.of(agent, now)
        tone, delay = _ABSENCES[absence.cause]
        problem = _problem(agent, f"agent_{absence.cause}", tone, absence.title, "", delay)
        yield replace(problem, since=agent.last_seen, advice=absence.advice)
    yield from _without_orders(tx, active, settings, now)
    yield from _nodes_without_agent(enrolled, absences)
    yield from _limited(tx, reporting)
    yield from _expiring_access(tx, reporting, now)
    yield from _doubtful_policies(tx, team_id, active)
    yield from _filling_disks(tx, team_id, reporting)
    yield from _other_versions(reporting)


def _without_orders(tx: Tx, agents: Sequence[Agent], settings: Settings, now: datetime) -> Iterator[Problem]:
    duplicates = agent_service.duplicated(tx, agents, now)
    paused = breaker.paused_nodes(tx, [agent.id for agent in agents], bounds_of(settings).rest, now)
    for agent in agents:
        if agent.id in duplicates:
            title = f"The agent on {agent.hostname} is a duplicate and gets no tasks"
            problem = _problem(agent, "agent_duplicate", "bad", title, "", None)
            yield replace(problem, advice=duplicate_service.explain(duplicates[agent.id]))
        if agent.id in paused:
            title = f"Tasks on {agent.hostname} are paused after failures"
            yield _problem(agent, "agent_paused", "bad", title, paused[agent.id].reason, None)


def _nodes_without_agent(agents: Sequence[Agent], absences: Absences) -> Iterator[Problem]:
    """Yield the nodes whose agent was revoked. Outside a cluster, nobody can tell whether such a node still exists."""
    with_node = [(agent, absences.nodes[agent.id]) for agent in agents if agent.id in absences.nodes]
    served = {node.id for agent, node in with_node if agent.status != "revoked"}
    for agent, node in with_node:
        if node.id in served or node.gone_at is not None:
            continue
        detail = Advice.of(
            "Its agent was revoked, so its guests are not patched. To patch them, ", capability.HOW_TO_UPGRADE, "."
        )
        if agent.cluster_pk is None:
            detail = Advice.of(detail, f" Otherwise the node is forgotten {ABANDONED_DAYS} days after the revocation.")
        yield Problem(
            code="node_without_agent",
            subject=node.id,
            tone="warn",
            title=f"Node {node.name} has no agent",
            advice=detail,
            path=f"/console/nodes/{node.id}",
            since=agent.revoked_at,
            announce_after=timedelta(days=1),
        )


def _limited(tx: Tx, agents: Sequence[Agent]) -> Iterator[Problem]:
    found = agent_problem.find(tx, agents)
    for agent in agents:
        if not found[agent.id]:
            continue
        first = min(found[agent.id], key=lambda one: (one.minor, one.stream))
        code, lacking = "agent_without_access", "access to Proxmox VE"
        if first.stream:
            code, lacking = "agent_without_stream", "its event stream"
        title = f"The agent on {agent.hostname} lacks {lacking}"
        yield _problem(agent, code, "warn", title, f"{first.text} {first.advice}", None if first.minor else SOON)


def _expiring_access(tx: Tx, agents: Sequence[Agent], now: datetime) -> Iterator[Problem]:
    policies = agent_problem_store.policies(tx, [agent.id for agent in agents])
    for agent in agents:
        expires = (policies.get(agent.id, {}).get("job_token") or {}).get("expires")
        if not expires or expires > (now + tokens.NOTICE).timestamp():
            continue
        end = datetime.fromtimestamp(expires, UTC)
        title = f"A Proxmox VE API token of {agent.hostname} {'expired' if end <= now else 'expires'} on {end:%Y-%m-%d}"
        cause = "Its agent needs the token to read and protect guests."
        problem = _problem(agent, "proxmox_token_expires", "bad" if end <= now else "warn", title, cause, AT_ONCE)
        yield replace(problem, advice=Advice.of("To renew it, ", capability.HOW_TO_UPGRADE, "."))


def _doubtful_policies(tx: Tx, team_id: str, agents: Sequence[Agent]) -> Iterator[Problem]:
    warnings = policy_store.warnings(tx, [team_id])
    for agent in agents:
        if agent.id in warnings:
            title = f"Check the policy of {agent.hostname}"
            yield _problem(agent, "agent_policy", "warn", title, warnings[agent.id], None)


def _filling_disks(tx: Tx, team_id: str, agents: Sequence[Agent]) -> Iterator[Problem]:
    readings = installation_store.readings_of_filled_disks(tx, team_id, 100 * (1 - disk.LOW_SHARE))
    for agent in agents:
        reading = json.loads(readings.get(agent.id, "{}"))
        free, total = int(reading.get("disk_free", 0)), int(reading.get("disk_total", 0))
        if tone := disk.tone_of(free, total):
            detail = (
                f"{units.size(free)} of {units.size(total)} are free. The agent cannot start a patch when the disk is "
                "full. Free some space; 'du -xh --max-depth=3 /var' on the node shows what uses it."
            )
            yield _problem(agent, "agent_disk", tone, f"The disk of {agent.hostname} is nearly full", detail, SOON)


def _other_versions(agents: Sequence[Agent]) -> Iterator[Problem]:
    own = release_of(__version__) or MIN_AGENT
    releases = [(agent, release_of(agent.version) or own) for agent in agents if not capability.is_nannyagent(agent)]
    upgrade = Advice.of(
        "To upgrade, ",
        capability.HOW_TO_UPGRADE,
        "; for an agent from a wheelhouse, ",
        Action.UPDATE_AGENT("NAME"),
        ".",
    )
    if found := [agent for agent, release in releases if release < MIN_AGENT]:
        title = f"{counted(len(found), 'agent is', 'agents are')} outdated"
        cause = f"Nothing is scanned or patched on {_versions(found)}, because tasks need {MIN_AGENT_TEXT} or later."
        # The installer upgrades the agents shortly after it has started the new control plane.
        yield _of_versions("agents_outdated", "bad", title, cause, upgrade, SOON)
    if found := [agent for agent, release in releases if MIN_AGENT <= release < own]:
        title = f"{counted(len(found), 'agent is', 'agents are')} older than the control plane"
        cause = f"The fixes of {__version__} are missing on {_versions(found)}."
        yield _of_versions("agents_outdated", "warn", title, cause, upgrade, timedelta(days=7))
    if found := [agent for agent, release in releases if release > own]:
        title = f"{counted(len(found), 'agent is', 'agents are')} newer than the control plane"
        cause = f"The control plane has version {__version__}, and may misread the reports of {_versions(found)}."
        yield _of_versions("agents_newer", "warn", title, cause, "Upgrade the control plane.", timedelta(days=1))


def _versions(agents: Sequence[Agent]) -> str:
    return first_of([f"{agent.hostname} ({agent.version})" for agent in agents], MAX_NAMED)


def _of_versions(code: str, tone: Tone, title: str, cause: str, advice: str | Advice, delay: timedelta) -> Problem:
    path = "/console/agents"
    return Problem(code=code, tone=tone, title=title, cause=cause, advice=advice, path=path, announce_after=delay)


def _problem(agent: Agent, code: str, tone: Tone, title: str, cause: str, delay: timedelta | None) -> Problem:
    path = f"/console/agents/{agent.id}"
    return Problem(code=code, subject=agent.id, tone=tone, title=title, cause=cause, path=path, announce_after=delay)
