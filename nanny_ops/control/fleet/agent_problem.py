"""What keeps an agent that reports from being healthy: it lacks its stream, access to Proxmox VE, or a privilege."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import timedelta
from typing import Any

from nanny_ops.control.agents import agent_service, capability
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import agent_problem_store
from nanny_ops.protocol.agents.agent import UnreadSection
from nanny_ops.protocol.agents.enrollment import AgentProblem
from nanny_ops.protocol.pve.pve_access import NOT_NEEDED

#: What is unknown without a privilege of the agent's token.
UNKNOWN = {
    "Datastore.AllocateSpace": "the last backups of guests",
    "VM.Backup": "the last backups of guests",
    "VM.Monitor": "the systems and addresses of virtual machines",
    "VM.GuestAgent.Audit": "the systems and addresses of virtual machines",
}
#: What jobs cannot do without any of these privileges.
IMPOSSIBLE = {
    ("VM.Snapshot",): "make snapshots",
    ("VM.PowerMgmt",): "reboot guests or start them after a rollback",
    ("VM.Backup",): "make backups",
    ("Datastore.AllocateSpace",): "store backups",
    ("VM.GuestAgent.Unrestricted", "VM.Monitor"): "patch virtual machines",
}
MEND, RESTART_API = "nanny-agent join", "systemctl restart pvedaemon pveproxy"
#: How long an agent may report without an event stream; a stream is noted once a minute, and reconnects within one.
STREAM_GRACE = timedelta(minutes=3)
NO_STREAM = AgentProblem(
    text=(
        "It reports, but has no event stream, so tasks reach it late or, with NannyAgent, not at all. A proxy "
        "may buffer or cut /api/realtime; the agent's log has the reason."
    ),
    command="journalctl -u nanny-agent -n 50",
    stream=True,
)


def find(tx: Tx, agents: Sequence[Agent]) -> dict[str, list[AgentProblem]]:
    """Return the problems of each agent, the gravest first; a revoked one has none."""
    ids = [agent.id for agent in agents]
    unread, policies = agent_service.unread(tx, agents), agent_problem_store.policies(tx, ids)
    missing = agent_problem_store.missing_privileges(tx, ids)
    return {
        agent.id: []
        if agent.status == "revoked"
        else list(_problems(agent, unread.get(agent.id, ()), missing.get(agent.id, ()), policies.get(agent.id, {})))
        for agent in agents
    }


def surplus_privileges(tx: Tx, agent: Agent) -> list[str]:
    """Return the privileges for changes that an agent's daemon holds without need."""
    if agent.status == "revoked":
        return []
    return list(agent_problem_store.policies(tx, [agent.id]).get(agent.id, {}).get("surplus_privileges") or ())


def _problems(
    agent: Agent, unread: Sequence[UnreadSection], missing: Collection[str], policy: Mapping[str, Any]
) -> Iterator[AgentProblem]:
    if agent.last_seen and agent.stream_seen_at and agent.last_seen - agent.stream_seen_at > STREAM_GRACE:
        yield NO_STREAM
    mend = MEND if capability.is_current(agent) else ""  # other agents are replaced with the line of a join
    if reason := policy.get("proxmox_error") or next((part.reason or part.privilege for part in unread), ""):
        is_down = "token" not in reason.lower() and all(part.state == "failed" for part in unread)
        yield AgentProblem(text=f"The agent cannot read Proxmox VE. {reason}", command=RESTART_API if is_down else mend)
        return
    if agent.cluster_pk and _allows_patches(policy):
        yield from (AgentProblem(text=text, command=mend) for text in _of_job_token(policy.get("job_token") or {}))
    for names in sorted(set(missing) - {NOT_NEEDED}):
        unknown = UNKNOWN.get(names.partition("|")[0])
        text = f"Its API token lacks {names.replace('|', ' or ')}, so {unknown or 'parts of the cluster'} are unknown."
        yield AgentProblem(text=text, command=mend, minor=unknown is not None)


def _allows_patches(policy: Mapping[str, Any]) -> bool:
    lists = ((policy.get("operations"), "patch"), (policy.get("modes"), "apply"))
    return policy.get("targets") != ["host"] and all(words is None or word in words for words, word in lists)


def _of_job_token(token: Mapping[str, Any]) -> Iterator[str]:
    """Say what jobs can do for no guest; a token that is limited to some guests or storages is taken to be meant."""
    if token.get("state") == "missing":
        yield "There is no API token for jobs, so guests get no snapshot or backup, and no virtual machine is patched."
    elif token.get("state") == "unknown":
        yield f"The privileges of the API token for jobs are unknown. {token.get('reason', '')}".strip()
    elif token:
        held = {name for names in token["privileges"].values() for name in names}
        for names, task in IMPOSSIBLE.items():
            if held.isdisjoint(names):
                yield f"The API token for jobs lacks {' or '.join(names)}, so they cannot {task}."
