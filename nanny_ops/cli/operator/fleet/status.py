"""``nanny-ops status``: running tasks, what needs attention, the fleet in numbers, and the next patch run."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from typing import Annotated

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal.table import (
    NOTE_INDENT,
    AsJson,
    Column,
    Extra,
    Note,
    age,
    bold,
    is_piped,
    is_wide,
    is_window,
    print_lines,
    printable,
    shortened,
    show,
    show_one,
    window,
)
from nanny_ops.protocol import record_text
from nanny_ops.protocol.overview import Attention, FleetOverview, NextRun
from nanny_ops.protocol.text import local_times
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.text.plural import counted, first_of

app = Noun()
COLUMNS: dict[str, Column] = {"level": "level", "what": "title", "detail": Note("detail"), "page": Extra("url")}
LEVELS = {"bad": "problem", "warn": "warning"}
UPDATES = {
    # The list of problems leaves out held and excluded fixes, so its number may be smaller.
    "security": "with security updates (including held and excluded updates)",
    "pending": "with other updates",
    "up_to_date": "up to date",
}
#: Guests and updates that a line names.
NAMED = 4
Seen = Annotated[
    list[str] | None,
    typer.Option(metavar="GUEST", help="Hide a guest's or host's entry until its next failure; holds are kept."),
]


@app.command()
def status(seen: Seen = None, as_json: AsJson = False) -> None:
    """Show running tasks, what needs attention, and the next scheduled run."""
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
    is_for_people = is_window() and not is_wide()
    if is_for_people and found.running:
        _show_running(found)
    if found.attention:
        _show_attention(found.attention, is_for_people=is_for_people)
    if found.data_loss:
        _show_items("Rollbacks that discarded data", found.data_loss)
    elif not found.attention:
        typer.echo(f"Nothing {'new ' if found.to_repair else ''}needs attention.\n")
    if not is_piped() and any(item.target_id for item in (*found.attention, *found.data_loss)):
        typer.echo("'nanny-ops status --seen GUEST' hides a guest's entry.\n")
    summary = _summary(found)
    if is_for_people:
        summary["handled"] = "; ".join(item.title for item in found.handled if item not in found.data_loss)
        summary["running"] = ""
        summary["updates"] = _parts(found.updates, UPDATES | {"left_alone": "excluded or unsupported"})
    show_one(summary, as_json=False)


def _show_running(found: FleetOverview) -> None:
    typer.echo(bold("Running tasks"))
    for task in found.running:
        print_lines([f"{task.title}: {task.progress}"], indent=2)
        print_lines([task.reason], indent=len(NOTE_INDENT))
    if others := found.running_count - len(found.running):
        typer.echo(f"and {counted(others, 'more task')}; 'nanny-ops task history' shows all tasks")
    typer.echo()


def _show_attention(items: Sequence[Attention], *, is_for_people: bool) -> None:
    if is_for_people:
        _show_items("Needs attention", items)
        return
    rows = [asdict(item) | {"level": LEVELS.get(item.tone, item.tone)} for item in items]
    show(rows, COLUMNS, as_json=False, title="Needs attention")
    typer.echo()
    # Scripts read one line for each item, so commands of several lines stand below the table.
    if recoverable := [
        replace(item, record=item.record.only("kept_state", "recovery"))
        for item in items
        if item.record and item.record.values("recovery")
    ]:
        _show_items("Recovery of discarded data", recoverable)


def _show_items(heading: str, items: Sequence[Attention]) -> None:
    """Print each item with its record, or with its detail if the item is no guest or host."""
    typer.echo(bold(heading))
    for item in items:
        level = "" if item.tone == "ok" else f"{LEVELS.get(item.tone, item.tone)}  "
        print_lines([level + item.title], indent=2)
        if item.record:
            record = record_text.converted(item.record, lambda text: printable(shortened(text)))
            for line in record_text.lines(record, window() if is_window() else None, NOTE_INDENT):
                typer.echo(line)
        else:
            print_lines([item.detail], indent=len(NOTE_INDENT))
    typer.echo()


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
        "scan only": _scanning(found.scanning_schedules),
        "unprotected": _unprotected(found.unprotected_schedules),
        "to repair": first_of(found.to_repair, NAMED),
        "handled": "; ".join(item.title for item in found.handled),
        "new errors": "\n".join(found.weak_symptoms),
        "held back": _with_targets(held),
        "pinned": _with_targets(found.pinned),
        "leftover pins": found.unheld_pins,
        "last 12 weeks": found.history,
        "running": "\n".join(f"{task.title}: {task.progress}" for task in found.running),
    }


def _with_targets(updates: dict[str, list[str]]) -> str:
    return first_of([f"{name} ({first_of(on, NAMED)})" for name, on in updates.items() if on], NAMED)


def _orders(found: FleetOverview) -> str:
    failed = found.orders.get("failed", 0) - found.rolled_back
    return _parts(found.orders | {"failed": failed, "rolled_back": found.rolled_back}, {})


def _scanning(schedules: list[str]) -> str:
    if not schedules:
        return ""
    return f"{first_of(schedules, NAMED)}; 'nanny-ops schedule change NAME --apply' makes a schedule install updates"


def _unprotected(schedules: list[str]) -> str:
    if not schedules:
        return ""
    return f"{first_of(schedules, NAMED)}; 'nanny-ops schedule change NAME --careful' adds snapshots"


def _next_runs(found: FleetOverview) -> str:
    if found.next_runs:
        return "; ".join(_run(one) + ", unless changes are still paused" * one.is_paused for one in found.next_runs[:3])
    if found.paused:
        return "none; 'nanny-ops schedule resume' ends a pause"
    return "none; 'nanny-ops schedule add' creates a schedule"


def _parts(counts: Mapping[str, int], first: Mapping[str, str]) -> str:
    names = dict.fromkeys([*first, *sorted(counts)])
    parts = [f"{counts[name]} {first.get(name, name.replace('_', ' '))}" for name in names if counts.get(name)]
    return ", ".join(parts) or "none"


def _run(run: NextRun) -> str:
    start = parse_stamp(run.start)  # in UTC, as the times of the failures above it
    return f"{start:%a} {local_times.moment(start)} ({run.schedule}, {age(run.start)})"
