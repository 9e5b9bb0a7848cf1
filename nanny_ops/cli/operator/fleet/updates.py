"""``nanny-ops updates``: updates and restarts that hosts and guests need; the API calls it upkeep."""

from collections.abc import Mapping
from typing import Annotated, Any, get_args

import msgspec
import typer

from nanny_ops.cli.operator.fleet import condition
from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun, with_default
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal import layout
from nanny_ops.cli.terminal.table import (
    AsJson,
    Column,
    Extra,
    Limit,
    Note,
    age,
    flag,
    for_people,
    is_piped,
    is_wide,
    is_window,
    print_lines,
    show,
    window,
)
from nanny_ops.cli.terminal.value_format import in_words
from nanny_ops.protocol import kept_by
from nanny_ops.protocol.logic import not_running
from nanny_ops.protocol.text.plural import at_least, counted
from nanny_ops.protocol.views.update_state import Support, UpdateState
from nanny_ops.protocol.views.updater import ApplicationStatus

app = Noun("Pending updates and restarts.", cls=with_default("list"), no_args_is_help=False)
COLUMNS: dict[str, Column] = {
    "guest or host": "who",
    "node": Extra("node"),
    "state": ("state", in_words),
    "pending": "pending",
    "security": "security",
    "application": "application",
    "skipped": Extra("left"),
    "needs restart": "restart",
    "system": Extra("system"),
    "supported until": Extra("until"),
    "checked": ("looked_at", age),
    "note": Note("why"),
}
CONDITION: dict[str, Column] = {"condition": Extra("condition_cell")}
PIPED = {heading: column for heading, column in COLUMNS.items() if heading != "application"}
PIPED |= {"state": "state", "application": "application", "left alone": "kept_by", **CONDITION}


@app.callback()
def updates() -> None:
    """Keep the noun's only verb a subcommand; Typer would omit it otherwise."""


@app.command("list")
def list_updates(
    state: Annotated[str, choice(get_args(UpdateState), "Only in this state")] = "",
    support: Annotated[str, choice(get_args(Support), "Only with this support status")] = "",
    security: Annotated[bool, typer.Option("--security", help="Only with pending security updates.")] = False,
    restart: Annotated[
        bool, typer.Option("--restart", help="Only those that need a reboot, or a restart of services or QEMU.")
    ] = False,
    as_json: AsJson = False,
    limit: Limit = 1000,
) -> None:
    """List pending updates of hosts and guests, most updates first; 'unknown' means never scanned."""
    filters = {"state": state, "support": support}
    filters |= {name: "true" for name, wanted in (("security", security), ("restart", restart)) if wanted}
    with connect() as client:
        found = client.upkeep(limit, **filters)
    if as_json or is_piped():
        show(found if as_json else [_row(row) for row in found], PIPED, as_json=as_json)
        return
    columns = COLUMNS | CONDITION
    if not any(row.get("applications") for row in found):
        del columns["application"]
    rows = [_row(row) for row in found if _has_known_updates(row)]
    for row in rows:
        if row.get("not_running") and row["package_state"] == "up_to_date":
            row["state"] = not_running.STATE
    if not is_wide():
        rows = [row | {"why": f"{condition.note(row)} {row['why']}".strip()} for row in rows]
    left_alone = kept_by.line((row["name"], row["kept_by"]) for row in found if row.get("kept_by"))
    if rows or not left_alone:
        show(rows, columns, as_json=False)
    print_lines(layout.fold(left_alone, window()) if is_window() else [left_alone])


def waiting(kept: Mapping[str, Any] | None) -> str:
    """Format a guest's pending updates: ``12 (3 security)``, ``none``, or ``?`` if unknown."""
    if kept and kept.get("kept_by") and not is_piped():
        return f"{kept['pending']}, {for_people('left alone')}" if kept.get("pending") else for_people("left alone")
    if not kept or kept["state"] == "unknown":
        return "?"
    security = f" ({_security(kept)} security)" if kept["security"] else ""
    others = [counted(kept["images_pending"], "image")] if kept.get("images_pending") else []
    if not is_piped():
        others += kept.get("applications_pending", [])
    if others:
        return ", ".join([f"{kept['pending']}{security}", *others] if kept["pending"] else others)
    return f"{kept['pending']}{security}" if kept["state"] == "pending" else "none"


def _has_known_updates(record: Mapping[str, Any]) -> bool:
    """Return whether a target is checked for updates, as one is that an admin has excluded."""
    return record.get("kept_by", "") in {"", "admin"}


def _security(record: Mapping[str, Any]) -> str:
    """Format the number of security fixes."""
    return "?" if record["security"] is None else at_least(record["security"], record.get("unrated", 0))


def _restart(record: Mapping[str, Any]) -> str:
    """Return ``yes`` for a reboot, else what on the target needs a restart."""
    from nanny_ops.protocol.patch_report import StaleService  # 'guest list' loads no records of patches

    names = [StaleService(name=name).describe() for name in record.get("services", ())]
    services = [", ".join(names) if len(names) < 3 else counted(len(names), "service")]
    parts = ["yes"] if record["restart_required"] else services if names else []
    if record.get("old_qemu"):
        parts.append("old QEMU")
    return ", ".join(parts) or flag(record["restart_required"])


def _row(record: dict[str, Any]) -> dict[str, Any]:
    label = record["name"] if record["vmid"] is None else f"{record['vmid']} {record['name']}"
    until = record["supported_until"]
    counts = {"pending": "?" if record["pending"] is None else record["pending"], "security": _security(record)}
    text = f"{until} (ended)" if record["support"] == "ended" else until or record["support"]
    applications = msgspec.convert(record.get("applications", []), list[ApplicationStatus])
    counts["application"] = ", ".join(item.describe() for item in applications)
    counts["condition_cell"] = condition.cell(record)
    return {**record, "restart": _restart(record), "who": label, "until": text, **counts}
