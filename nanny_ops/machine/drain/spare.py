"""Whether a cluster can do without this node now; a reboot asks that just before it begins."""

import re

from nanny_ops.errors import NoQuorum, ProxmoxError
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.drain.gate import read_gate
from nanny_ops.protocol.drain import Votes

_VOTES = re.compile(r"^(Expected votes|Total votes|Quorum): +(\d+)", re.MULTILINE)
_OWN_VOTES = re.compile(r"^ *0x[0-9a-f]+ +(\d+) .*\(local\)", re.MULTILINE)


def demand(cluster: ClusterAccess) -> None:
    """Raise MachineError unless corosync keeps its quorum and Ceph its data without this node."""
    if (votes := read_votes(cluster)) is None:
        return
    if (left := votes.total - votes.own) < votes.needed:
        raise NoQuorum(f"A reboot would leave {left} of {votes.expected} votes, and quorum needs {votes.needed}.")
    if (ceph := read_gate(cluster, "ceph")).state != "ok":
        raise ProxmoxError(f"A reboot is not safe for Ceph. {ceph.reason}")


def read_votes(cluster: ClusterAccess) -> Votes | None:
    """Ask corosync, since the API does not count a QDevice; None for a standalone node. Raises MachineError."""
    if cluster.standalone:
        return None
    text = cluster.output("pvecm", "status", accept=(0, 2))
    found, own = {name: int(value) for name, value in _VOTES.findall(text)}, _OWN_VOTES.search(text)
    if len(found) != 3 or own is None:
        raise ProxmoxError("'pvecm status' shows no votes; is corosync running?")
    return Votes(expected=found["Expected votes"], total=found["Total votes"], needed=found["Quorum"], own=int(own[1]))
