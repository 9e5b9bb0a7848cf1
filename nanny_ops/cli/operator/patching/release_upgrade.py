"""``nanny-ops release-upgrade``: what stands in the way of the next release, and the upgrade of a Debian guest."""

import uuid
from collections.abc import Collection, Sequence
from dataclasses import asdict
from typing import Annotated, Any, get_args

import typer

from nanny_ops.cli.operator.patching import patch_choice, patch_result, patch_view, readiness_view
from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun, with_default
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.emergency import Emergency
from nanny_ops.cli.operator.support.name_lookup import ALL
from nanny_ops.cli.operator.support.repetition import split_values
from nanny_ops.cli.operator.support.short_id import prefix_callback
from nanny_ops.cli.operator.support.target import AsHost, NoWait, Target, TargetName, Yes, find_target
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, Note, age, print_lines, show, show_one, warn
from nanny_ops.cli.terminal.value_format import printable
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NotFound, SettingsError
from nanny_ops.protocol import repair_wait
from nanny_ops.protocol.logic import probe_text
from nanny_ops.protocol.operation import GOOD, Outcome, Status
from nanny_ops.protocol.order import Order
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.patch_order import Rollback
from nanny_ops.protocol.readiness import ReadinessRow, State, state_text
from nanny_ops.protocol.release_upgrade import SNAPSHOT_HOURS, TIMEOUT
from nanny_ops.protocol.text.duration import write as write_duration
from nanny_ops.protocol.text.plural import counted

app = Noun(
    "Check readiness for the next release, and upgrade Debian guests.",
    cls=with_default("list", before_argument="show", argument="."),
    no_args_is_help=False,
)
COLUMNS: dict[str, Column] = {
    "guest or host": "who",
    "node": Extra("node"),
    "system": "system",
    "state": "state",
    "checked": ("checked_at", age),
    "details": Note("summary"),
}
MAX_WAIT_MINUTES = repair_wait.MAX_SECONDS // 60
Words = list[str] | None
Guest = Annotated[str, typer.Argument(metavar="GUEST", help="A guest's name or number.")]
WaitForRepair = Annotated[
    int, duration("If it fails, wait this long for your repair before the rollback.", unit="m", high=MAX_WAIT_MINUTES)
]
PANEL = "Safety"
_SCRIPTS = prefix_callback("scripts")


@app.command("list")
def list_readiness(
    state: Annotated[str, choice(get_args(State), "Only in this state; 'ready' means no known obstacle")] = "",
    as_json: AsJson = False,
    limit: Limit = 1000,
) -> None:
    """List the last readiness check of each host and guest, worst first; 'unknown' means never checked."""
    with connect() as client:
        _show_table(client.readiness(limit, state=state), as_json=as_json)


@app.command("check")
def check(
    target: Annotated[str, typer.Argument(metavar="[TARGET]", help="A guest or a host; by default all.")] = "",
    host: AsHost = False,
    no_wait: Annotated[bool, typer.Option("--no-wait", help="Print the ids of the tasks, and do not wait.")] = False,
    as_json: AsJson = False,
) -> None:
    """Check what blocks the upgrade to the next release; nothing is changed.

    The exit code is 1 if a check could not run or found a blocker; excluded guests count only if you name them.
    """
    with connect() as client:
        found = find_target(client, target, host=host) if target else None
        orders, skipped = _order_checks(client, found)
        if no_wait:
            show([asdict(order) for order in orders], {"order": "id", "target": "target"}, as_json=as_json)
            return
        failures = _wait(client, orders)
        rows = client.readiness(ALL) if found is None else [_row(client, found)]
        if found is None:
            _show_table(rows, as_json=as_json)
        elif not failures:
            _show_row(rows[0], as_json=as_json)
    warn(*failures)
    if (
        failures
        or skipped
        or any(row.state in {"blocked", "unknown"} and (found or not row.is_excluded) for row in rows)
    ):
        raise typer.Exit(1)


@app.command("show")
def show_readiness(ctx: typer.Context, target: TargetName, host: AsHost = False, as_json: AsJson = False) -> None:
    """Show the last readiness check of a guest or host, with a remedy for each problem."""
    with connect() as client:
        _show_row(_row(client, find_target(client, target, host=host, ctx=ctx)), as_json=as_json)


@app.command("run")
def run(
    guest: Guest,
    override: Annotated[Words, typer.Option(help="The name of a blocker to ignore; repeatable.")] = None,
    rehearse: Annotated[
        bool, typer.Option("--rehearse", help="Test the upgrade on a clone of the container first.")
    ] = False,
    wait_for_repair: WaitForRepair = 0,
    probe: Annotated[
        Words, typer.Option(help=f"An additional health check: {probe_text.FORMS}.", rich_help_panel=PANEL)
    ] = None,
    rollback: Annotated[str, choice(get_args(Rollback), "When to roll back", rich_help_panel=PANEL)] = "auto",
    snapshot_max_age: Annotated[
        int, duration("Time to keep the snapshot.", unit="h", high=8760, rich_help_panel=PANEL)
    ] = SNAPSHOT_HOURS,
    backup_storage: Annotated[
        str, typer.Option(help="With '--override no-snapshot': back it up here.", rich_help_panel=PANEL)
    ] = "",
    pre_hook: Annotated[
        Words, typer.Option(help="SCRIPT or SCRIPT:ignore, run before.", callback=_SCRIPTS, rich_help_panel=PANEL)
    ] = None,
    post_hook: Annotated[
        Words, typer.Option(help="SCRIPT or SCRIPT:ignore, run after.", callback=_SCRIPTS, rich_help_panel=PANEL)
    ] = None,
    timeout: Annotated[
        int, duration("Time for the download, and again for the installation.", low=1, rich_help_panel=PANEL)
    ] = TIMEOUT,
    emergency: Emergency = "",
    yes: Yes = False,
    no_wait: NoWait = False,
    as_json: AsJson = False,
) -> None:
    """Upgrade a guest from Debian 12 to 13, with a snapshot, a reboot, a health check and a rollback.

    It asks first, and shows the progress; the exit code is 1 unless the guest has Debian 13 afterwards.
    """
    if as_json and not yes:
        raise SettingsError("With --json nothing is asked; give --yes.")
    hooks = [patch_choice.hook("pre", text) for text in pre_hook or ()]
    terms: dict[str, Any] = {
        "overrides": split_values(override),
        "probes": [probe_text.parse(text) for text in probe or ()],
        "hooks": [*hooks, *(patch_choice.hook("post", text) for text in post_hook or ())],
        "rehearse": rehearse,
        **({"wait_for_repair_seconds": wait_for_repair * 60} if wait_for_repair else {}),  # older servers refuse it
        "rollback": rollback,
        "snapshot_max_age_hours": snapshot_max_age,
        "backup_storage": backup_storage,
        "timeout_seconds": timeout,
        "emergency": emergency,
    }
    with connect() as client:
        found = find_target(client, guest, host=False)
        if not (yes or _confirm(_row(client, found), found.label, rollback, wait_for_repair)):
            typer.echo("Nothing was changed.", err=True)
            raise typer.Exit(1)
        placed = client.place_release_upgrade({"vmid": "", **found.address, **terms}, key=str(uuid.uuid4()))
        warn(*placed.warnings)
        _follow(client, placed, GOOD, no_wait=no_wait, as_json=as_json)


@app.command("continue")
def continue_upgrade(guest: Guest, no_wait: NoWait = False, as_json: AsJson = False) -> None:
    """Continue an upgrade that waits for your repair: finish the installation, reboot, and check the health.

    The exit code is 1 unless the guest has Debian 13 afterwards. After another failure the upgrade waits again.
    """
    with connect() as client:
        waiting = _waiting(client, find_target(client, guest, host=False))
        _follow(client, client.continue_release_upgrade(waiting.id), GOOD, no_wait=no_wait, as_json=as_json)


@app.command("rollback")
def roll_back(guest: Guest, yes: Yes = False, no_wait: NoWait = False, as_json: AsJson = False) -> None:
    """Roll back an upgrade that waits for a repair; the current state is kept."""
    if as_json and not yes:
        raise SettingsError("With --json nothing is asked; give --yes.")
    with connect() as client:
        found = find_target(client, guest, host=False)
        waiting = _waiting(client, found)
        if not (yes or prompt.confirm(f"Roll {found.label} back, and lose all data written since the snapshot?")):
            typer.echo("Nothing was changed.", err=True)
            raise typer.Exit(1)
        decided = client.roll_back_release_upgrade(waiting.id)
        _follow(client, decided, {Outcome.ROLLED_BACK}, no_wait=no_wait, as_json=as_json)


def _waiting(client: Client, target: Target) -> PatchOperation:
    """Return the upgrade of a guest that waits for a repair. Raises Conflict."""
    if target.guest is None:
        raise Conflict(f"{target.label} is a host, and only guests are upgraded.")
    vmid = str(target.guest["vmid"])
    for order in client.patches(ALL, agent_id=target.agent_id, vmid=vmid, status=Status.RUNNING.value):
        if order.repair_wait is not None:
            return order
        if order.release_upgrade is not None:
            raise Conflict(f"The upgrade of {target.label} is running; 'nanny-ops task watch {order.id}' follows it.")
    raise Conflict(
        f"No upgrade of {target.label} waits for a repair. "
        f"To undo one that has ended, use 'nanny-ops snapshot rollback {vmid}'."
    )


def _follow(client: Client, order: PatchOperation, wanted: Collection[str], *, no_wait: bool, as_json: bool) -> None:
    """Show the steps, and the result or the wait for a repair; 'patch log' has apt's thousands of lines."""
    if no_wait:
        if as_json:
            show_one(asdict(order), as_json=True)
        else:
            typer.echo(order.id)
        return
    ended, where = patch_view.watch(client, order, as_json=as_json, with_output=False, until_wait=True)
    if not as_json and (wait := ended.repair_wait):
        print_lines([f"{where}: the upgrade failed, and waits for your repair."])
        print_lines(wait.failure, indent=2)
        print_lines(wait.advice(ended.vmid))
    elif not as_json:
        patch_result.show_task(where, ended)
    if ended.outcome not in wanted:
        raise typer.Exit(1)


def _confirm(row: ReadinessRow, label: str, rollback: str, wait_minutes: int) -> bool:
    """Show the last check and ask. Raises Conflict if no upgrade can be ordered."""
    if row.obstacle:
        raise Conflict(row.obstacle)
    steps = (
        "The guest is checked again, gets a snapshot, and is upgraded and rebooted; its services are down meanwhile."
    )
    wait = f"waits {write_duration(wait_minutes * 60)} for your repair; then it " if wait_minutes else ""
    undo = f" If it is not as healthy as before, it {wait}is rolled back; the discarded state is kept."
    typer.echo("\n".join([*_lines(row), "", steps + undo if rollback == "auto" else steps]), err=True)
    return prompt.confirm(f"Upgrade {label} to Debian 13 now?")


def _order_checks(client: Client, target: Target | None) -> tuple[list[Order], list[str]]:
    """Return the orders, and why some targets have none."""
    if target is not None:
        return [client.place_order("readiness", target.address, key=str(uuid.uuid4()))], []
    placed = client.check_readiness()
    warn(*(f"Not checked: {text}" for text in placed.skipped))
    return placed.orders, placed.skipped


def _wait(client: Client, orders: Sequence[Order]) -> list[str]:
    """Wait for all checks, and return why some have no result."""
    typer.echo(f"Waiting for {counted(len(orders), 'check')}; Ctrl-C only stops waiting.", err=True)
    failures = []
    for order in orders:
        client.wait(order.id)
        if (ended := client.order(order.id)).outcome not in GOOD:
            failures.append(f"The check of {ended.target} has no result ({ended.outcome}). {ended.reason}")
    return failures


def _row(client: Client, target: Target) -> ReadinessRow:
    key = target.guest["id"] if target.guest else target.agent_id
    for row in client.readiness(ALL):
        if key == (row.guest_id or row.agent_id):
            return row
    raise NotFound(f"{target.label} is a template, or is gone.")


def _show_table(rows: Sequence[ReadinessRow], *, as_json: bool) -> None:
    plain = [asdict(row) for row in rows]
    named = [
        {**row, "who": f"{row['vmid'] or ''} {row['name']}".strip(), "state": state_text(row["state"])} for row in plain
    ]
    show(plain if as_json else named, COLUMNS, as_json=as_json)


def _show_row(row: ReadinessRow, *, as_json: bool) -> None:
    if as_json:
        show_one(asdict(row), as_json=True)
        return
    lines = _lines(row)
    if row.state != "current":
        lines += ["", printable(row.obstacle or _next_step(row))]
    typer.echo("\n".join(lines))


def _next_step(row: ReadinessRow) -> str:
    if row.readiness is None or not row.readiness.release:
        return f"To check it while it runs: nanny-ops release-upgrade check {row.vmid}"
    overrides = "".join(f" --override {name}" for name in row.readiness.names("blocker", "unknown"))
    lead = "To upgrade it without resolving these" if overrides else "To upgrade it"
    return f"{lead}: nanny-ops release-upgrade run {row.vmid}{overrides}"


def _lines(row: ReadinessRow) -> list[str]:
    checked = f" Checked {age(row.checked_at)}." if row.checked_at else ""
    state = row.readiness.headline() if row.readiness else row.summary  # each check follows
    head = printable(f"{row.name} ({row.system or 'unknown system'}): {state}{checked}")
    return [head, *(readiness_view.lines(row.readiness) if row.readiness else [])]
