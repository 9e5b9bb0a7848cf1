"""Endpoints for Ceph. Only an installation without it was recorded; its state follows the schema.

The nodes share monitors and OSDs in turn, and each pool keeps its replicas on different nodes.
"""

import re
from dataclasses import replace
from itertools import cycle
from typing import Any

from nanny_ops.lab.pve.api import Api, Route, Row
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.release import has_additions_of_9_3
from nanny_ops.lab.pve.state.cluster import Ceph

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
    ceph = _installed(api)
    if ceph.flags:
        checks = {**ceph.checks, "OSDMAP_FLAGS": f"{','.join(sorted(ceph.flags))} flag(s) set"}
        ceph = replace(ceph, checks=checks, health=ceph.health.replace("HEALTH_OK", "HEALTH_WARN"))
    monitors = list(_monitors(api))
    return {
        "fsid": ceph.fsid,
        "health": {"status": ceph.health, "checks": _checks(ceph, api.cluster.release), "mutes": []},
        "quorum_names": monitors,
        "monmap": {"fsid": ceph.fsid, "mons": [{"name": name, "rank": n} for n, name in enumerate(monitors)]},
        "osdmap": {"num_osds": ceph.osds, "num_up_osds": ceph.osds_up, "num_in_osds": ceph.osds_in},
        "pgmap": {
            "num_pgs": ceph.placement_groups,
            "pgs_by_state": [{"state_name": "active+clean", "count": ceph.placement_groups}],
            "bytes_total": ceph.total,
            "bytes_used": ceph.used,
            "bytes_avail": ceph.total - ceph.used,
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
    monitors = {f"{name}@{node}": {"name": name, "hostname": node} for name, node in _monitors(api).items()}
    osds = [{"id": int(name), "hostname": node} for name, node in _osds(api).items()]
    return {"node": {}, "mon": monitors, "mgr": {}, "mds": {}, "osd": osds}


def safety(api: Api, call: Call) -> Any:
    """Return whether one daemon may be stopped. Raises Refusal."""
    ceph, service, name = _installed(api), call.text("service"), call.text("id")
    if call.text("action") != "stop":
        raise Refusal(501, "the lab only answers for the action 'stop'")
    unsafe = ""
    if service == "mon" and 2 * len(_monitors(api).keys() - {name}) <= len(_monitors(api)):
        unsafe = "not enough monitors would be available"
    elif service == "osd" and name in _osds(api):
        down = ceph.osds_in - ceph.osds_up
        if any(size - down - 1 < least for size, least in ceph.pools.values()):
            unsafe = f"unsafe to stop osd(s) at this time ({ceph.placement_groups} PGs are or would become offline)"
    return {"safe": 0, "status": unsafe} if unsafe else {"safe": 1}


def _monitors(api: Api) -> dict[str, str]:
    """Return the node of each monitor."""
    return dict(zip(_installed(api).monitors or api.cluster.nodes, cycle(api.cluster.nodes)))


def _osds(api: Api) -> dict[str, str]:
    """Return the node of each OSD."""
    return dict(zip(map(str, range(_installed(api).osds)), cycle(api.cluster.nodes)))


def _installed(api: Api) -> Ceph:
    if api.cluster.ceph is None:
        raise Refusal(500, "binary not installed: /usr/bin/ceph-mon")
    return api.cluster.ceph


def _checks(ceph: Ceph, release: str) -> Row:
    checks: Row = {
        name: {"severity": ceph.health, "summary": {"message": text, "count": 1}, "detail": []}
        for name, text in ceph.checks.items()
    }
    if has_additions_of_9_3(release):
        for name, check in checks.items():
            check["blocks-restart"] = {kind: int(_blocks(ceph, name, kind)) for kind in ("osd", "mon", "mgr", "mds")}
    return checks


def _blocks(ceph: Ceph, check: str, daemon: str) -> bool:
    if check == "OSDMAP_FLAGS":
        return daemon == "osd" and not ceph.flags <= _BENIGN_FLAGS
    if check == "MGR_DOWN":
        return daemon == "osd"
    return not _BENIGN.fullmatch(check)


ROUTES = (
    Route("GET", "/cluster/ceph/status", status),
    Route("GET", "/nodes/{node}/ceph/status", status),
    Route("GET", "/cluster/ceph/flags/{flag}", flag),
    Route("PUT", "/cluster/ceph/flags/{flag}", set_flag),
    Route("GET", "/nodes/{node}/ceph/pool", pools),
    Route("GET", "/cluster/ceph/metadata", metadata),
    Route("GET", "/nodes/{node}/ceph/cmd-safety", safety),
)
