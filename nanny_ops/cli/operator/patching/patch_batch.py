"""``nanny-ops patch batch``: orders that were placed together, seen and cancelled together."""

import json
import sys
from dataclasses import asdict
from typing import Annotated

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.live import FollowedOrder, Live, follow
from nanny_ops.cli.operator.support.short_id import id_argument
from nanny_ops.cli.terminal.table import (
    AsJson,
    Column,
    Extra,
    Limit,
    age,
    for_people,
    is_piped,
    is_window,
    moment,
    print_lines,
    show,
    show_one,
    warn,
)
from nanny_ops.client import Client
from nanny_ops.protocol import kept_by
from nanny_ops.protocol.logic.progress import Meter, planned
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.patch_batch import BatchTarget, PatchBatch, Skipped
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.verdict import NAMED
from nanny_ops.protocol.watch import END

app = Noun("Patch tasks that were started together.")
COLUMNS: dict[str, Column] = {
    "batch": "id",
    "mode": "mode",
    "state": "state",
    "orders": "placed",
    "left out": Extra("left_out"),
    "result": "came_to",
    "when": ("created_at", age),
}
TARGETS: dict[str, Column] = {
    "order": "operation_id",
    "target": "where",
    "node": Extra("node"),
    "state": "state",
    "pkgs": "package_count",
    "reason": "reason",
}
SKIPPED: dict[str, Column] = {"target": "where", "node": Extra("node"), "why": "why", "reason": "reason"}
#: Exit codes: an order did not succeed; no target matches.
UNSUCCESSFUL, EMPTY = 1, 4
Key = Annotated[str, id_argument("BATCH", "patch-batches")]


@app.command("list")
def list_batches(as_json: AsJson = False, limit: Limit = 50) -> None:
    """List batches, newest first."""
    with connect() as client:
        found = [asdict(batch) for batch in client.batches(limit)]
    for row in () if as_json else found:
        row["mode"], row["came_to"] = row["order"]["mode"], came_to(row["summary"], row["verdict_counts"])
        row["came_to"] += repair_note(row["to_repair"])
    show(found, COLUMNS, as_json=as_json)


@app.command("show")
def show_one_batch(
    batch: Key,
    watch: Annotated[bool, typer.Option("--watch", help="Follow it to its end.")] = False,
    as_json: AsJson = False,
) -> None:
    """Show a batch: the status of each task, and skipped targets with reasons."""
    with connect() as client:
        found = client.batch(batch)
        if watch:
            follow_batch(client, found, as_json=as_json)
            return
    show_batch(found, as_json=as_json)


@app.command("cancel")
def cancel(batch: Key, as_json: AsJson = False) -> None:
    """Cancel all unfinished tasks of a batch; agents stop running scripts."""
    with connect() as client:
        found = client.cancel_batch(batch)
    if as_json:
        show_one(asdict(found), as_json=True)
    else:
        typer.echo(f"{found.id} is {found.state}: {came_to(found.summary, found.verdict_counts)}.")


def show_batch(batch: PatchBatch, *, as_json: bool) -> None:
    """Print a batch or a preview."""
    warn_of_repairs(batch.to_repair)
    if as_json:
        show_one(asdict(batch), as_json=True)
        return
    show_one(
        {
            "batch": batch.id or "none: this is a preview",
            "what": "apply" if batch.order.mode == "apply" else "dry run, changes nothing",
            "state": None if batch.dry else batch.state,
            "orders": batch.placed,
            "left out": batch.left_out,
            "result": came_to(batch.summary, batch.verdict_counts),
            "waiting": batch.waiting,
            "ordered": f"{moment(batch.created_at)} UTC",
        },
        as_json=False,
    )
    if batch.targets:
        print()
        rows = [{**asdict(target), "where": display_name(target), "state": _state(target)} for target in batch.targets]
        show(rows, TARGETS, as_json=False, title="Targets" if batch.dry else for_people("orders").capitalize())
    listed, line = split_skipped(batch.skipped)
    if listed:
        print()
        left = [{**asdict(target), "where": display_name(target)} for target in listed]
        for row in left:
            if row["why"] == "excluded" and sys.stdout.isatty():  # only a program gets the released code
                row["why"] = "not selected"
        show(left, SKIPPED, as_json=False, title=for_people("left out").capitalize())
    if line:
        print()
        print_lines([line])


def split_skipped(skipped: list[Skipped]) -> tuple[list[Skipped], str]:
    """Return the skipped targets that get a row, and the line that names the others, which are left alone."""
    if is_piped():
        return skipped, ""
    line = kept_by.line((target.name, target.kept_by) for target in skipped if target.kept_by)
    return [target for target in skipped if not target.kept_by], line


def follow_batch(client: Client, batch: PatchBatch, *, as_json: bool) -> None:
    """Show all orders live until each has ended; with ``as_json`` a line of JSON for each event.

    The exit code is 1 if an order did not succeed.
    """
    orders = {
        target.operation_id: FollowedOrder(display_name(target), Meter(planned(batch.order)))
        for target in batch.targets
    }
    live = Live(orders, as_json=as_json)
    commands, cancel = f"nanny-ops patch watch {batch.id}", f"nanny-ops patch batch cancel {batch.id}"
    follow(client, "patch-batches", batch.id, live, commands=commands, cancel=cancel)
    ended = client.batch(batch.id)
    if as_json:
        event = {"event": END, "id": ended.id, "state": ended.state, "summary": ended.summary}
        print(json.dumps({**event, "batch": asdict(ended)}), flush=True)
    else:
        show_batch(ended, as_json=False)
    if any(target.outcome not in set(GOOD) for target in ended.targets):
        raise typer.Exit(UNSUCCESSFUL)


def display_name(target: BatchTarget | Skipped) -> str:
    """Return a target's display name: ``101 web1``, or a host's name."""
    return f"{target.target.partition(':')[2]} {target.name or ''}".strip() or target.node or target.target


def came_to(summary: dict[str, int], verdict_counts: dict[str, int]) -> str:
    """Format the counts by outcome, and the verdicts that an outcome may not show."""
    doubts: dict[str, int] = {
        level: count for level, count in verdict_counts.items() if level in {"degraded", "unknown", "warning"}
    }
    return f"{format_counts(summary)}; verdicts: {format_counts(doubts)}" if doubts else format_counts(summary)


def repair_note(names: list[str]) -> str:
    """Return what a list adds to a total with targets to repair; a pipe keeps its released values."""
    return f"; {len(names)} to repair" if names and is_window() else ""


def warn_of_repairs(names: list[str]) -> None:
    """Name on stderr the targets that are left broken, whatever their outcomes are."""
    if names:
        warn(f"Left broken: {first_of(names, NAMED)}. 'nanny-ops status' says what to do.")


def _state(target: BatchTarget) -> str:
    return ", ".join([target.outcome or target.status, *(target.verdict.marks() if target.verdict else ())])


def format_counts(summary: dict[str, int]) -> str:
    """Format the counts by outcome."""
    return ", ".join(f"{number} {outcome}" for outcome, number in summary.items())
