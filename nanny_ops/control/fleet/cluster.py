"""Find the cluster of a report, and elect the cluster's reporter.

Agents identify a cluster by its root CA, which can be replaced. The cluster then keeps its first id. It is the same
cluster if the agent belonged to it before, the name is the same, and more than half of the nodes are still there.

The reporter is the first agent that reports the cluster. It holds a lease in the cluster's row, renewed by each report
with cluster-wide data. It is elected under the lock that serializes reports, so two control planes on one PostgreSQL
agree. Another agent takes over when the lease expires, when the reporter was revoked or has left, or when the reporter
has lost a quorum that the other agent has. A healthy reporter is never replaced, so the role does not flap.

A node without quorum cannot tell whether it has left the cluster or the other nodes have failed. If it has lost nodes
whose agents are still alive, it gives up the role, and all agents are asked. The first agent with quorum is elected. If
no agent reports quorum within a minute, the next report is accepted.
"""

from collections.abc import Collection
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import data_handover
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.fleet.store.inventory_store import Reporter, Scope
from nanny_ops.control.fleet.store.proxmox_store import Cluster
from nanny_ops.protocol.pve.proxmox import ClusterReport
from nanny_ops.protocol.text.clock import EPOCH, SECOND

#: Seconds after which an agent counts as silent: two cycles of five minutes and some slack; longer where an agent's own
#: cycles are longer, up to a bound.
MIN_TERM, MAX_TERM = 660, 3600
#: Time in which other agents can report quorum. They are asked every 15 seconds, and need two readings.
QUORUM_SEARCH = timedelta(seconds=60)


def identify(
    tx: Tx, agent: HostAgent, report: ClusterReport, now: datetime, members: Collection[str] = ()
) -> Cluster | None:
    """Return the cluster of a report, None for a new one; ``members`` are its nodes, if reported.

    A new id of the cluster is stored, and a second row that was created for this id is merged into the first.
    """
    known = proxmox_store.known_cluster(tx, agent.team_id, report.cluster_id, report.cluster_name)
    former = proxmox_store.cluster_of(tx, agent.id)
    if former is None or (known is not None and known.id == former):
        return known
    own = proxmox_store.cluster(tx, former, (agent.team_id,))
    if own is None or not _is_same(tx, own, report, members) or (known and known.created_at < own.created_at):
        return known
    ids = [*own.other_ids, report.cluster_id]
    if known is not None:
        ids += [known.cluster_id, *known.other_ids]
        data_handover.merge_scope(tx, known.id, own.id, own.id, now)
        proxmox_store.replace_cluster(tx, known.id, own.id)
    own = replace(own, other_ids=sorted({*ids} - {own.cluster_id}))
    proxmox_store.put(tx, own, known=True)
    return own


def _is_same(tx: Tx, own: Cluster, report: ClusterReport, members: Collection[str]) -> bool:
    if own.cluster_name != report.cluster_name:
        return False
    before = inventory_store.node_names(tx, own.id)
    if before and members:
        return 2 * len(before.intersection(members)) > len(before)
    return 2 * report.nodes > own.nodes


def silent_after(last: Reporter | None, now: datetime) -> datetime:
    """Return when an agent that reports now will count as silent, based on its reporting interval."""
    pause = (now - last.heard_at) * 22 // 10 if last is not None else timedelta()
    return now + min(max(pause, MIN_TERM * SECOND), MAX_TERM * SECOND)


def may_report(tx: Tx, scope: Scope, agent_id: str, now: datetime) -> bool:
    """Return whether an agent may be the cluster's reporter: it already is, or there is none."""
    if scope.speaker in {None, agent_id} or (scope.speaker_until or EPOCH) < now:
        return True
    holder = agent_store.find(tx, scope.speaker or "")
    return holder is None or holder.status == "revoked" or holder.cluster_pk != scope.scope


def elect_reporter(scope: Scope, agent_id: str, until_: datetime) -> Scope:
    """Return the cluster's row with this agent as its reporter."""
    return replace(scope, speaker=agent_id, speaker_until=until_)


def search_for_quorum(scope: Scope, now: datetime) -> Scope | None:
    """Return the cluster's row during the search for a reporter with quorum; None once the search has found none."""
    if scope.speaker is not None or scope.speaker_until is None:
        return replace(scope, speaker=None, speaker_until=now + QUORUM_SEARCH)
    return scope if now < scope.speaker_until else None
