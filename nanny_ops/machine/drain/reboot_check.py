"""The one check before a node's reboot: it must take no data from the other nodes, nor have them fenced."""

from contextlib import suppress
from pathlib import Path

from nanny_ops.machine.drain import ha_status, qdevice
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.drain.gate import UNREADABLE, ceph_gate, read_votes, unknown
from nanny_ops.machine.interface.verbs import RebootJob
from nanny_ops.protocol.drain import ClusterReading, Gate, Votes, gate
from nanny_ops.protocol.logic import node_reboot

#: Each member of a cluster has this copy, also while /etc/pve is not mounted.
COROSYNC_CONF = Path("/etc/corosync/corosync.conf")
PVE_DATABASE = Path("/var/lib/pve-cluster")


def objection_to(job: RebootJob, cluster: ClusterAccess) -> str:
    """Return why a reboot is refused; empty for a guest, with force, and if the cluster can spare the node."""
    if job.force or job.vmid is not None:
        return ""
    closed = closed_gates(cluster, keep_quorum=job.keep_quorum, allow_quorum_loss=job.allow_quorum_loss)
    return node_reboot.objection(closed)


def dry_run(cluster: ClusterAccess) -> ClusterReading:
    """Return the gates that would forbid a single reboot, and the votes unless they cannot be read."""
    votes = None
    with suppress(*UNREADABLE):
        votes = _read_votes(cluster)
    return ClusterReading(node="", votes=votes, gates=closed_gates(cluster, votes), peers=[], guests=[])


def closed_gates(
    cluster: ClusterAccess, votes: Votes | None = None, *, keep_quorum: bool = False, allow_quorum_loss: bool = False
) -> list[Gate]:
    """Return the gates that forbid the reboot, or cannot be read; a host outside a cluster has none.

    ``keep_quorum`` is for a reboot that nobody attends: Ceph must be healthy too, and quorum must last even without HA.
    ``votes`` are read if they are needed and not given.
    """
    try:
        if cluster.standalone:
            return []
    except UNREADABLE as error:
        is_member = keep_quorum or (COROSYNC_CONF.exists() and PVE_DATABASE.exists())
        return [unknown("quorum", error, [])] if is_member else []
    try:
        problems = _quorum_problems(cluster, votes, keep_quorum=keep_quorum, allow_loss=allow_quorum_loss)
        quorum = gate("quorum", problems)
    except UNREADABLE as error:
        quorum = unknown("quorum", error, [])
    gates = [quorum, ceph_gate(cluster, needs_health=keep_quorum, rebooting=True)]
    return [found for found in gates if found.state != "ok"]


def fencing_risk(cluster: ClusterAccess) -> str:
    """Return why HA could reset another node if the cluster lost quorum; empty if HA could not."""
    return ha_status.read(cluster.api).fencing_risk({*cluster.online} - {cluster.node})


def _read_votes(cluster: ClusterAccess) -> Votes | None:
    votes = read_votes(cluster)
    return votes and qdevice.locate(cluster, votes)


def _quorum_problems(cluster: ClusterAccess, votes: Votes | None, *, keep_quorum: bool, allow_loss: bool) -> list[str]:
    if not keep_quorum and not fencing_risk(cluster):
        return []
    votes = votes or _read_votes(cluster)
    if votes is None or votes.after_reboot >= votes.needed:
        return []
    loss = node_reboot.quorum_loss(votes)
    if keep_quorum and not (allow_loss and votes.total == votes.expected):
        return [loss]
    # If this node has no quorum, no other node depends on its vote.
    if votes.total >= votes.needed and (risk := fencing_risk(cluster)):
        return [loss, risk]
    return []
