"""Whether Ceph is healthy, and can do without this node."""

from collections.abc import Iterator

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.proxmox.row import Row

#: The warning that only the restart of the remaining nodes ends.
OLD_VERSION = "DAEMON_OLD_VERSION"
#: The next three lists are only for a Proxmox VE without ``blocks-restart``. Warnings that leave redundancy intact:
HARMLESS = frozenset(
    {
        "AUTH_INSECURE_GLOBAL_ID_RECLAIM",
        "AUTH_INSECURE_GLOBAL_ID_RECLAIM_ALLOWED",
        "BLUESTORE_DISK_SIZE_MISMATCH",
        "BLUESTORE_SLOW_OP_ALERT",
        "LARGE_OMAP_OBJECTS",
        "MON_CLOCK_SKEW",
        "PG_NOT_DEEP_SCRUBBED",
        "PG_NOT_SCRUBBED",
        "RECENT_CRASH",
        "TELEMETRY_CHANGED",
    }
)
HARMLESS_FLAGS = frozenset({"noout", "noscrub", "nodeep-scrub", "notieragent"})
#: Checks of old keys, two of them errors. The keys can be migrated only after all monitors have restarted.
OLD_KEYS = frozenset(
    {
        "AUTH_INSECURE_CLIENT_KEY_TYPE",
        "AUTH_INSECURE_KEYS_ALLOWED",
        "AUTH_INSECURE_KEYS_CREATABLE",
        "AUTH_INSECURE_ROTATING_SERVICE_KEY_TYPE",
        "AUTH_INSECURE_SERVICE_KEY_TYPE",
        "AUTH_INSECURE_SERVICE_TICKETS",
    }
)
_CLEAN = {"active", "clean", "scrubbing", "deep", "snaptrim", "snaptrim_wait"}


def problems(cluster: ClusterAccess, status: Row) -> Iterator[str]:
    """Yield why this node must not go down now. Raises MachineError."""
    yield from _health(status["health"])
    osds = status["osdmap"].get("osdmap", status["osdmap"])
    if osds["num_up_osds"] < osds["num_in_osds"]:
        yield f"Only {osds['num_up_osds']} of {osds['num_in_osds']} OSDs are up."
    for group in status["pgmap"].get("pgs_by_state", []):
        if not {"active", "clean"} <= set(group["state_name"].split("+")) <= _CLEAN:
            yield f"{group['count']} placement groups are {group['state_name']}."
    if not cluster.standalone:
        yield from _needed_daemons(cluster, status)


def _health(health: Row) -> Iterator[str]:
    if health["status"] != "HEALTH_OK" and not health["checks"]:
        yield f"Ceph reports {health['status']}."
    blocking = {name: check for name, check in health["checks"].items() if _blocks_restart(name, check)}
    for name, check in blocking.items():
        yield f"Ceph reports {name}: {check['summary']['message']}."
    if blocking.keys() - {"OSDMAP_FLAGS"}:  # Proxmox VE judges the flags even if they are muted
        yield "If you know a check to be harmless, 'ceph health mute CHECK 4h' lets it pass."


def _blocks_restart(name: str, check: Row) -> bool:
    is_error = check.get("severity") == "HEALTH_ERR"
    if name == OLD_VERSION and not is_error:
        return False
    if by_daemon := check.get("blocks-restart"):  # such as {"osd": 1, "mon": 0}; a reboot restarts all types
        return any(by_daemon.values())
    if check.get("muted") or name in OLD_KEYS:
        return False
    if name == "OSDMAP_FLAGS":
        flags = check["summary"]["message"].removesuffix(" flag(s) set").split(",")
        return is_error or not HARMLESS_FLAGS.issuperset(flags)
    return is_error or name not in HARMLESS


def _needed_daemons(cluster: ClusterAccess, status: Row) -> Iterator[str]:
    """Ask Ceph about each daemon of this node. The API takes one at a time, but they all go down together."""
    daemons = _local_daemons(cluster)
    for service, names in daemons.items():
        for name in names:
            answer = cluster.api.get(f"nodes/{cluster.node}/ceph/cmd-safety", service=service, id=name, action="stop")
            if not answer["safe"]:
                yield f"Ceph cannot spare {service}.{name}: {answer.get('status') or 'it gives no reason'}."
                return
    monitors = status["monmap"].get("num_mons") or len(status["monmap"]["mons"])
    if 2 * len(set(status["quorum_names"]).difference(daemons["mon"])) <= monitors:
        yield "Ceph's monitors have no majority without this node."
    if len(daemons["osd"]) > 1:  # a pool may keep several replicas on one node
        try:
            cluster.output("ceph", "osd", "ok-to-stop", *daemons["osd"])
        except ProxmoxError as error:
            yield f"Ceph cannot spare all OSDs of this node at once: {error.message}"


def _local_daemons(cluster: ClusterAccess) -> dict[str, list[str]]:
    """Return the names of this node's daemons by service; a name need not be that of the node."""
    listed = cluster.api.get("cluster/ceph/metadata")
    places = {service: [key.split("@", 1) for key in listed.get(service) or ()] for service in ("mon", "mds")}
    places["osd"] = [(str(osd["id"]), osd.get("hostname", "")) for osd in listed["osd"]]
    return {
        service: sorted({name for name, host in found if host.partition(".")[0] == cluster.node})
        for service, found in places.items()
    }
