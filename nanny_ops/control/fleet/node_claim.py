"""An agent reports a node that another agent holds, or a node of a cluster that it does not belong to yet.

Such a claim is granted only on the evidence of :mod:`nanny_ops.control.fleet.admission`. Otherwise the agent is a
duplicate until a user decides, and its reports of Proxmox VE are not stored. A node that was installed again also waits
until its holder is silent. If the holder reports after the claim was made, two agents run: the holder keeps its node or
gets it back.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import agent_store, node_claim_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.agents.store.node_claim_store import HELD_BACK, ON_CLUSTER, ON_GUEST, Claim
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import admission, data_handover, guest_claim
from nanny_ops.control.fleet.data_handover import Machine
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.errors import Conflict
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.pve.inventory import UNNAMED
from nanny_ops.protocol.text.clock import EPOCH

#: How long a holder that was silent gets its node back. After that it is the one that claims.
REVERSIBLE = timedelta(days=1)
#: How long the cluster's agents have to list a new node, before a user is asked.
UNLISTED = timedelta(minutes=2)
#: Says whether an agent's event stream is open.
IsConnected = Callable[[str], bool]


def admit_to_cluster(
    tx: Tx, agent_id: str, cluster_pk: str, node: str, is_connected: IsConnected, now: datetime
) -> bool:
    """Return whether an agent's report of a node of a known cluster may be stored; see :func:`admit`."""
    seats = inventory_store.reporters_on(tx, cluster_pk, node, except_agent="")
    seated = [row.agent_id for row in seats]
    if agent_id in seated:
        return admit(tx, agent_id, node, lambda: _with_better_right(tx, agent_id, seated), is_connected, now)
    agent = agent_store.find(tx, agent_id)
    if agent is None:
        return False
    holders = _with_better_right(tx, agent_id, seated) or _of_single_objects(tx, agent, cluster_pk, node)
    if not admit(tx, agent_id, node, lambda: holders, is_connected, now):
        return False
    if not _enter(tx, agent, cluster_pk, node, now):
        return False
    guest_claim.yield_on_entry(tx, agent_id, cluster_pk, now)
    return True


def holders_alone(tx: Tx, agent_id: str, team_id: str, own: Machine, now: datetime) -> list[Agent]:
    """Return the agents with a better right to a node outside a cluster.

    Such a node is known by name and address unless its root CA differs. Once its agent has long been silent, either
    is enough for a newcomer, since a new installation changes the root CA.
    """
    nodes = proxmox_store.standalone_nodes(tx, team_id, own.name, except_agent="")
    same = [node.scope for node in nodes if own.may_be(data_handover.machine(node))]
    if all(node.scope != agent_id for node in nodes):
        for node in nodes:
            former = agent_store.find(tx, node.scope)
            if data_handover.is_same_machine(former, data_handover.machine(node), own, EPOCH, now):
                same.append(node.scope)
    return _with_better_right(tx, agent_id, same)


def admit(
    tx: Tx, agent_id: str, node: str, holders: Callable[[], Sequence[Agent]], is_connected: IsConnected, now: datetime
) -> bool:
    """Return whether no other agent stands against a report of a node; ``last_seen`` must be that of this report."""
    claim = None
    for found in node_claim_store.involving(tx, agent_id):
        if found.state in ON_GUEST:
            continue
        if found.agent_id == agent_id and found.node != node:
            _drop(tx, found, now)
        elif found.state not in ON_CLUSTER and (reviewed := _review(tx, found, now)) and found.agent_id == agent_id:
            claim = reviewed
    if claim is not None and claim.state in HELD_BACK:
        return False
    holder = next((other for other in holders() if claim is None or other.id != claim.holder_id), None)
    agent = agent_store.find(tx, agent_id) if holder else None
    if holder is None or agent is None:
        return True
    duplicate_service.clear_claim(tx, agent_id, now)  # this claim replaces any other
    claim = Claim(agent.id, agent.team_id, holder.id, node, now, "waiting")
    if not admission.may_replace(tx, agent, holder, now):
        _contest(tx, claim, now)
        return False
    # A daemon that was stopped before the new agent was enrolled need not be waited for.
    has_left = (holder.last_seen or EPOCH) <= agent.created_at and not is_connected(holder.id)
    is_granted = has_left or admission.is_silent(holder, now)
    node_claim_store.put(tx, replace(claim, state="granted") if is_granted else claim)
    return is_granted


def is_held_back(tx: Tx, agent_id: str) -> bool:
    """Return whether an agent's reports of Proxmox VE are not stored at present."""
    claim = node_claim_store.of_agent(tx, agent_id)
    return claim is not None and claim.state in HELD_BACK


def withdraw(tx: Tx, agent_id: str, now: datetime) -> None:
    """End an agent's claim on a node of a cluster, since it now reports something else."""
    claim = node_claim_store.of_agent(tx, agent_id)
    if claim is not None and claim.state in (*ON_CLUSTER, *ON_GUEST):
        _drop(tx, claim, now)


def sweep(tx: Tx, now: datetime) -> None:
    """Contest the claims whose holders have reported, grant those whose holders are silent, flag unlisted nodes."""
    if node_claim_store.undecided(tx):
        proxmox_store.lock(tx)
        for claim in node_claim_store.undecided(tx):
            _review(tx, claim, now)


def release(tx: Tx, agent: Agent, now: datetime, *, by_user: bool) -> None:
    """End the claims of a revoked agent and those on its node; the caller holds the lock of reports.

    A user who revokes a holder has decided for the agent that claims its node, unless there are several.
    """
    claims = node_claim_store.involving(tx, agent.id)
    rivals = [claim for claim in claims if claim.holder_id == agent.id and claim.state in HELD_BACK]
    for claim in claims:
        if claim.agent_id == agent.id:
            node_claim_store.remove(tx, agent.id)
            continue
        _drop(tx, claim, now)
        if by_user and agent.cluster_pk and rivals == [claim]:
            node_claim_store.put(tx, replace(claim, holder_id=agent.cluster_pk, state="admitted"))


def confirm(tx: Tx, agent: Agent, now: datetime) -> None:
    """Accept an agent on a node that has none, or as another machine than the holder. Raises Conflict in a cluster."""
    proxmox_store.lock(tx)
    claim = node_claim_store.of_agent(tx, agent.id)
    if claim is None or claim.state not in {"unproven", "contested", "disputed"}:
        return
    if claim.state != "unproven" and proxmox_store.cluster_of(tx, claim.holder_id):
        what = "A guest" if claim.state == "disputed" else "A node of a cluster"
        raise Conflict(
            Advice.of(
                f"{what} has one agent. Keep the present one with ",
                Action.REVOKE_AGENT(agent.id),
                ", or give it to this one with ",
                Action.REVOKE_AGENT(claim.holder_id),
                ".",
            )
        )
    node_claim_store.put(tx, replace(claim, state="admitted" if claim.state == "unproven" else "confirmed"))
    query_service.ask(tx, [agent.id], "proxmox", now)


def _enter(tx: Tx, agent: Agent, cluster_pk: str, node: str, now: datetime) -> bool:
    """Return whether an agent may begin to report a node of a cluster, for which no other agent stands against it."""
    claim = node_claim_store.of_agent(tx, agent.id)
    if claim is not None and claim.state == "granted" and proxmox_store.cluster_of(tx, claim.holder_id) == cluster_pk:
        return True
    if claim is not None and (claim.state not in ON_CLUSTER or claim.holder_id != cluster_pk):
        _drop(tx, claim, now)
        claim = None
    last = inventory_store.reporter(tx, agent.id)
    is_member = agent.cluster_pk == cluster_pk and (last is None or last.node == UNNAMED)
    is_expected = admission.is_expected(tx, agent, cluster_pk, node, now)
    is_proven = is_expected and admission.is_listed(tx, agent, cluster_pk, node)
    if is_member or is_proven or (claim is not None and claim.state == "admitted"):
        node_claim_store.remove(tx, agent.id)
        duplicate_service.clear_claim(tx, agent.id, now)
        return True
    if claim is None:
        node_claim_store.put(tx, claim := Claim(agent.id, agent.team_id, cluster_pk, node, now, "unlisted"))
        if is_expected:  # the node may have joined since the cluster's last report
            query_service.ask(tx, [one.id for one in admission.members(tx, agent.team_id, cluster_pk)], "proxmox", now)
    if claim.state == "unlisted" and not is_expected:
        _doubt(tx, claim, now)
    return False


def _of_single_objects(tx: Tx, agent: Agent, cluster_pk: str, node: str) -> list[Agent]:
    """Return the agents of a cluster that report object by object; only their host name tells their node."""
    if agent.cluster_pk == cluster_pk or node not in inventory_store.node_names(tx, cluster_pk):
        return []
    named = [one for one in admission.members(tx, agent.team_id, cluster_pk) if admission.host_name(one) == node]
    return [one for one in named if inventory_store.reporter(tx, one.id) is None]


def _with_better_right(tx: Tx, agent_id: str, ids: Sequence[str]) -> list[Agent]:
    """Return which of a node's agents come before this one, last seen first: all, or if it is one, the older ones."""
    if not set(ids) - {agent_id}:
        return []
    found = agent_store.get_many(tx, ids)
    own = found.pop(agent_id, None)
    active = [other for other in found.values() if other.status != "revoked"]
    better = [other for other in active if own is None or (other.created_at, other.id) < (own.created_at, own.id)]
    return sorted(better, key=lambda other: other.last_seen or EPOCH, reverse=True)


def _review(tx: Tx, claim: Claim, now: datetime) -> Claim | None:
    """Return a claim as it stands now; None if it has ended."""
    if claim.state == "unlisted":
        return _doubt(tx, claim, now) if now - claim.since >= UNLISTED else claim
    holder = agent_store.get(tx, claim.holder_id, [claim.team_id])
    if holder is None or (claim.state == "granted" and claim.since < now - REVERSIBLE):
        _drop(tx, claim, now)
        return None
    if claim.state in {"waiting", "granted"} and (holder.last_seen or EPOCH) > claim.since:
        return _contest(tx, claim, now)
    if claim.state == "waiting" and admission.is_silent(holder, now):
        node_claim_store.put(tx, claim := replace(claim, state="granted"))
        query_service.ask(tx, [claim.agent_id], "proxmox", now)
    return claim


def _contest(tx: Tx, claim: Claim, now: datetime) -> Claim:
    data_handover.give_back(tx, claim.agent_id, claim.holder_id, claim.node, now)
    node_claim_store.put(tx, claim := replace(claim, state="contested"))
    duplicate_service.flag(tx, claim.agent_id, duplicate_service.CLAIMED, now)
    query_service.ask(tx, [claim.holder_id], "proxmox", now)
    return claim


def _drop(tx: Tx, claim: Claim, now: datetime) -> None:
    node_claim_store.remove(tx, claim.agent_id)
    duplicate_service.clear_claim(tx, claim.agent_id, now)
    if claim.state in HELD_BACK:
        query_service.ask(tx, [claim.agent_id], "proxmox", now)


def _doubt(tx: Tx, claim: Claim, now: datetime) -> Claim:
    node_claim_store.put(tx, claim := replace(claim, state="unproven"))
    duplicate_service.flag(tx, claim.agent_id, duplicate_service.UNPROVEN, now)
    return claim
