"""Whether Ceph keeps its data online without this node. Each function raises MachineError."""

from dataclasses import dataclass

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.drain import ceph
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.proxmox.row import Row
from nanny_ops.protocol.text.plural import counted, first_of

NAMED = 3
_DAEMONS = {"osd": "OSDs", "mds": "metadata servers"}


@dataclass(frozen=True)
class Objection:
    """Why Ceph needs the node."""

    reason: str
    #: The change of Ceph's layout that ends it; empty if waiting can.
    remedy: str = ""


def objection(cluster: ClusterAccess, status: Row) -> Objection | None:
    """Ask Ceph about the daemons of this node; None if it can spare them all."""
    if cluster.standalone:
        return None
    listed = cluster.api.get("cluster/ceph/metadata")
    hosts = {service: [key.split("@", 1) for key in listed.get(service) or ()] for service in ("mon", "mds")}
    hosts["osd"] = [(str(osd["id"]), osd.get("hostname", "")) for osd in listed["osd"]]
    # A daemon need not have the name of its node, and one that has moved may be listed with two hosts.
    own = {
        service: sorted({name for name, host in found if host.partition(".")[0] == cluster.node})
        for service, found in hosts.items()
    }
    if found := _for_monitors(cluster, status, own["mon"]) or _for_osds(cluster, status, own["osd"]):
        return found
    if refusal := _refusal(cluster, "mds", own["mds"]) or _joint_refusal(cluster, "mds", own["mds"]):
        has_others = any(name not in own["mds"] for name, _host in hosts["mds"])
        return Objection(refusal, "" if has_others else "Add a metadata server on another node")
    return None


def _for_monitors(cluster: ClusterAccess, status: Row, own: list[str]) -> Objection | None:
    total = status["monmap"].get("num_mons") or len(status["monmap"]["mons"])
    reason = _refusal(cluster, "mon", own)
    if not reason and 2 * len(set(status["quorum_names"]).difference(own)) <= total:
        reason = "Ceph's monitors have no majority without this node."
    if not reason:
        return None
    if 2 * (total - len(own)) <= total:
        return Objection(f"{reason} It has {len(own)} of {counted(total, 'monitor')}.", "Add monitors on other nodes")
    return Objection(reason)


def _for_osds(cluster: ClusterAccess, status: Row, own: list[str]) -> Objection | None:
    if own and not status.get("mgrmap", {}).get("available", True):  # the question would time out
        raise ProxmoxError("Without a manager, Ceph cannot report whether OSDs can be stopped safely; start ceph-mgr.")
    reason = _refusal(cluster, "osd", own) or _joint_refusal(cluster, "osd", own)
    if not reason:
        return None
    # Before and after the question, since an OSD may have failed or come back meanwhile.
    if not all(look and ceph.has_all_copies(look) for look in (status, ceph.read_status(cluster))):
        return Objection(reason)
    pools = cluster.api.get(f"nodes/{cluster.node}/ceph/pool")
    if tight := [pool for pool in pools if pool["size"] <= pool["min_size"]]:
        named = [f"{pool['pool_name']} (size {pool['size']}, min_size {pool['min_size']})" for pool in tight]
        reason = (
            "The OSDs of this node cannot be stopped safely, because a pool needs all its copies: "
            f"{first_of(named, NAMED)}."
        )
        return Objection(reason, "Raise the pool's size above its min_size")
    return Objection(reason, "Give each pool a CRUSH rule that keeps its copies on different nodes")


def _refusal(cluster: ClusterAccess, service: str, names: list[str]) -> str:
    for name in names:
        answer = cluster.api.get(f"nodes/{cluster.node}/ceph/cmd-safety", service=service, id=name, action="stop")
        if not answer["safe"]:
            return f"Ceph cannot spare {service}.{name}: {answer.get('status') or 'it gives no reason'}."
    return ""


def _joint_refusal(cluster: ClusterAccess, service: str, names: list[str]) -> str:
    """Ask about all daemons at once; the API takes one at a time, and counts on the others of the same node."""
    if len(names) < 2:
        return ""
    try:
        cluster.output("ceph", service, "ok-to-stop", *names)
    except ProxmoxError as error:
        if "EBUSY" not in error.message:
            raise
        return f"Ceph cannot spare all {_DAEMONS[service]} of this node at once: {error.message}."
    return ""
