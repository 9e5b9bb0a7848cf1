"""The health gates that a node evaluates itself, also just before a reboot; an unreadable gate is unknown."""

import re
from collections.abc import Callable, Iterator

from nanny_ops.errors import MachineError, NoQuorum, ProxmoxError
from nanny_ops.machine.drain import ceph, ha_status
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.proxmox.row import PARSE_ERRORS, Row, describe_unexpected
from nanny_ops.machine.proxmox.task import READ_ONLY_TASKS
from nanny_ops.protocol.drain import Gate, GateName, Votes, gate
from nanny_ops.protocol.text.plural import counted

SERVICES = ("pve-cluster", "pvedaemon", "pveproxy", "pvestatd")
#: Tasks that matter on other nodes too: a migration would disturb them, or they move guests or stop daemons of Ceph.
_TASKS = re.compile(
    r"vzdump|(?:qm|vz)(?:restore|clone)|q?migrate|(?:qm|vz|ha)migrate|qmmove|move_volume"
    r"|\w+all|bulk-\w+|srv(?:restart|stop)"
)
_NO_CEPH = re.compile(r"binary not installed|not initialized")
_VOTES = re.compile(r"^(Expected votes|Total votes|Quorum): +(\d+)", re.MULTILINE)
_OWN_VOTES = re.compile(r"^ *0x[0-9a-f]+ +(\d+) .*\(local\)", re.MULTILINE)


def read_gates(cluster: ClusterAccess) -> list[Gate]:
    """Judge HA, replication, Ceph, running tasks and this node's services."""
    return [read_gate(cluster, name) for name in _GATES]


def read_gate(cluster: ClusterAccess, name: GateName) -> Gate:
    """Judge one of these gates."""
    try:
        return gate(name, list(_GATES[name](cluster)))
    except MachineError as error:
        return gate(name, [error.message], "unknown")
    except PARSE_ERRORS as error:
        return gate(name, [describe_unexpected(name, error)], "unknown")


def ceph_status(cluster: ClusterAccess) -> Row | None:
    """Return Ceph's status, None where Ceph is not set up. Raises ProxmoxError."""
    try:
        return dict(cluster.api.get(f"nodes/{cluster.node}/ceph/status"))
    except ProxmoxError as error:
        if _NO_CEPH.search(str(error.details.get("reason", ""))):
            return None
        raise


def _ha(cluster: ClusterAccess) -> Iterator[str]:
    status = ha_status.read(cluster.api)
    if status.resources and (status.disarmed or status.master != "active"):
        yield f"The HA master is {'disarmed' if status.disarmed else status.master}."
    for node in cluster.online:
        mode = status.modes.get(node, "unknown")
        if mode == ha_status.MAINTENANCE:
            if node != cluster.node:
                yield f"{node} is in HA maintenance mode."
        elif status.resources and mode not in ("active", "idle"):
            yield f"The HA manager of {node} reports '{mode}'."
    for row in status.busy:
        yield f"The HA resource {row['sid']} is in the state {row['state']}."


def _replication(cluster: ClusterAccess) -> Iterator[str]:
    """Yield running jobs; the plan judges failed ones, since every job towards a rebooting node fails."""
    for node in cluster.online if cluster.api.get("cluster/replication") else ():
        for job in cluster.api.get(f"nodes/{node}/replication"):
            if job.get("pid") and cluster.node in (node, job["target"]):
                yield f"The replication {job['id']} is running."


def _ceph(cluster: ClusterAccess) -> Iterator[str]:
    if (status := ceph_status(cluster)) is not None:
        yield from ceph.problems(cluster, status)


def _tasks(cluster: ClusterAccess) -> Iterator[str]:
    for node in cluster.online:
        for task in cluster.api.get(f"nodes/{node}/tasks", source="active", limit=1000):
            would_be_cut_off = node == cluster.node and task["type"] not in READ_ONLY_TASKS
            if not task.get("endtime") and (would_be_cut_off or _TASKS.fullmatch(task["type"])):
                label = "A backup" if task["type"] == "vzdump" else f"The task {task['type']}"
                yield f"{label} is running on {node}."


def _services(cluster: ClusterAccess) -> Iterator[str]:
    states = {row["name"]: row["state"] for row in cluster.api.get(f"nodes/{cluster.node}/services")}
    managers = ("pve-ha-lrm", "pve-ha-crm") if ha_status.read(cluster.api).resources else ()
    for name in (*SERVICES, *managers):
        if states.get(name) != "running":
            yield f"{name} is {states.get(name, 'missing')}."


_GATES: dict[GateName, Callable[[ClusterAccess], Iterator[str]]] = {
    "ha": _ha,
    "replication": _replication,
    "ceph": _ceph,
    "tasks": _tasks,
    "services": _services,
}


def require_node_spare(cluster: ClusterAccess, *, allow_quorum_loss: bool = False) -> None:
    """Raise MachineError unless corosync keeps its quorum and Ceph its data without this node."""
    if (votes := read_votes(cluster)) is None:
        return
    if (left := votes.total - votes.own) < votes.needed:
        loss = f"A reboot would leave {left} of {counted(votes.expected, 'vote')}, and quorum needs {votes.needed}."
        if not allow_quorum_loss or votes.total < votes.expected:
            raise NoQuorum(loss)
        if ha_status.read(cluster.api).resources:
            raise NoQuorum(f"{loss} With HA resources, a node without quorum resets itself.")
    if (found := read_gate(cluster, "ceph")).state != "ok":
        raise ProxmoxError(f"A reboot is not safe for Ceph. {found.reason}")


def read_votes(cluster: ClusterAccess) -> Votes | None:
    """Ask corosync, since the API does not count a QDevice; None for a standalone node. Raises MachineError."""
    if cluster.standalone:
        return None
    text = cluster.output("pvecm", "status", accept=(0, 2))
    votes, own = {name: int(value) for name, value in _VOTES.findall(text)}, _OWN_VOTES.search(text)
    if len(votes) != 3 or own is None:
        raise ProxmoxError("'pvecm status' shows no votes; is corosync running?")
    return Votes(expected=votes["Expected votes"], total=votes["Total votes"], needed=votes["Quorum"], own=int(own[1]))
