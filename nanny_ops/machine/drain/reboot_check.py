"""The one check before a node's reboot: it must take no data from the other nodes, nor have them fenced."""

from pathlib import Path

from nanny_ops.machine.drain import ha_status
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.drain.gate import UNREADABLE, ceph_gate, read_votes, unknown
from nanny_ops.machine.interface.verbs import RebootJob
from nanny_ops.protocol.drain import Gate, gate
from nanny_ops.protocol.logic import node_reboot
from nanny_ops.protocol.text.plural import counted

#: Each member of a cluster has this copy, also while /etc/pve is not mounted.
COROSYNC_CONF = Path("/etc/corosync/corosync.conf")
PVE_DATABASE = Path("/var/lib/pve-cluster")


def objection_to(job: RebootJob, cluster: ClusterAccess) -> str:
    """Return why a reboot is refused; empty for a guest, with force, and if the cluster can spare the node."""
    if job.force or job.vmid is not None:
        return ""
    closed = closed_gates(cluster, keep_quorum=job.keep_quorum, allow_quorum_loss=job.allow_quorum_loss)
    return node_reboot.objection(closed)


def closed_gates(cluster: ClusterAccess, *, keep_quorum: bool = False, allow_quorum_loss: bool = False) -> list[Gate]:
    """Return the gates that forbid the reboot, or cannot be read; a host outside a cluster has none.

    ``keep_quorum`` is for a reboot that nobody attends: Ceph must be healthy too, and quorum must last even without HA.
    """
    try:
        if cluster.standalone:
            return []
    except UNREADABLE as error:
        is_member = keep_quorum or (COROSYNC_CONF.exists() and PVE_DATABASE.exists())
        return [unknown("quorum", error, [])] if is_member else []
    try:
        quorum = gate("quorum", _quorum_problems(cluster, keep_quorum=keep_quorum, allow_loss=allow_quorum_loss))
    except UNREADABLE as error:
        quorum = unknown("quorum", error, [])
    gates = [quorum, ceph_gate(cluster, needs_health=keep_quorum, rebooting=True)]
    return [found for found in gates if found.state != "ok"]


def _quorum_problems(cluster: ClusterAccess, *, keep_quorum: bool, allow_loss: bool) -> list[str]:
    if not keep_quorum and not _has_ha(cluster):
        return []
    votes = read_votes(cluster)
    if votes is None or (left := votes.total - votes.own) >= votes.needed:
        return []
    loss = f"A reboot would leave {left} of {counted(votes.expected, 'vote')}, and quorum needs {votes.needed}."
    if keep_quorum and not (allow_loss and votes.total == votes.expected):
        return [loss]
    # If this node has no quorum, no other node depends on its vote.
    if votes.total >= votes.needed and _has_ha(cluster):
        return [loss, "With HA resources, a node without quorum resets itself."]
    return []


def _has_ha(cluster: ClusterAccess) -> bool:
    return bool(ha_status.read(cluster.api).resources)
