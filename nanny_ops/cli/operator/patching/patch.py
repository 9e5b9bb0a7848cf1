"""``nanny-ops patch``: start a patch run, and read the results of its tasks."""

import sys
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Annotated, Literal, get_args

import typer

from nanny_ops.cli.operator.patching import package_history, patch_downgrade, patch_now
from nanny_ops.cli.operator.patching.patch_view import follow, kept, show_order
from nanny_ops.cli.operator.support.choice import OrderOutcome, OrderStatus, choice
from nanny_ops.cli.operator.support.command_group import Noun, with_default
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.name_lookup import ALL, GUEST_NAMES, Places, find_agent, guest_filter, pick
from nanny_ops.cli.operator.support.short_id import id_argument, prefix_callback
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, age, is_window, printable, show, show_one
from nanny_ops.client import Client
from nanny_ops.errors import NotFound, SettingsError
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.logic.progress import FOR_PROGRAMS
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.patch import Mode, PatchOperation
from nanny_ops.protocol.watch import END

app = Noun(
    "Patch hosts and guests. A guest gets a snapshot, is rolled back if a service fails, and is rebooted if required.",
    cls=with_default("now", are_names=patch_downgrade.is_patch_of_namesake),
)
app.command("now")(patch_now.now)
app.command(patch_downgrade.VERB)(patch_downgrade.downgrade)
COLUMNS: dict[str, Column] = {
    "order": "id",
    "mode": "mode",
    "target": "where",
    "host": "host",
    "state": "state",
    "packages": "package_count",
    "when": ("created_at", age),
    "batch": Extra("batch_id"),
    "reason": Extra("reason"),
}
Order = Annotated[str, id_argument("TASK", "patches")]
#: No bisection has more steps.
_MAX_STEPS = 99


def _newest_of_guest(typed: str) -> str:
    """Return the newest order of the guest with this name or number; any other text is an id or its beginning."""
    if typed and not typed.startswith("patch-"):
        with connect() as client:
            guests = client.inventory("guests", ALL)
            if any(str(guest.get(key)) == typed for guest in guests for key in ("name", "vmid")):
                guest = pick(guests, typed, GUEST_NAMES, "guest")
                # A check of every few hours would hide the patch, and so would the steps of its bisection.
                for mode in ("apply", ""):
                    found = client.patches(_MAX_STEPS + 1, guest_id=guest["id"], mode=mode)
                    if patches := [one for one in found if not (one.downgrade and one.downgrade.is_search_step)]:
                        return patches[0].id
                raise NotFound(Advice.of(f"{guest['name']} has no patch task; ", Action.LIST_PATCHES(), " shows all."))
    return str(prefix_callback("patches")(typed))


OrderOrGuest = Annotated[
    str,
    typer.Argument(
        metavar="TASK", help="Id or unique id prefix; or a guest, for its last patch.", callback=_newest_of_guest
    ),
]


@app.command("list")
def list_patches(
    agent: Annotated[str, typer.Option(help="Only for this agent: id or host name.")] = "",
    status: OrderStatus = "",
    outcome: OrderOutcome = "",
    guest: Annotated[str, typer.Option("--guest", help="Only for this guest: number or name.")] = "",
    mode: Annotated[str, choice(get_args(Mode), "Only in this mode")] = "",
    packages: Annotated[bool, typer.Option("--packages", help="List each change of a package, for an audit.")] = False,
    since: Annotated[str, typer.Option(help="With --packages: the first day (UTC); default: 30 days ago.")] = "",
    until: Annotated[str, typer.Option(help="With --packages: the last day; default: now.")] = "",
    output: Annotated[Path | None, typer.Option(help="With --packages: write all rows to this .csv file.")] = None,
    as_json: AsJson = False,
    limit: Limit = 50,
) -> None:
    """List patch tasks, or the packages that were changed; newest first."""
    if not packages and (since or until or output):
        raise SettingsError("--since, --until and --output are for the package history; add --packages.")
    if packages and (status or mode):
        raise SettingsError("--status and --mode select tasks; leave them out with --packages, or use --outcome.")
    with connect() as client:
        agent_id = find_agent(client, agent)["agent_id"] if agent else ""
        filters = {"agent_id": agent_id, "outcome": outcome, **guest_filter(client, guest, is_narrowed=bool(agent))}
        if output:
            package_history.write(output, client.package_history_export(since=since, until=until, **filters))
            return
        if packages:
            package_history.print_table(client, filters | {"since": since, "until": until}, limit, as_json=as_json)
            return
        patches = client.patches(limit, status=status, mode=mode, **filters)
        found = [asdict(patch) for patch in patches]
        if found and not as_json:
            places = Places(client, [row["target"] for row in found])
            found = [
                {**row, **places.of(row), "state": _state(patch)} for row, patch in zip(found, patches, strict=True)
            ]
            found = [{**row, "mode": "downgrade"} if row["downgrade"] else row for row in found]
    show(found, COLUMNS, as_json=as_json)


def _state(patch: PatchOperation) -> str:
    """Format the state for the list; in a pipe, programs read the outcome alone."""
    if not patch.outcome:
        return patch.status + (", agent not responding" if patch.silent_since else "")
    is_broken = patch.condition is not None and patch.condition.needed_repair_at(patch.finished_at)
    if is_broken and patch.mode == "apply" and patch.outcome in GOOD and is_window():
        return f"{patch.outcome.replace('_', ' ')}, needs repair"
    return patch.outcome


@app.command("show")
def show_patch(
    order: OrderOrGuest,
    watch: Annotated[bool, typer.Option("--watch", help="Follow it to its end.")] = False,
    as_json: AsJson = False,
) -> None:
    """Show a patch task and its packages."""
    with connect() as client:
        operation = client.patch(order)
        if watch:
            follow(client, operation, as_json=as_json)
        else:
            where = ""
            if not as_json:
                places = Places(client, [operation.target])
                where = places.with_host(operation.agent_id, operation.target, operation.former_guest_id)
            show_order(operation, as_json=as_json, where=where)


@app.command("cancel")
def cancel(order: Order, as_json: AsJson = False) -> None:
    """Cancel a task; its agent stops a running script."""
    with connect() as client:
        operation = client.cancel_patch(order)
    if as_json:
        show_one(asdict(operation), as_json=True)
    else:
        typer.echo(f"{operation.id} is {operation.status}.")
        if held := kept(operation):
            typer.echo(f"{operation.target}: {held}")


@app.command("release")
def release(order: Order, as_json: AsJson = False) -> None:
    """Unlock the target of an ended task whose agent cannot confirm that the script exited.

    Nothing is stopped on the target: make sure that no package manager runs there any more.
    """
    with connect() as client:
        operation = client.release_patch(order)
    if as_json:
        show_one(asdict(operation), as_json=True)
    else:
        typer.echo(f"{operation.id} holds no target.")


@app.command("log")
def log(
    order: OrderOrGuest,
    stderr: Annotated[bool, typer.Option("--stderr", help="Print stderr instead.")] = False,
    watch: Annotated[bool, typer.Option("--watch", help="Follow until the task ends.")] = False,
) -> None:
    """Print the script's output so far."""
    with connect() as client:
        if watch:
            _follow_output(client, order, "stderr" if stderr else "stdout")
        else:
            _write(client.output(order, "stderr" if stderr else "stdout"))


def _follow_output(client: Client, order: str, stream: Literal["stdout", "stderr"]) -> None:
    """Print an output as it grows; events only trigger a read, since their text is not the script's exact bytes."""
    offset = 0
    for name, data in client.watch("patches", order):
        if name == END or data.get("stream") == stream:
            with suppress(NotFound):  # it ended before it printed anything
                piece = client.output(order, stream, offset)
                if sys.stdout.isatty() and name != END:  # only a whole line tells whether it is for programs
                    piece = piece[: piece.rfind(b"\n") + 1]
                offset += len(piece)
                _write(piece)


def _write(data: bytes) -> None:
    """Write the exact bytes to a pipe; a terminal does not get the lines that a script prints for programs."""
    if sys.stdout.isatty():
        lines = data.decode("utf-8", "replace").splitlines(keepends=True)
        sys.stdout.write(printable("".join(line for line in lines if not line.startswith(FOR_PROGRAMS))))
    else:
        sys.stdout.buffer.write(data)
    sys.stdout.flush()
