"""``nanny-ops status``: what needs attention, the fleet in numbers, and the next patch run."""

from collections.abc import Mapping
from dataclasses import asdict
from datetime import datetime
from typing import Annotated

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Note, age, is_piped, show, show_one
from nanny_ops.protocol.overview import FleetOverview, NextRun
from nanny_ops.protocol.text.plural import first_of

app = Noun()
COLUMNS: dict[str, Column] = {"level": "level", "what": "title", "detail": Note("detail"), "page": Extra("url")}
LEVELS = {"bad": "problem", "warn": "warning"}
UPDATES = {
    # The list of problems leaves out held and excluded fixes, so its number may be smaller.
    "security": "with security updates (counting any that you hold or leave out)",
    "pending": "with other updates",
    "up_to_date": "up to date",
}
#: Guests and updates that a line names.
NAMED = 4
Seen = Annotated[
    list[str] | None,
    typer.Option(metavar="GUEST", help="Hide the item of a guest or host until its next failure; holds stay."),
]


@app.command()
def status(seen: Seen = None, as_json: AsJson = False) -> None:
    """Show what needs attention, and when the next scheduled run is."""
    with connect() as client:
        for name in seen or ():
            typer.echo(f"Marked as seen: {client.mark_seen(name).title}", err=True)
        found = client.overview()
    if as_json:
        show_one(asdict(found), as_json=True)
        return
    if not (found.agents or found.guests):
        typer.echo("No node has joined yet; 'nanny-ops join' prints the command to run on one.")
        return
    if found.attention:
        rows = [asdict(item) | {"level": LEVELS.get(item.tone, item.tone)} for item in found.attention]
        show(rows, COLUMNS, as_json=False, title="Needs attention")
        if not is_piped() and any(item.target_id for item in found.attention):
            typer.echo("'nanny-ops status --seen GUEST' hides the item of a guest.")
    elif found.to_repair:
        typer.echo("Nothing new needs attention.")
    else:
        typer.echo("Nothing needs attention.")
    typer.echo()
    show_one(_summary(found), as_json=False)


def _summary(found: FleetOverview) -> dict[str, str]:
    held = {name: [one for one in on if one not in found.pinned.get(name, ())] for name, on in found.held.items()}
    return {
        "agents": f"{found.healthy_agents} of {found.agents} healthy",
        "guests": _parts(found.guests, {"running": "running"}),
        "updates": _parts(found.updates, UPDATES),
        "left alone": found.left_alone,
        "orders in 24 h": _orders(found),
        "next run": _next_runs(found),
        "paused": ", ".join(found.paused),
        "unprotected": _unprotected(found.unprotected_schedules),
        "to repair": first_of(found.to_repair, NAMED),
        "handled": "; ".join(item.title for item in found.handled),
        "new errors": "\n".join(found.weak_symptoms),
        "held back": _with_targets(held),
        "pinned": _with_targets(found.pinned),
        "leftover pins": found.unheld_pins,
        "last 12 weeks": found.history,
    }


def _with_targets(updates: dict[str, list[str]]) -> str:
    return first_of([f"{name} ({first_of(on, NAMED)})" for name, on in updates.items() if on], NAMED)


def _orders(found: FleetOverview) -> str:
    failed = found.orders.get("failed", 0) - found.rolled_back
    return _parts(found.orders | {"failed": failed, "rolled_back": found.rolled_back}, {})


def _unprotected(schedules: list[str]) -> str:
    if not schedules:
        return ""
    return f"{first_of(schedules, NAMED)}; 'nanny-ops schedule change NAME --careful' adds snapshots"


def _next_runs(found: FleetOverview) -> str:
    if found.next_runs:
        return "; ".join(map(_run, found.next_runs[:3]))
    if found.paused:
        return "none; 'nanny-ops schedule resume' ends a pause"
    return "none; 'nanny-ops schedule add' chooses one"


def _parts(counts: Mapping[str, int], first: Mapping[str, str]) -> str:
    names = dict.fromkeys([*first, *sorted(counts)])
    parts = [f"{counts[name]} {first.get(name, name.replace('_', ' '))}" for name in names if counts.get(name)]
    return ", ".join(parts) or "none"


def _run(run: NextRun) -> str:
    return f"{datetime.fromisoformat(run.local_start):%a %Y-%m-%d %H:%M %Z} ({run.schedule}, {age(run.start)})"
