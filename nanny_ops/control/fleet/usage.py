"""Usage of guests, nodes and storages: stored with each report, raw for two days."""

import functools
import zlib
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import series
from nanny_ops.control.fleet.store import usage_store
from nanny_ops.protocol.pve.inventory import GuestUsage, InventoryReport, NodeUsage

#: Columns of guests and nodes, and partly of storages.
SHARED = ("uptime", "cpu", "cpus", "mem", "maxmem", "disk", "maxdisk")
COUNTERS = ("netin", "netout", "diskread", "diskwrite")
OF_NODES = ("swap", "maxswap", "iowait", "load")
#: Averages by Proxmox VE of a guest's last hour, only in its newest reading.
OF_HOURS = ("points", "cpu_mean", "cpu_max", "mem_mean", "mem_max", "netin", "netout", "diskread", "diskwrite")
COLUMNS = (*SHARED, *COUNTERS, *OF_NODES)
#: The row and the column, only in an agent's newest reading, with the age that this reading had when it arrived.
READING, AGE_MS = "reading", "age_ms"

Rows = Iterator[tuple[str, dict[str, float | None]]]


def packed(report: InventoryReport, is_authoritative: Callable[[str], bool]) -> bytes | None:
    """Return the packed usage in a report, for nodes where its agent is authoritative; None if it has none."""
    rows = [*_guests(report, is_authoritative), *_nodes(report, is_authoritative), *_storages(report, is_authoritative)]
    return series.pack(series.of_rows(rows, COLUMNS)) if rows else None


def hours(report: InventoryReport, is_authoritative: Callable[[str], bool]) -> bytes | None:
    """Return the packed averages of guests' last hours, in columns that begin with ``hour_``."""
    rows = {
        guest_key(usage.kind, usage.vmid): {f"hour_{name}": getattr(usage.hour, name) for name in OF_HOURS}
        for usage in report.usage
        if usage.hour is not None and is_authoritative(usage.node)
    }
    names = tuple(f"hour_{name}" for name in OF_HOURS)
    return series.pack(series.of_rows(rows.items(), names)) if rows else None


def age(report: InventoryReport) -> bytes | None:
    """Return the packed age of a report; None if it does not tell it."""
    if report.age_ms is None:
        return None
    return series.pack(series.of_rows([(READING, {AGE_MS: report.age_ms})], [AGE_MS]))


def age_on_arrival(newest: bytes | None) -> timedelta:
    """Return how long before its arrival an agent's newest reading began; 0 if that is unknown."""
    reading = series.unpack(newest) if newest is not None else None
    if reading is None or READING not in reading.keys:
        return timedelta()
    return timedelta(milliseconds=reading.at(reading.keys.index(READING))[AGE_MS] or 0)


def keep(tx: Tx, team_id: str, scope: str, agent_id: str, at: datetime, body: bytes) -> None:
    """Store one reading; a repeated one is stored once. Its hour will be rolled up again."""
    part = zlib.crc32(body)
    usage_store.add(tx, usage_store.Raw(scope=scope, at=at, agent_id=agent_id, part=part, team_id=team_id, body=body))


def latest(*parts: bytes | None) -> bytes | None:
    """Merge the parts of one reading; values of later parts are added to those of earlier ones."""
    readings = [series.unpack(part) for part in parts if part is not None]
    if len(readings) < 2:
        return next((part for part in parts if part is not None), None)
    return series.pack(functools.reduce(series.merged, readings))


def guest_key(kind: str, vmid: int) -> str:
    """Return the key of a guest in readings, as Proxmox VE names it."""
    return f"{kind}/{vmid}"


def node_key(name: str) -> str:
    """Return the key of a node in readings."""
    return f"node/{name}"


def storage_key(node: str, name: str) -> str:
    """Return the key of a storage on a node in readings."""
    return f"storage/{node}/{name}"


def _guests(report: InventoryReport, is_authoritative: Callable[[str], bool]) -> Rows:
    for usage in report.usage:
        if usage.status != "unknown" and is_authoritative(usage.node):
            yield guest_key(usage.kind, usage.vmid), _values(usage, (*SHARED, *COUNTERS))


def _nodes(report: InventoryReport, is_authoritative: Callable[[str], bool]) -> Rows:
    for usage in report.node_usage:
        if usage.status == "online" and is_authoritative(usage.node):
            load = usage.load[0] if usage.load else None
            yield node_key(usage.node), {**_values(usage, (*SHARED, "swap", "maxswap", "iowait")), "load": load}


def _storages(report: InventoryReport, is_authoritative: Callable[[str], bool]) -> Rows:
    for storage in report.storages:
        if storage.total and is_authoritative(storage.node):
            yield storage_key(storage.node, storage.storage), {"disk": storage.used, "maxdisk": storage.total}


def _values(usage: GuestUsage | NodeUsage, names: tuple[str, ...]) -> dict[str, Any]:
    return {name: getattr(usage, name) for name in names}
