"""Convert API responses about a node to report fields: software, disks, certificates, services, updates."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from nanny_ops.machine.proxmox.guest import to_int
from nanny_ops.protocol.pve.thin_pool import ThinPool, pool_name

Entry = Mapping[str, Any]
Body = dict[str, Any]

#: Packages whose versions are reported; Proxmox VE lists about sixty.
PACKAGES = frozenset(
    {
        "proxmox-ve",
        "pve-manager",
        "pve-kernel-helper",
        "qemu-server",
        "pve-qemu-kvm",
        "pve-container",
        "lxc-pve",
        "ceph",
    }
    | {"corosync", "pve-cluster", "pve-ha-manager", "libpve-storage-perl", "proxmox-backup-client", "zfsutils-linux"}
)
#: Clock differences up to this many seconds are not reported; a response itself takes time.
CLOCK = 2.0


def status(entry: Entry) -> Body:
    """Return the software and hardware of a node, which are read every cycle."""
    kernel = entry.get("current-kernel")
    return {
        "kernel": str(kernel["release"] if isinstance(kernel, Mapping) else entry.get("kversion") or "")[:255],
        "cpu_model": str((entry.get("cpuinfo") or {}).get("model") or "")[:255],
        "boot_mode": str((entry.get("boot-info") or {}).get("mode") or ""),
    }


def usage(node: str, entry: Entry) -> Body:
    """Return a node's usage; the API returns load averages as texts."""
    memory, root, swap = (entry.get(part) or {} for part in ("memory", "rootfs", "swap"))
    return {
        "node": node,
        "status": "online",
        "uptime": to_int(entry.get("uptime")),
        "cpu": entry.get("cpu"),
        "cpus": (entry.get("cpuinfo") or {}).get("cpus"),
        "mem": memory.get("used"),
        "maxmem": memory.get("total"),
        "disk": root.get("used"),
        "maxdisk": root.get("total"),
        "swap": swap.get("used"),
        "maxswap": swap.get("total"),
        "iowait": entry.get("wait"),
        "load": [float(item) for item in entry.get("loadavg") or []][:3],
    }


def subscription(entry: Entry) -> Body:
    """Return the state of a node's subscription."""
    return {
        "subscription": str(entry.get("status") or "").lower(),
        "subscription_due": str(entry.get("nextduedate") or ""),
    }


def versions(entries: Sequence[Entry]) -> Body:
    """Return the versions of the installed packages in :data:`PACKAGES`."""
    installed = {
        str(entry["Package"]): str(entry.get("OldVersion") or "") for entry in entries if entry.get("OldVersion")
    }
    return {"versions": {name: installed[name] for name in sorted(installed) if name in PACKAGES}}


def updates(entries: Sequence[Entry]) -> Body:
    """Return how many packages have a newer version, as of the last refresh of the package lists."""
    return {"pending_updates": len(entries)}


def disks(entries: Sequence[Entry]) -> Body:
    """Return a node's disks with their SMART status."""
    rows = [
        {
            "path": str(entry.get("devpath") or ""),
            "model": _known(entry.get("model")),
            "serial": _known(entry.get("serial")),
            "type": _known(entry.get("type")),
            "size": to_int(entry.get("size")),
            "used_for": str(entry.get("used") or ""),
            "health": str(entry.get("health") or "").upper(),
            "wearout": _percent(entry.get("wearout")),
        }
        for entry in entries
        if entry.get("devpath")
    ]
    return {"disks": sorted(rows, key=lambda item: str(item["path"]))[:1024]}


def zfs(entries: Sequence[Entry]) -> Body:
    """Return a node's ZFS pools."""
    rows = [
        {
            "name": str(entry["name"]),
            "health": str(entry.get("health") or ""),
            "size": to_int(entry.get("size")),
            "allocated": to_int(entry.get("alloc")),
            "fragmentation": _percent(entry.get("frag")),
        }
        for entry in entries
    ]
    return {"zfs": sorted(rows, key=lambda item: str(item["name"]))[:256]}


def certificates(entries: Sequence[Entry]) -> Body:
    """Return a node's certificates and when they expire."""
    rows = [
        {
            "file": str(entry["filename"]),
            "subject": str(entry.get("subject") or "")[:4096],
            "fingerprint": str(entry.get("fingerprint") or ""),
            "expires": to_int(entry.get("notafter")),
        }
        for entry in entries
        if entry.get("filename")
    ]
    return {"certificates": sorted(rows, key=lambda item: str(item["file"]))[:64]}


def services(entries: Sequence[Entry]) -> Body:
    """Return the services that Proxmox VE monitors, without those that are not installed."""
    rows = [
        {
            "name": str(entry["service"]),
            "state": str(entry.get("state") or ""),
            "enabled": str(entry.get("unit-state") or ""),
        }
        for entry in entries
        if entry.get("unit-state") != "not-found"
    ]
    return {"services": sorted(rows, key=lambda item: item["name"])[:256]}


def clock(entry: Entry, local_time: float) -> Body:
    """Return a node's time zone and by how many seconds its clock is ahead of ours; 0 up to :data:`CLOCK`."""
    offset = to_int(entry.get("time")) - local_time
    return {"timezone": str(entry.get("timezone") or ""), "clock_offset": round(offset) if abs(offset) > CLOCK else 0.0}


def _known(value: Any) -> str:
    text = str(value or "").strip()
    return "" if text == "unknown" else text[:255]


def _percent(value: Any) -> float | None:
    try:
        return max(0.0, float(value))
    except (TypeError, ValueError):
        return None


def thin_pools(storages: Iterable[Entry], entries: Sequence[Entry]) -> list[ThinPool]:
    """Return the pool of each row of ``/storage`` that is among the ``entries`` of a node's ``disks/lvmthin``."""
    listed = {f"{entry.get('vg')}/{entry.get('lv')}": entry for entry in entries}
    pools = []
    for storage in storages:
        entry = listed.get(pool_name(storage))
        if entry and to_int(entry.get("lv_size")) and to_int(entry.get("metadata_size")):
            pools.append(
                ThinPool(
                    storage=str(storage["storage"]),
                    name=pool_name(storage),
                    size=to_int(entry["lv_size"]),
                    used=to_int(entry.get("used")),
                    metadata_size=to_int(entry["metadata_size"]),
                    metadata_used=to_int(entry.get("metadata_used")),
                )
            )
    return pools
