"""Notices a dead node without waiting for the next inventory, which may be five minutes away.

Silence alone proves nothing, since only the agent or its network may have failed. So a living agent of the cluster is
asked to read Proxmox VE, and its report decides. If the silent agent was the cluster's reporter, the other takes over.
While a cluster searches for a reporter with quorum, all of its living agents are asked.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from datetime import datetime, timedelta
from itertools import pairwise

from nanny_ops.control.agents import query as query_service
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.cluster import silent_after
from nanny_ops.control.fleet.store import node_watch_store, proxmox_store
from nanny_ops.control.fleet.store.node_watch_store import Member
from nanny_ops.protocol.agents.enrollment import OFFLINE_AFTER

#: Seconds between two rounds.
INTERVAL = 15
#: Silence after which an agent has missed a reading of its host, at the usual 30 seconds between two.
SILENCE = timedelta(seconds=45)
#: How long the reporter is asked again: a new one reports the cluster only from its second reading on, and Proxmox VE
#: needs some seconds to see that a node has left or returned.
CONFIRMATION = timedelta(seconds=45)


def find_due(tx: Tx, now: datetime) -> list[Member]:
    """Return the agents to ask in each cluster in which a node may have died, returned or lost quorum."""
    searching = node_watch_store.members_without_speaker(tx, now - CONFIRMATION)
    clusters = defaultdict[str, list[Member]](list)
    for member in node_watch_store.members_in_doubt(tx, now - SILENCE, now - 2 * CONFIRMATION):
        if member not in searching:
            clusters[member.scope].append(member)
    witnesses = [witness for members in clusters.values() if (witness := _witness(tx, members, now))]
    return witnesses + [member for member in searching if _silent_since(tx, member, now) is None]


def ask(tx: Tx, now: datetime) -> None:
    """Ask the agents that are due, each as its cluster's reporter unless the cluster searches for one."""
    proxmox_store.lock(tx)
    searching = node_watch_store.members_without_speaker(tx, now - CONFIRMATION)
    for witness in find_due(tx, now):
        if witness.speaker != witness.agent_id and witness not in searching:
            node_watch_store.set_speaker(tx, witness.scope, witness.agent_id, silent_after(None, now))
        query_service.ask(tx, [witness.agent_id], "proxmox", now)


def has_living_agent(tx: Tx, scope: str, nodes: Collection[str], now: datetime) -> bool:
    """Return whether the agent of one of these nodes of a cluster still contacts the control plane."""
    members = (member for member in node_watch_store.members_of(tx, scope) if member.node in nodes)
    return any(_silent_since(tx, member, now) is None for member in members)


def _witness(tx: Tx, members: Sequence[Member], now: datetime) -> Member | None:
    silent_since = {member: _silent_since(tx, member, now) for member in members}
    living = [member for member, since in silent_since.items() if since is None]
    if not living:
        return None
    witness = max(living, key=lambda member: (member.agent_id == member.speaker, member.online, member.heard_at))
    is_new = witness.agent_id != witness.speaker
    for member, since in silent_since.items():
        if since is None:
            has_returned = not member.online and member != witness and member.heard_at > now - 2 * CONFIRMATION
            if has_returned and not is_new:
                return witness
        elif member.online and now - since < timedelta(seconds=OFFLINE_AFTER):
            is_unconfirmed = is_new or witness.heard_at < since + CONFIRMATION
            if is_unconfirmed and not node_watch_store.is_rebooting(tx, member.agent_id):
                return witness
    return None


def _silent_since(tx: Tx, member: Member, now: datetime) -> datetime | None:
    """Return since when an agent is overdue, by its own pace; None if it is not."""
    if now - member.last_seen <= SILENCE:
        return None
    readings = node_watch_store.last_readings(tx, member.agent_id, 4)
    pace = min((later - earlier for later, earlier in pairwise(readings)), default=timedelta())
    overdue_at = member.last_seen + max(SILENCE, pace * 1.5)
    return overdue_at if overdue_at < now else None
