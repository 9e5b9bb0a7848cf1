"""``nanny-ops snapshot``: snapshots and backups that orders made, the rollback to one, and the removal of old ones."""

import uuid
from dataclasses import asdict, replace
from typing import Annotated, Any, get_args

import msgspec
import typer

from nanny_ops.cli.operator.patching.order import watch_to_end
from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.emergency import Emergency
from nanny_ops.cli.operator.support.name_lookup import GUEST_NAMES, find_agent, pick
from nanny_ops.cli.operator.support.short_id import UUID
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import (
    AsJson,
    Column,
    Extra,
    Limit,
    Note,
    age,
    flag,
    is_window,
    moment,
    show,
    show_one,
    warn,
)
from nanny_ops.cli.terminal.value_format import in_words, printable
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NotFound, SettingsError
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.loss import NEEDED_SNAPSHOT, LossRequest
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.prune import Prune, Pruning
from nanny_ops.protocol.rollback import RollbackPreview
from nanny_ops.protocol.snapshot import PREFIX, SnapshotKind, SnapshotRow, SnapshotState

app = Noun("Snapshots and backups taken by nanny-ops.")
COLUMNS: dict[str, Column] = {
    "snapshot": "name",
    "guest": "who",
    "node": Extra("node"),
    "state": ("state", in_words),
    "exists": ("there", lambda value: flag(value) or "?"),
    "checked": Extra(("checked_at", age)),
    "created": ("made_at", age),
    "expires": ("expires_at", age),
    "order": Extra("operation_id"),
    "note": Note("why"),
}
PIPED = COLUMNS | {"state": "state"}
REMOVALS: dict[str, Column] = {"snapshot": "name", "guest": "who", "state": "state", "order": "order", "why": "why"}
KEPT_COLUMNS: dict[str, Column] = {"snapshot": "name", "guest": "vmid", "why": "why", "reason": "reason"}
#: Reasons for which a snapshot stays although it should go.
OBSTACLES = frozenset({"refused", "cannot", "no_agent", "unknown", "paused"})
Guest = Annotated[str, typer.Option("--guest", help="Only for this guest: number, name or id.")]
InAgent = Annotated[str, typer.Option("--agent", help="Only for this agent: id or host name.")]
InCluster = Annotated[str, typer.Option("--cluster", help="Only in this cluster: id or name.")]
Older = Annotated[int | None, duration("Only older than this.", "--older-than", unit="h")]


@app.command("list")
def list_snapshots(
    guest: Guest = "",
    agent: InAgent = "",
    cluster: InCluster = "",
    state: Annotated[str, choice(get_args(SnapshotState), "Only in this state")] = "",
    kind: Annotated[str, choice(get_args(SnapshotKind), "Only this kind")] = "",
    older_than: Older = None,
    past: Annotated[bool, typer.Option("--all", help="Include removed ones.")] = False,
    as_json: AsJson = False,
    limit: Limit = 500,
) -> None:
    """List snapshots and backups of nanny-ops, newest first; ? means that its existence is unknown."""
    with connect() as client:
        filters = {**_where(client, guest, agent, cluster), "state": state, "kind": kind}
        filters |= {"older_than_hours": "" if older_than is None else str(older_than), "past": "true" if past else ""}
        found = client.snapshots(limit, **filters)
    rows = [asdict(snapshot) if as_json else _row(snapshot) for snapshot in found]
    show(rows, COLUMNS, as_json=as_json, piped=PIPED)


@app.command("show")
def show_snapshot(
    snapshot: Annotated[str, typer.Argument(metavar="SNAPSHOT", help="Id or name.")], as_json: AsJson = False
) -> None:
    """Show a snapshot: its task, whether it exists, and how to recover files from a kept state."""
    with connect() as client:
        found = client.snapshot(snapshot if UUID.fullmatch(snapshot.lower()) else _named(client, snapshot))
    show_one(asdict(found) if as_json else summary(found), as_json=as_json)
    if found.recovery and found.there is not False and not as_json:
        _print_recovery(found.recovery)
        if found.recovery.remove_command:
            typer.echo(f"To remove only this state, run:\n  {printable(found.recovery.remove_command)}")


@app.command("rollback")
def roll_back(
    snapshot: Annotated[
        str,
        typer.Argument(metavar="GUEST|SNAPSHOT", help="A guest, for its newest snapshot; or a snapshot's name or id."),
    ],
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only say what would happen.")] = False,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    watch: Annotated[
        bool, typer.Option("--watch/--no-watch", help="Follow it; exit code 1 unless it succeeds.")
    ] = True,
    emergency: Emergency = "",
    as_json: AsJson = False,
) -> None:
    """Roll a guest back to a snapshot of nanny-ops; its current state is kept."""
    with connect() as client:
        snapshot_id = _to_roll_back(client, snapshot)
        preview = client.preview_rollback(snapshot_id)
        if preview.refusal:
            raise Conflict(preview.refusal)
        if dry_run and as_json:
            show_one(asdict(preview), as_json=True)
        else:
            typer.echo("\n".join(map(printable, _describe_rollback(preview))), err=not dry_run)
        if dry_run:
            return
        if not (yes or prompt.confirm(f"Roll guest {preview.vmid} back?")):
            typer.echo("Nothing was changed.", err=True)
            raise typer.Exit(1)
        placed = client.roll_back(snapshot_id, key=str(uuid.uuid4()), emergency=emergency)
        if watch:
            watch_to_end(client, placed, as_json=as_json, done=f"{preview.vmid} {preview.guest}: rolled back.")
            kept = [] if as_json else (client.order(placed.id).result or {}).get("kept_states", [])
            if kept:
                _print_recovery(msgspec.convert(kept[-1], KeptState))
        elif as_json:
            show_one(asdict(placed), as_json=True)
        else:
            typer.echo(placed.id)


@app.command("prune")
def prune(
    guest: Guest = "",
    agent: InAgent = "",
    cluster: InCluster = "",
    older_than: Annotated[int | None, duration("Remove all older than this.", "--older-than", unit="h")] = None,
    keep: Annotated[
        int | None, typer.Option(min=0, help="Keep only the newest N of each guest, regardless of age.")
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only list what would be removed.")] = False,
    watch: Annotated[bool, typer.Option("--watch", help="Follow it; exit code 1 unless all are removed.")] = False,
    as_json: AsJson = False,
) -> None:
    """Remove snapshots of nanny-ops by age or count; by default as configured.

    With both limits, a snapshot is removed if it exceeds either. A snapshot that is still needed is removed only with
    --guest, and a kept state only with --guest and --keep 0.
    """
    if dry_run and watch:
        raise SettingsError("--dry-run starts no task, so it cannot be combined with --watch.")
    with connect() as client:
        body: dict[str, Any] = {"older_than_hours": older_than, "keep": keep, "dry": dry_run}
        where = _where(client, guest, agent, cluster)
        body |= {name: value for name, value in where.items() if value}
        response = client.prune(body)
        if dry_run and response.orders:
            found = client.losses(LossRequest(method="POST", path="/api/prunes", body=body | {"dry": False}))
            warn(*(loss.text for loss in found.losses if loss.code == NEEDED_SNAPSHOT))
        if watch:
            for order in response.orders:
                client.wait(order.id)
            response = replace(response, orders=[client.prune_order(order.id) for order in response.orders])
    if as_json:
        show_one(asdict(response), as_json=True)
    else:
        _print_pruning(response)
    refused = any(snapshot.why in OBSTACLES for snapshot in response.spared)
    if watch and (refused or any(order.outcome not in GOOD for order in response.orders)):
        raise typer.Exit(1)


def summary(row: SnapshotRow) -> dict[str, Any]:
    """Return the main fields of a snapshot; --json has the rest."""
    as_of = f", as of {age(row.checked_at)}" if row.checked_at else ""
    return {
        in_words(row.kind): row.name,
        "id": row.id,
        "of": f"{row.vmid} {row.guest}".strip(),
        "node": row.node,
        "storage": row.storage,
        "state": row.state,
        "exists": (flag(row.there) or "unknown") + as_of,
        "why": row.why,
        "stays": row.stays_because,
        "made": f"{moment(row.made_at)} UTC" if row.made_at else None,
        "before": row.operation_id,
        "rollback possible": "yes, its task has not ended" if row.in_use else None,
        "task": row.upid,
        "expires": f"{moment(row.expires_at)} UTC" if _shows_expiry(row) else None,
        "removed by": row.removed_by,
    }


def _row(row: SnapshotRow) -> dict[str, Any]:
    expires_at = row.expires_at if _shows_expiry(row) else None
    why = f"{row.stays_because} {row.why}".strip()
    return {**asdict(row), "who": f"{row.vmid} {row.guest}".strip(), "expires_at": expires_at, "why": why}


def _shows_expiry(row: SnapshotRow) -> bool:
    """Return whether an expiry is shown; that of a removed snapshot is only for scripts, as a released value."""
    return bool(row.expires_at) and not row.outlives_expiry and not (is_window() and row.state in {"removed", "gone"})


def _print_recovery(state: KeptState) -> None:
    if state.open_command:
        lines = [
            f"To read the kept files in {state.folder}, run as root on {state.node}:",
            f"  {state.open_command}",
            "When you have copied them, run:",
            f"  {state.close_command}",
        ]
        typer.echo("\n".join(map(printable, lines)))


def _print_pruning(response: Pruning) -> None:
    rows = [row for order in response.orders for row in _removals(order, dry=response.dry)]
    if rows:
        show(rows, REMOVALS, as_json=False, title="Would be removed" if response.dry else "Snapshots")
    elif response.spared:
        typer.echo(f"Nothing {'would be' if response.dry else 'is'} removed: the snapshots that are due have to stay.")
    else:
        typer.echo("There is nothing to remove.")
    if response.spared:
        print()
        show([asdict(snapshot) for snapshot in response.spared], KEPT_COLUMNS, as_json=False, title="Not removed")


def _removals(order: Prune, *, dry: bool) -> list[dict[str, Any]]:
    removals = {removal.name: removal for removal in order.removals}
    found = []
    for name in order.snapshots:
        removal = removals.get(name)
        state = "" if dry else removal.outcome if removal else order.outcome or order.status
        row = {"name": name, "who": f"{order.vmid} {order.guest}".strip(), "state": state, "order": order.id}
        found.append({**row, "why": removal.reason if removal else order.reason})
    return found


def _where(client: Client, guest: str, agent: str, cluster: str) -> dict[str, str]:
    found = {"cluster": cluster}
    if agent:
        found["agent_id"] = find_agent(client, agent)["agent_id"]
    if guest:
        known = client.inventory("guests", 100_000)
        try:
            chosen = pick(known, guest, GUEST_NAMES, "guest")
        except Conflict:  # each cluster has its own numbers
            within = [row for row in known if found.get("agent_id") in (None, row["agent_id"])]
            within = [row for row in within if cluster in ("", row["cluster"], row["cluster_name"])]
            chosen = pick(within, guest, GUEST_NAMES, "guest")
        found["guest_id"] = chosen["id"]
    return found


def _to_roll_back(client: Client, name: str) -> str:
    """Return the id of a snapshot, or of the newest that an order made of a guest. Raises NotFound, Conflict."""
    if not name.strip():
        raise SettingsError("Name a guest or a snapshot.")
    if UUID.fullmatch(name.lower()) and name.lower().startswith("snapshot-"):
        return name.lower()
    try:
        guest_id = _where(client, name, "", "")["guest_id"]
    except NotFound:
        if name.startswith(PREFIX):
            return _named(client, name)
        raise
    for row in client.snapshots(500, guest_id=guest_id, kind="snapshot"):
        if row.operation_id and row.there is not False:
            return row.id
    raise NotFound(f"Guest {name} has no snapshot taken by nanny-ops. Use Proxmox VE for other snapshots.")


def _describe_rollback(preview: RollbackPreview) -> list[str]:
    made = f" of {moment(preview.made_at)} UTC ({age(preview.made_at)})" if preview.made_at else ""
    return [
        f"Guest {preview.vmid} ({preview.guest}) on {preview.node} returns to the snapshot {preview.snapshot}{made}.",
        *(f"  - {effect}" for effect in preview.effects),
        *(f"Warning: {warning}" for warning in preview.warnings),
    ]


def _named(client: Client, name: str) -> str:
    """Return the id of the snapshot with this name. Raises NotFound, or Conflict if there are several."""
    rows = [asdict(snapshot) for snapshot in client.snapshots(100_000, past="true")]
    return str(pick(rows, name, ("name",), "snapshot")["id"])
