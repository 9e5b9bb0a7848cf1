"""The detail view of one object: all its data, and the quality of that data."""

from collections.abc import Mapping
from typing import Any

from nanny_ops.cli.operator.fleet.updates import waiting
from nanny_ops.cli.terminal.table import Column, age, is_wide, is_window, show, show_one
from nanny_ops.cli.terminal.value_format import label
from nanny_ops.protocol.text.units import percent, release, share, size

#: Fields that have their own section, or that another field shows in readable form.
SEPARATE_FIELDS = (
    "condition",
    "story",
    "patch_times",
    "known",
    "reported",
    "usage",
    "trouble",
    "freshness_seconds",
    "online",
    "cluster",
    "agent_id",
)
#: Display names of fields.
FIELD_LABELS = {"cluster_name": "cluster", "agent_hostname": "reported by", "state_since": "since", "upkeep": "updates"}
#: Timestamps that are shown as ages.
AGES = frozenset(
    {"updated_at", "created_at", "state_since", "unknown_since", "moved_at", "gone_at", "full_since", "started_at"}
)
KNOWN: dict[str, Column] = {"part": "section", "state": "state", "read": ("at", age), "from": "source", "why": "why"}


def show_detail(row: Mapping[str, Any], *, as_json: bool, patching: Mapping[str, Any] | None = None) -> None:
    """Print an object with its usage, its reported details and the quality of each part."""
    if as_json:
        show_one(row, as_json=True)
        return
    own = {key: value for key, value in row.items() if key not in SEPARATE_FIELDS}
    fields = {
        FIELD_LABELS.get(key, key): _written(key, value) for key, value in own.items() if not _is_redundant(row, key)
    }
    show_one(fields, as_json=False)
    _section("Patching", patching or {})
    _section("Usage", _usage(row.get("usage") or {}))
    _reported({key: value for key, value in (row.get("reported") or {}).items() if key not in row})
    _known([{**line, "why": _missing_reason(line)} for line in row.get("known") or []])


def _reported(record: Mapping[str, Any]) -> None:
    """Print what an agent reported; nested objects by name, or with ``--wide`` as a table each."""
    resources = {key: value for key, value in record.items() if _is_table(value)}
    if not is_wide():
        names = {key: [next(iter(item.values())) for item in value] for key, value in resources.items()}
        _section("Reported by its agent", {**record, **(names if is_window() else {})})
        return
    _section("Reported by its agent", {key: value for key, value in record.items() if key not in resources})
    for key, rows in resources.items():
        print()
        show(rows, {label(name): name for row in rows for name in row}, as_json=False, title=label(key).capitalize())


def _known(lines: list[dict[str, Any]]) -> None:
    """Print the quality of each section; on a terminal only of those with a problem."""
    short = is_window() and not is_wide()
    visible = [line for line in lines if line["state"] != "ok"] if short else lines
    if visible:
        print()
        show(visible, KNOWN, as_json=False, title="Missing or outdated data" if short else "Data quality")


def _is_table(value: Any) -> bool:
    return isinstance(value, list) and bool(value) and all(isinstance(item, Mapping) and item for item in value)


def _written(key: str, value: Any) -> Any:
    if key in AGES:
        return age(value)
    if key == "upkeep":
        return waiting(value)
    if key == "pve_version":
        return release(value)
    return percent(value) if key == "used_fraction" else value


def _is_redundant(row: Mapping[str, Any], key: str) -> bool:
    """Return whether another field shows the same information."""
    return key == "last_status" and row[key] == row.get("status")


def _section(title: str, fields: Mapping[str, Any]) -> None:
    if any(value not in (None, "", [], {}) for value in fields.values()):
        print(f"\n{title}")
        show_one(fields, as_json=False)


def _usage(usage: Mapping[str, float]) -> dict[str, str]:
    return {
        "cpu": percent(usage.get("cpu")),
        "cpus": f"{usage['cpus']:g}" if "cpus" in usage else "",
        "memory": share(usage.get("mem"), usage.get("maxmem")),
        "disk": share(usage.get("disk"), usage.get("maxdisk")),
        "received": size(usage.get("netin")),
        "sent": size(usage.get("netout")),
        "read": size(usage.get("diskread")),
        "written": size(usage.get("diskwrite")),
        "load": f"{usage['load']:.2f}" if "load" in usage else "",
    }


def _missing_reason(line: Mapping[str, Any]) -> str:
    """Return what is missing: a privilege, or the reason that the agent was given."""
    needs = f"needs {line['privilege']}" if line.get("privilege") else ""
    return ": ".join(text for text in (needs, line.get("reason") or "") if text)
