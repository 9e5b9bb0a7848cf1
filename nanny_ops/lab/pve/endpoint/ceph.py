"""Endpoints for Ceph, as Proxmox VE 9.2 has answered with Ceph 18.2; ``blocks-restart`` follows the source of 9.3."""

import re
from typing import Any

from nanny_ops.lab.pve.api import Api, Route, Row
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.release import has_additions_of_9_3
from nanny_ops.lab.pve.state.ceph import CLEAN, OFFLINE, Ceph, CephNow

#: The checks and flags with which Proxmox VE 9.3 restarts daemons.
_BENIGN = re.compile(
    r"AUTH_INSECURE_(GLOBAL_ID_RECLAIM(_ALLOWED)?|KEYS_(ALLOWED|CREATABLE)|SERVICE_TICKETS)"
    r"|AUTH_INSECURE_(CLIENT|SERVICE|ROTATING_SERVICE)_KEY_TYPE"
    r"|BLUESTORE_(BLUEFS_OVERSIZED|DISK_SIZE_MISMATCH|SLOW_OP_ALERT)"
    r"|LARGE_OMAP_OBJECTS|MON_CLOCK_SKEW|PG_NOT_(DEEP_)?SCRUBBED|RECENT_CRASH|TELEMETRY_CHANGED"
)
_BENIGN_FLAGS = frozenset({"noautoscale", "nodeep-scrub", "noout", "noscrub", "nosnaptrim", "notieragent"})


def status(api: Api, _call: Call) -> Any:
    """Return Ceph's status. Raises Refusal where there is none."""
    now = _look(api)
    ceph, managers = now.ceph, _names(now.running("mgr"))
    # The manager counts the groups; without one, their last state stays.
    groups = now.groups() if managers else {CLEAN: ceph.placement_groups}
    unclean = sum(count for state, count in groups.items() if state != CLEAN)
    checks = _checks(ceph, _faults(now, unclean, groups.get(OFFLINE, 0)), api.cluster.release)
    health = "HEALTH_WARN" if ceph.health == "HEALTH_OK" and checks.keys() - ceph.muted else ceph.health
    monitors = [{"name": name, "rank": rank} for rank, name in enumerate(_names(now.daemons("mon")))]
    return {
        "fsid": ceph.fsid,
        "health": {"status": health, "checks": checks, "mutes": [{"code": code} for code in sorted(ceph.muted)]},
        "quorum_names": _names(now.running("mon")),
        "monmap": {"fsid": ceph.fsid, "mons": monitors},
        "mgrmap": {"available": bool(managers), "active_name": managers[0] if managers else ""},
        "osdmap": {"num_osds": ceph.osds, "num_up_osds": len(now.running("osd")), "num_in_osds": len(now.osds_in)},
        "pgmap": {
            "num_pgs": ceph.placement_groups,
            "pgs_by_state": [{"state_name": state, "count": count} for state, count in groups.items()],
            "bytes_total": ceph.total,
            "bytes_used": ceph.used,
            "bytes_avail": ceph.total - ceph.used,
            **({"degraded_objects": unclean} if unclean else {}),
        },
    }


def flag(api: Api, call: Call) -> Any:
    """Return whether a flag is set. Raises Refusal."""
    return int(call.text("flag") in _installed(api).flags)


def set_flag(api: Api, call: Call) -> None:
    """Set or clear a flag. Raises Refusal."""
    flags = _installed(api).flags
    (flags.add if call.flag("value") else flags.discard)(call.text("flag"))


def pools(api: Api, _call: Call) -> Any:
    """Return the pools. Raises Refusal."""
    usual = {"type": "replicated", "pg_num": 128, "crush_rule": 0, "crush_rule_name": "replicated_rule"}
    return [
        {"pool": number, "pool_name": name, "size": size, "min_size": least, **usual}
        for number, (name, (size, least)) in enumerate(_installed(api).pools.items(), 1)
    ]


def metadata(api: Api, _call: Call) -> Any:
    """Return the daemons with their hosts. Raises Refusal."""
    found: Row = {"node": {}, "mon": {}, "mgr": {}, "mds": {}, "osd": []}
    for daemon, node in _look(api).hosts.items():
        service, _, name = daemon.partition(".")
        if service == "osd":
            found[service].append({"id": int(name), "hostname": node})
        else:
            found[service][f"{name}@{node}"] = {"name": name, "hostname": node}
    return found


def osd_tree(api: Api, _call: Call) -> Any:
    """Return the OSDs below their hosts; this reply was not recorded. Raises Refusal."""
    now, hosts = _look(api), []
    for node in api.cluster.nodes:
        osds = [
            {"name": osd, "type": "osd", "status": "down" if osd in now.down else "up", "in": int(osd in now.osds_in)}
            for osd in now.daemons("osd", node)
        ]
        hosts.append({"name": node, "type": "host", "children": osds})
    return {"root": {"children": [{"name": "default", "type": "root", "children": hosts}]}}


def safety(api: Api, call: Call) -> Any:
    """Return whether one daemon may be stopped. Raises Refusal."""
    now, service, name = _look(api), call.text("service"), call.text("id")
    if call.text("action") != "stop":
        raise Refusal(501, "the lab only answers for the action 'stop'")
    stopped = [f"{service}.{name}"]
    others = ",".join(_names(now.running(service, stopped)))
    if service == "mon" and now.has_quorum(stopped):
        return {"safe": True, "status": f"quorum should be preserved ({others}) after stopping [{name}]"}
    if service == "mon":
        text = f"not enough monitors would be available ({others}) after stopping mons [{name}]"
        return {"safe": False, "status": text}
    if service == "mds":  # no refusal was recorded
        return {"safe": True, "status": f"should be safe to stop [{name}]"} if others else {"safe": False}
    if not now.running("mgr"):
        raise Refusal(500, "got timeout")
    refusal = now.why_not_stop(stopped)
    return {"safe": False, "status": refusal} if refusal else {"safe": True}


def _names(daemons: list[str]) -> list[str]:
    return [daemon.partition(".")[2] for daemon in daemons]


def _look(api: Api) -> CephNow:
    now = CephNow(_installed(api), api.cluster.nodes, api.clock())
    if not now.has_quorum():
        raise Refusal(500, "got timeout")
    return now


def _installed(api: Api) -> Ceph:
    if api.cluster.ceph is None:
        raise Refusal(500, "binary not installed: /usr/bin/ceph-mon")
    return api.cluster.ceph


def _faults(now: CephNow, unclean: int, offline: int) -> dict[str, list[str]]:
    """Return the summary and the details of each check that follows from the state."""
    found, monitors = {}, now.daemons("mon")
    if not now.running("mgr"):
        found["MGR_DOWN"] = ["no active mgr"]
    if down := [f"{mon} (rank {rank}) is down (out of quorum)" for rank, mon in enumerate(monitors) if mon in now.down]:
        quorum = ",".join(_names(now.running("mon")))
        found["MON_DOWN"] = [f"{len(down)}/{len(monitors)} mons down, quorum {quorum}", *down]
    if now.ceph.flags:
        found["OSDMAP_FLAGS"] = [f"{','.join(sorted(now.ceph.flags))} flag(s) set"]
    if down := [f"{osd} (root=default,host={now.hosts[osd]}) is down" for osd in now.osds_in if osd in now.down]:
        found["OSD_DOWN"] = [f"{len(down)} osds down", *down]
    hosts = {now.hosts[osd] for osd in now.osds_in} - {now.hosts[osd] for osd in now.running("osd")}
    if sizes := {host: len(now.daemons("osd", host)) for host in sorted(hosts)}:
        down = [f"host {host} (root=default) ({size} osds) is down" for host, size in sizes.items()]
        found["OSD_HOST_DOWN"] = [f"{len(down)} host ({sum(sizes.values())} osds) down", *down]
    if offline:
        found["PG_AVAILABILITY"] = [f"Reduced data availability: {offline} pgs inactive"]
    if unclean:
        found["PG_DEGRADED"] = [f"Degraded data redundancy: {unclean} pgs degraded"]
    return found


def _checks(ceph: Ceph, faults: dict[str, list[str]], release: str) -> Row:
    checks: Row = {}
    for name, (summary, *details) in ({name: [text] for name, text in ceph.checks.items()} | faults).items():
        checks[name] = {
            "severity": "HEALTH_WARN" if name in faults else ceph.health,
            "summary": {"message": summary, "count": len(details) or 1},
            "detail": [{"message": line} for line in details],
            "muted": name in ceph.muted,
        }
    if has_additions_of_9_3(release):
        for name, check in checks.items():
            check["blocks-restart"] = {kind: int(_blocks(ceph, name, kind)) for kind in ("osd", "mon", "mgr", "mds")}
    return checks


def _blocks(ceph: Ceph, check: str, daemon: str) -> bool:
    if check == "OSDMAP_FLAGS":
        return daemon == "osd" and not ceph.flags <= _BENIGN_FLAGS
    if check in ceph.muted:
        return False
    if check == "MGR_DOWN":
        return daemon == "osd"
    return not _BENIGN.fullmatch(check)


ROUTES = (
    Route("GET", "/cluster/ceph/status", status),
    Route("GET", "/nodes/{node}/ceph/status", status),
    Route("GET", "/cluster/ceph/flags/{flag}", flag),
    Route("PUT", "/cluster/ceph/flags/{flag}", set_flag),
    Route("GET", "/nodes/{node}/ceph/osd", osd_tree),
    Route("GET", "/nodes/{node}/ceph/pool", pools),
    Route("GET", "/cluster/ceph/metadata", metadata),
    Route("GET", "/nodes/{node}/ceph/cmd-safety", safety),
)
