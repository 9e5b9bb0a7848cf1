"""Whether Ceph is healthy; ``ceph_spare.py`` asks whether it can do without this node."""

import re
from collections.abc import Iterator

from nanny_ops.errors import MachineError, ProxmoxError
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.proxmox.row import PARSE_ERRORS, Row
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.plural import counted, first_of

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
_NO_CEPH = re.compile(r"binary not installed|not initialized")
_FLAGS, _OSD_DOWN = "OSDMAP_FLAGS", "OSD_DOWN"
#: Lines of a check's detail that are quoted.
_DETAILS = 3


def read_status(cluster: ClusterAccess) -> Row | None:
    """Return Ceph's status, None where Ceph is not set up. Raises ProxmoxError."""
    try:
        return dict(cluster.api.get(f"nodes/{cluster.node}/ceph/status"))
    except ProxmoxError as error:
        if _NO_CEPH.search(str(error.details.get("reason", ""))):
            return None
        raise


def has_osds_down(status: Row) -> bool:
    """Return whether an OSD is down that should hold data."""
    osds = _osd_counts(status)
    return bool(osds["num_up_osds"] < osds["num_in_osds"])


def lost_osds(cluster: ClusterAccess, status: Row) -> list[str]:
    """Return a sentence on the OSDs that are down and out, of which no check speaks any more."""
    osds = _osd_counts(status)
    if osds["num_osds"] in (osds["num_up_osds"], osds["num_in_osds"]):
        return []
    try:
        tree = [cluster.api.get(f"nodes/{cluster.node}/ceph/osd")["root"]]
        for branch in tree:
            tree.extend(branch.get("children") or ())
        names = sorted({leaf["name"] for leaf in tree if leaf.get("status") == "down" and not leaf.get("in")})
    except (MachineError, *PARSE_ERRORS):  # the tree has only the names, by which no gate decides
        down = counted(osds["num_osds"] - osds["num_up_osds"], "OSD is", "OSDs are")
        return [f"{down} down. The list of OSDs could not be read; see 'ceph osd tree down'."]
    return [f"Down, and taken out of Ceph: {first_of(names, _DETAILS)}."] if names else []


def has_all_copies(status: Row) -> bool:
    """Return whether all OSDs are up and all placement groups clean."""
    return not (has_osds_down(status) or _unclean_groups(status))


def problems(status: Row) -> Iterator[str]:
    """Yield what is wrong with Ceph, with the daemons and pools that its checks name."""
    health, blocking = status["health"], _blocking(status)
    if health["status"] != "HEALTH_OK" and not health["checks"]:
        yield f"Ceph reports {health['status']}."
    if has_osds_down(status):
        osds = _osd_counts(status)
        detail = _detail(health["checks"].get(_OSD_DOWN, {}))  # also that of a muted check
        yield f"Only {osds['num_up_osds']} of {osds['num_in_osds']} OSDs are up{detail}."
        blocking.pop(_OSD_DOWN, None)
    for name, check in blocking.items():
        yield f"Ceph reports {name}: {check['summary']['message']}{_detail(check)}."
    for group in _unclean_groups(status):
        yield f"{counted(group['count'], 'placement group is', 'placement groups are')} {group['state_name']}."


def advice(status: Row, *, can_spare: bool) -> Iterator[str]:
    """Yield what ends those problems. Muting is advised only if nothing else would keep the gate closed."""
    blocking = _blocking(status)
    if flags := blocking.pop(_FLAGS, None):  # Proxmox VE judges the flags even if they are muted
        for flag in sorted(_flags(flags) - HARMLESS_FLAGS):
            name = "pause" if flag in ("pauserd", "pausewr") else flag
            yield f"The flag {flag} stays until somebody runs 'ceph osd unset {name}'."
    osds = _osd_counts(status)
    lacks_osd = osds["num_up_osds"] < osds["num_osds"] and not has_all_copies(status)
    if lacks_osd or "MON_DOWN" in blocking:
        yield "If a daemon stays down, start or replace it."
    elif can_spare and has_all_copies(status):
        for name in blocking:
            yield f"If you know that {name} is harmless, 'ceph health mute {name} 4h' lets the maintenance continue."


def _osd_counts(status: Row) -> Row:
    return dict(status["osdmap"].get("osdmap", status["osdmap"]))


def _unclean_groups(status: Row) -> list[Row]:
    groups = status["pgmap"].get("pgs_by_state", [])
    return [group for group in groups if not {"active", "clean"} <= set(group["state_name"].split("+")) <= _CLEAN]


def _blocking(status: Row) -> dict[str, Row]:
    return {name: check for name, check in status["health"]["checks"].items() if _blocks_restart(name, check)}


def _detail(check: Row) -> str:
    """Return the first lines of a check's detail, without those on single placement groups."""
    lines = [plain(line["message"])[:120] for line in check.get("detail", ()) if not line["message"].startswith("pg ")]
    return f"; {first_of(lines, _DETAILS)}" if lines else ""


def _flags(check: Row) -> set[str]:
    return set(check["summary"]["message"].removesuffix(" flag(s) set").split(","))


def _blocks_restart(name: str, check: Row) -> bool:
    is_error = check.get("severity") == "HEALTH_ERR"
    if name == OLD_VERSION and not is_error:
        return False
    if by_daemon := check.get("blocks-restart"):  # such as {"osd": 1, "mon": 0}; a reboot restarts all types
        return any(by_daemon.values())
    if check.get("muted") or name in OLD_KEYS:
        return False
    if name == _FLAGS:
        return is_error or not _flags(check) <= HARMLESS_FLAGS
    return is_error or name not in HARMLESS
