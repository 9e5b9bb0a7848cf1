"""Convert rows of /cluster/resources to the usage of guests, nodes and storages; missing values are unknown."""

from collections.abc import Mapping, Sequence
from math import fsum
from typing import Any

from nanny_ops.machine.proxmox.guest import to_int
from nanny_ops.machine.proxmox.row import number

Entry = Mapping[str, Any]
Body = dict[str, Any]

_COUNTS = ("mem", "maxmem", "disk", "maxdisk", "netin", "netout", "diskread", "diskwrite")
#: The status of a guest whose node is offline; its row still has the former status (PVE-36).
UNKNOWN = "unknown"


def guest(row: Entry, online: bool) -> Body:
    """Return a guest's usage; if its node is offline, only its location is known."""
    body: Body = {
        "vmid": int(row["vmid"]),
        "kind": str(row["type"]),
        "node": str(row["node"]),
        "status": guest_status(row, online),
    }
    if not online:
        return body
    body["uptime"] = to_int(row.get("uptime"))
    body.update({"cpu": number(row.get("cpu")), "cpus": number(row.get("maxcpu"))})
    body.update({name: _count(row.get(name)) for name in _COUNTS})
    if row.get("type") == "qemu" and not body["disk"]:
        body["disk"] = None  # Proxmox VE does not know the usage of VM disks and returns 0
    return body


def hour(entries: Sequence[Entry]) -> Body | None:
    """Return a summary of an hour of rrddata, None if it has no data."""
    known = [entry for entry in entries if entry.get("cpu") is not None]
    if not known:
        return None
    body: Body = {"until": max(to_int(item.get("time")) for item in known), "points": len(known)}
    for name in ("cpu", "mem"):
        values = _numbers(known, name)
        body[f"{name}_mean"], body[f"{name}_max"] = _mean(values), max(values, default=None)
    return body | {name: _mean(_numbers(known, name)) for name in ("netin", "netout", "diskread", "diskwrite")}


def guest_status(row: Entry, online: bool) -> str:
    """Return a guest's status, ``unknown`` if its node is offline."""
    return str(row.get("status") or UNKNOWN) if online else UNKNOWN


def node(row: Entry, online: bool | None) -> Body:
    """Return the usage of another node; ``online`` is None if its state is unknown."""
    body: Body = {"node": str(row["node"]), "status": UNKNOWN if online is None else "online" if online else "offline"}
    if not online:
        return body
    return {
        **body,
        "uptime": to_int(row.get("uptime")),
        "cpu": number(row.get("cpu")),
        "cpus": number(row.get("maxcpu")),
        **{name: _count(row.get(name)) for name in ("mem", "maxmem", "disk", "maxdisk")},
    }


def storage(row: Entry, online: bool) -> Body:
    """Return the usage of a storage on a node."""
    active = online and row.get("status") == "available"
    return {
        "storage": str(row["storage"]),
        "node": str(row["node"]),
        "type": str(row.get("plugintype") or ""),
        "status": str(row.get("status") or UNKNOWN) if online else UNKNOWN,
        "shared": bool(to_int(row.get("shared"))),
        "content": ",".join(sorted(str(row.get("content") or "").split(","))),
        "used": _count(row.get("disk")) if active else None,
        "total": _count(row.get("maxdisk")) if active else None,
    }


def of_type(rows: Sequence[Entry], *kinds: str) -> list[Entry]:
    """Return the rows of the given types, sorted, since the API's order is random."""
    return sorted((row for row in rows if row.get("type") in kinds), key=lambda row: str(row.get("id")))


def _count(value: Any) -> int | None:
    parsed = number(value)
    return None if parsed is None else int(parsed)


def _numbers(entries: Sequence[Entry], name: str) -> list[float]:
    return [float(parsed) for entry in entries if (parsed := number(entry.get(name))) is not None]


def _mean(values: Sequence[float]) -> float | None:
    return fsum(values) / len(values) if values else None
