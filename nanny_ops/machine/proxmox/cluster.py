"""Convert API responses about a cluster to report fields: backup jobs, HA, Ceph, tasks and votes."""

from collections.abc import Mapping, Sequence
from typing import Any

from nanny_ops.machine.proxmox.guest import to_int

Entry = Mapping[str, Any]
Body = dict[str, Any]

#: Status of a successful task, and prefix of the status of one with warnings.
TASK_OK, TASK_WARNINGS = "OK", "WARNINGS"


def jobs(entries: Sequence[Entry]) -> list[Body]:
    """Return the backup jobs."""
    rows = [
        {
            "id": str(entry["id"]),
            "enabled": bool(to_int(entry.get("enabled", 1))),
            "schedule": str(entry.get("schedule") or _old_schedule(entry)),
            "storage": str(entry.get("storage") or ""),
            "node": str(entry.get("node") or ""),
            "mode": str(entry.get("mode") or ""),
            "pool": str(entry.get("pool") or ""),
            "everything": bool(to_int(entry.get("all"))),
            "guests": _vmids(entry.get("vmid")),
            "exclude": _vmids(entry.get("exclude")),
            "next_run": to_int(entry.get("next-run")),
        }
        for entry in entries
    ]
    return sorted(rows, key=lambda item: str(item["id"]))[:1024]


def _ha_groups(entry: Entry, rules: Sequence[Entry]) -> list[str]:
    enabled = (rule for rule in rules if not rule.get("disable"))
    names = [rule.get("rule") for rule in enabled if entry.get("sid") in str(rule.get("resources")).split(",")]
    return sorted(str(name)[:255] for name in (entry.get("group"), *names) if name)[:64]


def ha(entries: Sequence[Entry], rules: Sequence[Entry] = ()) -> list[Body]:
    """Return the entries of the HA status; without managed resources only quorum is listed."""
    rows = [
        {
            "id": str(entry["id"]),
            "kind": str(entry.get("type") or ""),
            "node": str(entry.get("node") or ""),
            "state": str(entry.get("state") or entry.get("armed-state") or ""),
            "status": str(entry.get("status") or "")[:4096],
            **({"groups": groups} if (groups := _ha_groups(entry, rules)) else {}),
        }
        for entry in entries
    ]
    return sorted(rows, key=lambda item: (item["kind"], item["id"]))[:10_000]


def ceph(entry: Entry) -> Body:
    """Return a summary of ``ceph status``."""
    health, osds, places = entry.get("health") or {}, entry.get("osdmap") or {}, entry.get("pgmap") or {}
    osds = osds.get("osdmap") or osds
    checks = health.get("checks") or {}
    return {
        "health": str(health.get("status") or ""),
        "checks": sorted(f"{name}: {_summary(check)}"[:4096] for name, check in checks.items())[:64],
        "osds": to_int(osds.get("num_osds")),
        "osds_up": to_int(osds.get("num_up_osds")),
        "osds_in": to_int(osds.get("num_in_osds")),
        "degraded_objects": to_int(places.get("degraded_objects")),
        "misplaced_objects": to_int(places.get("misplaced_objects")),
        "used": places.get("bytes_used"),
        "total": places.get("bytes_total"),
    }


def votes(entries: Sequence[Entry]) -> dict[str, int]:
    """Return the votes of each node."""
    return {str(entry.get("name") or entry["node"]): to_int(entry.get("quorum_votes", 1)) for entry in entries}


def failed(entry: Entry) -> bool:
    """Return whether a task has failed; a running one has no end and no status yet."""
    status = str(entry.get("status") or "")
    return bool(entry.get("endtime")) and status != TASK_OK and not status.startswith(TASK_WARNINGS)


def task(entry: Entry) -> Body:
    """Return one failed task."""
    return {
        "upid": str(entry["upid"]),
        "node": str(entry["node"]),
        "kind": str(entry.get("type") or ""),
        "id": str(entry.get("id") or "")[:255],
        "user": str(entry.get("user") or ""),
        "start": to_int(entry.get("starttime")),
        "end": to_int(entry.get("endtime")),
        "status": str(entry.get("status") or "")[:4096],
    }


def _old_schedule(entry: Entry) -> str:
    """Return the schedule of a job in the old format: days and a time."""
    return " ".join(str(entry[key]) for key in ("dow", "starttime") if entry.get(key))


def _vmids(value: Any) -> list[int]:
    return [int(part) for part in str(value or "").replace(";", ",").split(",") if part.strip().isdigit()]


def _summary(check: Any) -> str:
    return str(((check or {}).get("summary") or {}).get("message") or "")
