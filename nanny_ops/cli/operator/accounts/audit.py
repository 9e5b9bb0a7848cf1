"""``nanny-ops audit``: list, export and verify the audit log."""

import os
import sys
from pathlib import Path
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.short_id import prefix_callback
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, moment, show
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.text.plural import counted

app = Noun("The audit log: who did what, and when.")
COLUMNS: dict[str, Column] = {
    "nr": "seq",
    "when": ("at", moment),
    "who": "who",
    "from": Extra("peer"),
    "what": "action",
    "object": "object",
    "more": Extra("more"),
}
#: Exit code if the log was altered.
BROKEN = 1


@app.command("list")
def list_entries(
    action: Annotated[str, typer.Option("--action", help="Only this action, such as patch.create.")] = "",
    actor: Annotated[
        str, typer.Option("--actor", help="Only actions by this e-mail, name or id.", callback=prefix_callback())
    ] = "",
    resource: Annotated[
        str, typer.Option("--object", help="Only actions on this id.", callback=prefix_callback())
    ] = "",
    since: Annotated[str, typer.Option("--since", help="Start time, ISO 8601.")] = "",
    until: Annotated[str, typer.Option("--until", help="End time, exclusive.")] = "",
    as_json: AsJson = False,
    limit: Limit = 100,
) -> None:
    """List entries, newest first."""
    filters = {"action": action, "actor": actor, "object": resource, "since": since, "until": until}
    with connect() as client:
        found = client.audit(limit, **filters)
    rows = [{**entry, "who": _format_actor(entry), "more": _format_detail(entry["detail"])} for entry in found]
    show(found if as_json else rows, COLUMNS, as_json=as_json)


@app.command("export")
def export() -> None:
    """Print every entry with its hashes as a line of JSON, oldest first."""
    with connect() as client:
        for piece in client.audit_export():
            sys.stdout.buffer.write(piece)


@app.command("verify")
def verify(
    after: Annotated[int, typer.Option("--after", min=0, help="Accept the entries up to this number unchecked.")] = 0,
    contains: Annotated[str, typer.Option("--contains", help="A hash saved earlier that must be in the log.")] = "",
) -> None:
    """Verify the hash chain in the local database; name the first altered entry and exit with 1."""
    # Imported here, since the control plane is not installed on clients.
    from nanny_ops.control.accounts.store import audit_store
    from nanny_ops.control.admin import pairing
    from nanny_ops.control.settings_loader import load

    settings = load(os.environ, {})
    _require_database(settings.data_dir, bool(settings.database_url.get_secret_value()))
    database = pairing.connect(settings)
    try:
        if not database.read_now(audit_store.has_table):
            raise SettingsError("This database has no audit log yet; run 'nanny-ops db upgrade'.")
        found = database.read_now(lambda tx: audit_store.verify(tx, after))
        known = not contains or database.read_now(lambda tx: audit_store.has_hash(tx, contains.strip().lower()))
    finally:
        database.close()
    if found.problem:
        typer.echo(f"Entry {found.seq} {found.problem}. The {found.rows} before it are valid.")
        raise typer.Exit(BROKEN)
    if not known:
        typer.echo(f"{counted(found.rows, 'entry is', 'entries are')} valid, but none has the hash {contains}.")
        raise typer.Exit(BROKEN)
    typer.echo(f"{counted(found.rows, 'entry is', 'entries are')} valid; the last one's hash is {found.last}.")


def _format_actor(entry: dict[str, Any]) -> str:
    actor: str = entry["name"] or entry["actor"] or entry["kind"]
    return actor


def _format_detail(detail: dict[str, Any]) -> str:
    return ", ".join(f"{key}={value}" for key, value in detail.items() if value not in ("", None, []))


def _require_database(data_dir: Path, is_external: bool) -> None:
    if not is_external and not (data_dir / "nanny-ops.db").exists():
        raise SettingsError(f"There is no database in {data_dir}; see NANNY_DATA_DIR and NANNY_DATABASE_URL.")
