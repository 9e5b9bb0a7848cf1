"""The health gates that a node evaluates itself; an unreadable gate is unknown."""

import re
from collections.abc import Callable, Iterator

from nanny_ops.errors import MachineError, ProxmoxError
from nanny_ops.machine.drain import ceph, ceph_spare, ha_status
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.proxmox.row import PARSE_ERRORS, describe_unexpected
from nanny_ops.machine.proxmox.task import READ_ONLY_TASKS
from nanny_ops.protocol.drain import NODE_GATES, Gate, GateName, Votes, gate

UNREADABLE = (MachineError, *PARSE_ERRORS)
SERVICES = ("pve-cluster", "pvedaemon", "pveproxy", "pvestatd")
#: Tasks that matter on other nodes too: a migration would disturb them, or they move guests or stop daemons of Ceph.
_TASKS = re.compile(
    r"vzdump|(?:qm|vz)(?:restore|clone)|q?migrate|(?:qm|vz|ha)migrate|qmmove|move_volume"
    r"|\w+all|bulk-\w+|srv(?:restart|stop)"
)
_VOTES = re.compile(r"^(Expected votes|Total votes|Quorum): +(\d+)", re.MULTILINE)
_OWN_VOTES = re.compile(r"^ *0x[0-9a-f]+ +(\d+) .*\(local\)", re.MULTILINE)
_QDEVICE_VOTES = re.compile(r"^ *0x0+ +(\d+) +Qdevice\b", re.MULTILINE)


def read_gates(cluster: ClusterAccess, *, rebooting: bool = True) -> list[Gate]:
    """Judge HA, replication, Ceph, running tasks and this node's services."""
    return [read_gate(cluster, name, rebooting=rebooting) for name in NODE_GATES]


def read_gate(cluster: ClusterAccess, name: GateName, *, rebooting: bool = True) -> Gate:
    """Judge one of these gates."""
    if name == "ceph":
        return ceph_gate(cluster, needs_health=True, rebooting=rebooting)
    problems: list[str] = []
    try:
        problems.extend(_GATES[name](cluster))
    except UNREADABLE as error:
        return unknown(name, error, problems)
    return gate(name, problems)


def ceph_gate(cluster: ClusterAccess, *, needs_health: bool, rebooting: bool) -> Gate:
    """Judge Ceph. Without ``needs_health`` its problems only explain why it cannot spare the node."""
    problems: list[str] = []
    try:
        if (status := ceph.read_status(cluster)) is None:
            return Gate(name="ceph")
        problems.extend(ceph.problems(status))
        lost = ceph.lost_osds(cluster, status)
        objection = ceph_spare.objection(cluster, status) if rebooting else None
        advice = list(ceph.advice(status, can_spare=objection is None))
    except UNREADABLE as error:
        return unknown("ceph", error, problems)
    if objection is None and not (problems and needs_health):
        return gate("ceph", lost, "ok")
    if objection is None:
        return gate("ceph", [*lost, *problems, *advice])
    if objection.remedy:
        return gate("ceph", [objection.reason, "Waiting will not resolve this.", f"{objection.remedy}."], "failed")
    return gate("ceph", [objection.reason, *lost, *problems, *advice])


def unknown(name: GateName, error: Exception, problems: list[str]) -> Gate:
    """Return a gate that could not be read to its end, with the problems that were found until then."""
    cause = error.message if isinstance(error, MachineError) else describe_unexpected(name, error)
    return gate(name, [cause, *problems], "unknown")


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


def _tasks(cluster: ClusterAccess) -> Iterator[str]:
    for node in cluster.online:
        for task in cluster.api.get(f"nodes/{node}/tasks", source="active", limit=1000):
            would_be_cut_off = node == cluster.node and task["type"] not in READ_ONLY_TASKS
            if not task.get("endtime") and (would_be_cut_off or _TASKS.fullmatch(task["type"])):
                label = "A backup" if task["type"] == "vzdump" else f"The Proxmox VE task {task['type']}"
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
    "tasks": _tasks,
    "services": _services,
}


def read_votes(cluster: ClusterAccess) -> Votes | None:
    """Ask corosync, since the API does not count a QDevice; None for a standalone node. Raises MachineError."""
    if cluster.standalone:
        return None
    text = cluster.output("pvecm", "status", accept=(0, 2))
    votes, own = {name: int(value) for name, value in _VOTES.findall(text)}, _OWN_VOTES.search(text)
    if len(votes) != 3 or own is None:
        raise ProxmoxError("'pvecm status' shows no votes; is corosync running?")
    return Votes(
        expected=votes["Expected votes"],
        total=votes["Total votes"],
        needed=votes["Quorum"],
        own=int(own[1]),
        qdevice=sum(map(int, _QDEVICE_VOTES.findall(text))),
    )
