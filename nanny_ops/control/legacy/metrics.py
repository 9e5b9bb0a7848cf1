"""Readings of hosts in the dialect of NannyAgent."""

import json
from dataclasses import dataclass, field
from datetime import datetime
from typing import Annotated, Any, Literal

from annotated_types import Ge, Le, MaxLen

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.protocol.agents.dialect import NANNYAGENT
from nanny_ops.protocol.agents.metrics import Amount, Percent, SystemMetrics, Text
from nanny_ops.protocol.text.clock import stamp

#: Bytes in one of their gigabytes; they round to the hundredth.
GIGABYTE = 2**30

Gigabytes = Annotated[float, Ge(0), Le(2**33 - 1)]
Address = Annotated[str, MaxLen(64)]


@dataclass(frozen=True, kw_only=True)
class LegacyFilesystem:
    """A mounted file system; ``device`` is empty in practice."""

    mount_path: Annotated[str, MaxLen(4096)]
    total_gb: Gigabytes
    used_gb: Gigabytes
    free_gb: Gigabytes
    usage_percent: Percent
    device: Text = ""


@dataclass(frozen=True, kw_only=True)
class LegacyLoad:
    """The load of the last minutes."""

    one_min: Amount = 0.0
    five_min: Amount = 0.0
    fifteen_min: Amount = 0.0


@dataclass(frozen=True, kw_only=True)
class LegacyNetwork:
    """Traffic since boot; both are 0 unless both are known."""

    in_gb: Amount = 0.0
    out_gb: Amount = 0.0


@dataclass(frozen=True, kw_only=True)
class LegacySystem:
    """Measured values; percentages from 0 to 100."""

    cpu_percent: Percent
    cpu_cores: Annotated[int, Ge(0), Le(65536)]
    memory_used_gb: Gigabytes
    memory_total_gb: Gigabytes
    memory_percent: Percent = 0.0
    disk_used_gb: Gigabytes
    disk_total_gb: Gigabytes
    disk_usage_percent: Percent
    filesystems: Annotated[list[LegacyFilesystem], MaxLen(1024)] = field(default_factory=list)
    load_average: LegacyLoad = field(default_factory=LegacyLoad)
    network_stats: LegacyNetwork = field(default_factory=LegacyNetwork)
    kernel_version: Text = ""


@dataclass(frozen=True, kw_only=True)
class LegacyMetrics:
    """Metrics of a host, without a time and a host name."""

    action: Literal["ingest-metrics"] = "ingest-metrics"
    system_metrics: LegacySystem
    os_info: Text = ""
    os_version: Text = ""
    os_type: Text = ""
    platform_family: Text = ""
    version: Text = ""
    primary_ip: Address = ""
    kernel_version: Text = ""
    arch: Text = ""
    all_ips: Annotated[list[Address], MaxLen(256)] = field(default_factory=list)


def to_reading(agent: HostAgent, metrics: LegacyMetrics, now: datetime) -> tuple[SystemMetrics, bytes]:
    """Return a reading as the services expect it, and as it is stored: without fields that the agent did not send."""
    system = metrics.system_metrics
    used, total = _bytes(system.memory_used_gb), _bytes(system.memory_total_gb)
    disk_used, disk_total = _bytes(system.disk_used_gb), _bytes(system.disk_total_gb)
    flat: dict[str, Any] = {
        "agent_id": agent.id,
        "timestamp": stamp(now),
        "hostname": agent.hostname,
        **_described(metrics),
        "cpu_usage": system.cpu_percent,
        "cpu_cores": system.cpu_cores,
        "memory_usage": round(used / 2**20, 1),
        "memory_total": total,
        "memory_used": used,
        "disk_usage": system.disk_usage_percent,
        "disk_total": disk_total,
        "disk_used": disk_used,
        "network_in_gb": system.network_stats.in_gb,
        "network_out_gb": system.network_stats.out_gb,
        "load_avg_1": system.load_average.one_min,
        "load_avg_5": system.load_average.five_min,
        "load_avg_15": system.load_average.fifteen_min,
    }
    # SystemMetrics needs these three; the services do not read them, and they are not stored.
    unsent: dict[str, Any] = {"memory_free": 0, "memory_available": 0, "disk_free": 0}
    mounted = [_filesystem(item) for item in system.filesystems]
    kept = {**flat, "filesystem_info": mounted, "dialect": NANNYAGENT}
    return SystemMetrics(**flat, **unsent), json.dumps(kept, separators=(",", ":")).encode()


def _bytes(gigabytes: float) -> int:
    return round(gigabytes * GIGABYTE)


def _described(metrics: LegacyMetrics) -> dict[str, Any]:
    described = {
        "platform": metrics.os_info,
        "platform_family": metrics.platform_family,
        "platform_version": metrics.os_version,
        "kernel_version": metrics.kernel_version or metrics.system_metrics.kernel_version,
        "kernel_arch": metrics.arch,
        "os": metrics.os_type or "linux",
        "ip_address": metrics.primary_ip,
        "all_ips": list(metrics.all_ips),
        "version": metrics.version,
    }
    return {name: value for name, value in described.items() if value}


def _filesystem(metrics: LegacyFilesystem) -> dict[str, Any]:
    return {
        "device": metrics.device,
        "mountpoint": metrics.mount_path,
        "total": _bytes(metrics.total_gb),
        "used": _bytes(metrics.used_gb),
        "free": _bytes(metrics.free_gb),
        "usage": metrics.usage_percent,
        "usage_percent": metrics.usage_percent,
    }
