"""``nanny-ops db``: upgrade, back up and restore the database."""

import json
import os
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from nanny_ops.cli.operator.server import backup as copies
from nanny_ops.cli.operator.server.recovery import installation, sign_in
from nanny_ops.cli.operator.server.recovery.restored_files import Plan
from nanny_ops.cli.operator.support import credential, root_login, session, trusted_ca
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.terminal import exit_code, losses
from nanny_ops.cli.terminal.table import AsJson
from nanny_ops.control.admin import pairing
from nanny_ops.control.admin.backup import DATABASE
from nanny_ops.control.app import open_database, open_prepared, prepare
from nanny_ops.control.db import schema
from nanny_ops.control.db.copy import is_sqlite_open
from nanny_ops.control.settings import Settings
from nanny_ops.control.settings_loader import load
from nanny_ops.errors import DatabaseEmpty, SettingsError
from nanny_ops.protocol.loss import Loss
from nanny_ops.protocol.text.clock import now

app = Noun("Upgrade, back up and restore the database.")
OLD_KEY = Loss(
    code="secret_key",
    text="Without the earlier secret key all sessions end, agents without a static token must register again, and "
    "the URLs of notifications and calendars, second factors and the teams' SSH keys cannot be read.",
)


@app.callback()
def database() -> None:
    """Manage the control plane's database."""


@app.command("upgrade")
def upgrade() -> None:
    """Migrate the database to this release; safe to repeat."""
    settings = load(os.environ, {})
    before = pairing.revision(settings)
    with closing(open_prepared(settings)) as opened:
        after = schema.current(opened)
    typer.echo(
        f"The database is at revision {after}." if before == after else f"Upgraded from {before or 'empty'} to {after}."
    )


@app.command("accept-key")
def accept_key() -> None:
    """Let the control plane start with its secret key although the database was used with another one.

    For a key that is lost or must be replaced; a missing key is made. Everybody signs in again, and agents without a
    static token are registered again.
    """
    settings = load(os.environ, {})
    if not pairing.require_database(settings) or _has_own_key(settings):
        typer.echo("The control plane starts with this secret key already; nothing was changed.")
        return
    if pairing.kind_of(settings) == "sqlite" and is_sqlite_open(settings.data_dir / DATABASE["sqlite"]):
        raise SettingsError("The control plane runs with the earlier key. Stop it first: systemctl stop nanny-ops")
    with losses.announced([OLD_KEY]), closing(open_database(settings)) as opened:
        prepare(opened)
        others = opened.write_now(lambda tx: pairing.accept_key(tx, settings, now()))
    typer.echo("The secret key is accepted." + (f" Give it also to {', '.join(others)}." if others else ""))


def _has_own_key(settings: Settings) -> bool:
    with closing(pairing.connect(settings)) as opened:
        return opened.read_now(lambda tx: pairing.has_own_key(tx, settings))


@app.command("backup")
def backup(as_json: AsJson = False) -> None:
    """Back up all data to backup_dir and delete old backups; the control plane may keep running."""
    try:
        made = copies.make(installation.find(os.environ), now())
    except DatabaseEmpty as error:
        typer.echo(f"nanny-ops: No backup was made or deleted. {error.message}", err=True)
        raise typer.Exit(exit_code.NO_DATA) from error
    for gap in made.gaps:
        typer.echo(gap, err=True)
    created, size, gone = made.file, made.size, made.deleted
    if as_json:
        typer.echo(json.dumps({"path": str(created), "size_bytes": size, "deleted_count": len(gone)}))
    else:
        typer.echo(f"{created} ({size} bytes)" + (f"; {len(gone)} old ones deleted" if gone else ""))


@app.command("restore")
def restore(
    file: Annotated[Path, typer.Argument(help="A backup that 'db backup' has written.")],
    force: Annotated[bool, typer.Option("--force", help="Replace existing data.")] = False,
) -> None:
    """Restore the data, and on a new machine the settings and the CA; stop the control plane first."""
    found = installation.find(os.environ)
    restored, planned = copies.restore(found, file, force=force)
    typer.echo(f"Restored the backup made on {restored.made_at} by release {restored.version}.")
    typer.echo("The control plane starts paused. Check its schedules, and then run 'nanny-ops resume'.")
    for note in planned.notes:
        typer.echo(note, err=True)
    if planned.url:
        _move_session(found.settings, planned)


def _move_session(former: Settings, planned: Plan) -> None:
    """Let root's command line follow the restored URL and CA."""
    path = credential.file(os.environ)
    kept = session.read_login(path)
    if kept is None or not root_login.is_roots(path) or not sign_in.is_own_url(former, kept.url):
        return
    trusted_ca.remember(os.environ, planned.url, planned.authority)
    session.write_login(path, replace(kept, url=planned.url))
