"""Find the cluster of a report. Agents identify it by its root CA, which can be replaced.

The cluster then keeps its first id. It is the same cluster if the agent belonged to it before, the name is the same,
and more than half of the nodes are still there.
"""

from collections.abc import Collection
from dataclasses import replace

from nanny_ops.control.services import data_handover
from nanny_ops.control.services.principal import HostAgent
from nanny_ops.control.store import inventory
from nanny_ops.control.store import proxmox as store
from nanny_ops.control.store.database import Tx
from nanny_ops.control.store.proxmox import Cluster
from nanny_ops.protocol.proxmox import ClusterReport


def identify(tx: Tx, agent: HostAgent, report: ClusterReport, members: Collection[str] = ()) -> Cluster | None:
    """Return the cluster of a report, None for a new one; ``members`` are its nodes, if reported.

    A new id of the cluster is stored, and a second row that was created for this id is merged into the first.
    """
    known = store.known_cluster(tx, agent.team_id, report.cluster_id, report.cluster_name)
    former = store.cluster_of(tx, agent.id)
    if former is None or (known is not None and known.id == former):
        return known
    own = store.cluster(tx, former, (agent.team_id,))
    if own is None or not _is_same(tx, own, report, members) or (known and known.created_at < own.created_at):
        return known
    ids = [*own.other_ids, report.cluster_id]
    if known is not None:
        ids += [known.cluster_id, *known.other_ids]
        data_handover.merge_scope(tx, known.id, own.id, own.id)
        store.replace_cluster(tx, known.id, own.id)
    own = replace(own, other_ids=sorted({*ids} - {own.cluster_id}))
    store.put(tx, own, known=True)
    return own


def _is_same(tx: Tx, own: Cluster, report: ClusterReport, members: Collection[str]) -> bool:
    if own.cluster_name != report.cluster_name:
        return False
    before = inventory.node_names(tx, own.id)
    if before and members:
        return 2 * len(before.intersection(members)) > len(before)
    return 2 * report.nodes > own.nodes
