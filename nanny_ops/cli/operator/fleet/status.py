"""``nanny-ops status``: what needs attention, the fleet in numbers, and the next patch run."""

from collections.abc import Mapping
from dataclasses import asdict
from datetime import datetime

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Note, age, show, show_one
from nanny_ops.protocol.overview import FleetOverview, NextRun

app = Noun()
COLUMNS: dict[str, Column] = {"level": "level", "what": "title", "detail": Note("detail"), "page": Extra("url")}
LEVELS = {"bad": "problem", "warn": "warning"}
UPDATES = {
    # The list of problems leaves out held and excluded fixes, so its number may be smaller.
    "security": "with security updates (counting any that you hold or leave out)",
    "pending": "with other updates",
    "up_to_date": "up to date",
}


@app.command()
def status(as_json: AsJson = False) -> None:
    """Show what needs attention, and when the next scheduled run is."""
    with connect() as client:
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
    else:
        typer.echo("Nothing needs attention.")
    typer.echo()
    show_one(_summary(found), as_json=False)


def _summary(found: FleetOverview) -> dict[str, str]:
    return {
        "agents": f"{found.healthy_agents} of {found.agents} healthy",
        "guests": _parts(found.guests, {"running": "running"}),
        "updates": _parts(found.updates, UPDATES),
        "left alone": found.left_alone,
        "orders in 24 h": _parts(found.orders, {}),
        "next run": _next_runs(found),
        "paused": ", ".join(found.paused),
    }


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
