"""Convert API responses about guests to report fields: snapshots, replication, backups, agent, addresses."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from nanny_ops.machine.proxmox import guest_address
from nanny_ops.protocol.snapshot import maker_of

Entry = Mapping[str, Any]
Body = dict[str, Any]

#: Maximum number of items per guest, as in the records of the protocol.
SNAPSHOTS, ADDRESSES, FILESYSTEMS = 1024, 256, 256


def snapshots(entries: Sequence[Entry]) -> list[Body]:
    """Return a guest's snapshots, oldest first, without the API's entry ``current``."""
    rows = [
        {
            "name": str(entry.get("name") or ""),
            "at": to_int(entry.get("snaptime")),
            "parent": str(entry.get("parent") or ""),
            "description": str(entry.get("description") or "")[:4096],
            "vmstate": bool(entry.get("vmstate")),
            **({"incomplete": True} if entry.get("snapstate") else {}),
        }
        for entry in entries
        if entry.get("name") != "current"
    ]
    return sorted(rows, key=lambda snapshot: (snapshot["at"], snapshot["name"]))[:SNAPSHOTS]


def replications(entries: Sequence[Entry]) -> dict[int, list[Body]]:
    """Return the replication jobs of a node's guests by guest ID."""
    by_vmid: dict[int, list[Body]] = {}
    for entry in sorted(entries, key=lambda entry: str(entry.get("id"))):
        job = {
            "id": str(entry.get("id") or ""),
            "target": str(entry.get("target") or ""),
            "schedule": str(entry.get("schedule") or ""),
            "disabled": bool(to_int(entry.get("disable"))),
            "last_sync": to_int(entry.get("last_sync")),
            "next_sync": to_int(entry.get("next_sync")),
            "fail_count": to_int(entry.get("fail_count")),
            "error": str(entry.get("error") or "").strip()[:4096],
        }
        by_vmid.setdefault(to_int(entry.get("guest")), []).append(job)
    return by_vmid


def is_unfinished(backup: Entry) -> bool:
    """Return whether a backup on a Backup Server has no manifest; Proxmox VE then gives it the size 1."""
    return backup.get("format") in ("pbs-ct", "pbs-vm") and to_int(backup.get("size")) <= 1


def newest_backups(contents: Iterable[Entry]) -> dict[str, Body]:
    """Return the admin's newest backup of each guest by ``KIND/VMID``, or by ``VMID`` where the kind is not listed.

    Ours and unfinished ones are left out, since they would hide a backup job that has stopped working.
    """
    newest: dict[str, Body] = {}
    for entry in contents:
        vmid, at = to_int(entry.get("vmid")), to_int(entry.get("ctime"))
        if not vmid or entry.get("content", "backup") != "backup" or maker_of(str(entry.get("notes") or "")):
            continue
        if is_unfinished(entry):
            continue
        key = f"{entry['subtype']}/{vmid}" if entry.get("subtype") in ("lxc", "qemu") else str(vmid)
        if key not in newest or newest[key]["last_at"] < at:
            size = to_int(entry.get("size"))
            newest[key] = {"last_at": at, "last_volume": str(entry.get("volid") or ""), "last_size": size}
    return newest


def agent_off(reason: str) -> Body:
    """Return the report fields of a guest agent that does not respond."""
    return {"running": False, "reason": reason[:4096]}


def agent(osinfo: Entry, hostname: Entry, filesystems: Sequence[Entry]) -> Body:
    """Return the report fields of a guest agent that responds."""
    return {
        "running": True,
        "hostname": str(hostname.get("host-name") or "")[:255],
        "os": str(osinfo.get("pretty-name") or osinfo.get("name") or "")[:255],
        "os_id": str(osinfo.get("id") or "")[:255],
        "os_version": str(osinfo.get("version-id") or "")[:255],
        "kernel": str(osinfo.get("kernel-release") or "")[:255],
        "filesystems": [
            {
                "mountpoint": str(item.get("mountpoint") or ""),
                "type": str(item.get("type") or ""),
                "total": to_int(item.get("total-bytes")),
                "used": to_int(item.get("used-bytes")),
            }
            for item in filesystems[:FILESYSTEMS]
        ],
    }


def addresses(interfaces: Sequence[Entry] | None, conf: Entry | None = None) -> list[str]:
    """Return the addresses at which other machines reach a guest, the best one first.

    ``conf`` is the guest's configuration; without it interfaces are only matched by name.
    """
    return guest_address.reachable_addresses(interfaces or [], conf or {})[:ADDRESSES]


def tags(text: str) -> str:
    """Return tags sorted and joined as in the API; in files they are unsorted."""
    return ";".join(sorted({tag for tag in text.replace(",", ";").replace(" ", ";").split(";") if tag}))


def to_int(value: Any) -> int:
    """Convert a number, also from text or a fraction, to an integer; 0 if it is missing or invalid."""
    try:
        return max(0, int(float(value))) if value is not None else 0
    except (TypeError, ValueError, OverflowError):
        return 0
