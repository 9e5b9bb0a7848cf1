"""Readings of hosts in the dialect of older agents."""

import json
from datetime import datetime
from typing import Any

from nanny_ops.control.services.principal import HostAgent
from nanny_ops.protocol.clock import stamp
from nanny_ops.protocol.legacy import GIGABYTE, NANNYAGENT, LegacyFilesystem, LegacyMetrics
from nanny_ops.protocol.metrics import SystemMetrics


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
