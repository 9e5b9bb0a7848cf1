"""A database and its secret key belong together, so neither is made anew beside the other.

A new one would pass for sound, while agents are refused, no message leaves, and its backups displace the good ones.
"""

import shlex
from contextlib import closing, suppress
from datetime import datetime
from pathlib import Path

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.keyring import SECRET_FILE, Keyring, find_secret
from nanny_ops.control.accounts.store import audit_store
from nanny_ops.control.admin import planes
from nanny_ops.control.admin.backup import DATABASE, HOME, Kind, in_directory
from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database, Tx, sqlite_url
from nanny_ops.control.db.storage_fault import RESTORE
from nanny_ops.control.settings import Settings
from nanny_ops.errors import DatabaseEmpty, SettingsError


def kind_of(settings: Settings) -> Kind:
    """Return the kind of database that the settings name."""
    return "postgresql" if settings.database_url.get_secret_value() else "sqlite"


def connect(settings: Settings, keyring: Keyring | None = None) -> Database:
    """Return the database without making a key."""
    seal = (keyring or Keyring(_secret(settings))).seal
    return Database(settings.database_url.get_secret_value() or sqlite_url(settings.data_dir), seal=seal)


def revision(settings: Settings) -> str:
    """Return the database's revision; empty if it is missing or has no tables. Raises DatabaseUnreachable."""
    file = _sqlite_file(settings)
    if kind_of(settings) == "sqlite" and not (file.exists() and file.stat().st_size):
        return ""  # SQLite would make the file, and delete its write-ahead log
    with closing(connect(settings)) as database:
        return schema.require_readable(database)


def require_both(settings: Settings) -> None:
    """Raise SettingsError unless database and key belong together, or this is a first start; nothing is changed."""
    if require_database(settings):
        require_key(settings)


def require_database(settings: Settings) -> str:
    """Return the database's revision, which is empty before a first start. Raises DatabaseEmpty after a loss."""
    was_used = _was_used(settings)  # first, since another process may finish its first start meanwhile
    found = revision(settings)
    if was_used and not found:
        name = _sqlite_file(settings) if kind_of(settings) == "sqlite" else "that database_url names"
        raise DatabaseEmpty(
            f"The database {name} is missing or empty, although this control plane has had one.\n"
            f"Restore the last backup from {settings.backup_dir}: {_restore_command(settings)}\n"
            f"If the database is elsewhere, correct database_url. To begin without data, move {settings.data_dir} away."
        )
    return found


def require_key(settings: Settings) -> None:
    """Raise SettingsError if the database, which must exist, was used with another secret key."""
    with closing(connect(settings)) as database:
        database.read_now(lambda tx: check_key(tx, settings))


def check_key(tx: Tx, settings: Settings) -> None:
    """Do the same in a transaction."""
    if has_own_key(tx, settings):
        return
    file = settings.data_dir / SECRET_FILE
    if settings.secret_key.get_secret_value():
        fault = "The setting secret_key is not the key of this database."
    elif _secret(settings):
        fault = f"{file} is not the key of this database."
    else:
        fault = f"The secret key {file} is {'empty' if file.exists() else 'missing'}, and secret_key is not set."
    if others := [plane.place for plane in planes.known(tx) if plane.place != planes.place_of(settings)]:
        advice = (
            f"The database is also used by {others[0]}, and all control planes need the same key. Copy secret.key from "
            f"its data directory to {file} and leave secret_key unset, or set secret_key to the same value as there."
        )
    else:
        advice = _key_advice(settings)
    raise SettingsError(
        f"{fault}\n{advice}\nIf the key was changed on purpose or is permanently lost, stop all control planes and "
        "run 'nanny-ops-admin db accept-key'."
    )


def has_own_key(tx: Tx, settings: Settings) -> bool:
    """Return whether the database was last used with this secret key, or with none yet."""
    if known := planes.known(tx):
        fits = all(plane.secret_id == planes.secret_id(tx) for plane in known)
    elif audit_store.has_table(tx) and audit_store.has_head(tx):
        fits = audit_store.is_signed_with_own_key(tx)
    else:
        return True
    return fits and bool(_secret(settings))  # releases up to 0.6.0 took an empty file as a key


def accept_key(tx: Tx, settings: Settings, now: datetime) -> list[str]:
    """Make this secret key that of the database; return the other control planes that need it. Raises SettingsError."""
    others = planes.accept_secret(tx, settings, now) if kind_of(settings) == "postgresql" else []
    audit.note(tx, "secret_key.accept", "", now)  # which signs the head of the log with this key
    return others


def mark_used(settings: Settings) -> None:
    """Note in the data directory that its database has tables. The keys cannot tell: a first start makes them first."""
    mark = _mark(settings, kind_of(settings))
    if not mark.exists():
        mark.touch(mode=0o600)


def _key_advice(settings: Settings) -> str:
    """Return the ways to the right key. A restore is the last, since the data may be sound."""
    lines = [
        "Give this command the service's key: run it with nanny-ops-admin, or set NANNY_SECRET_KEY as the service does."
    ]
    if settings.secret_key.get_secret_value():
        lines.append(
            "If this is the service's unchanged key, a command of 0.6.0 or earlier may have run without it. Then run "
            "'nanny-ops-admin db accept-key' with this key; no data is lost."
        )
    lines.append(
        "If the service has lost its key, put a copy back. Only without a copy, restore the last backup from "
        f"{settings.backup_dir}, which discards all newer data: {_restore_command(settings)}"
    )
    return "\n".join(lines)


def _restore_command(settings: Settings) -> str:
    with suppress(OSError):
        if backups := in_directory(settings.backup_dir):
            return f"{RESTORE} {shlex.quote(str(backups[-1]))}"
    return f"{RESTORE} FILE"


def _was_used(settings: Settings) -> bool:
    if kind_of(settings) == "postgresql" and _sqlite_file(settings).exists():  # a change to PostgreSQL begins empty
        return _mark(settings, "postgresql").exists()
    # Backups and releases up to 0.6.0 have no mark, but the id that a data directory gets once it has served.
    return (settings.data_dir / HOME).exists() or any(_mark(settings, kind).exists() for kind in DATABASE)


def _secret(settings: Settings) -> bytes:
    return find_secret(settings.data_dir, settings.secret_key.get_secret_value())


def _sqlite_file(settings: Settings) -> Path:
    return settings.data_dir / DATABASE["sqlite"]


def _mark(settings: Settings, kind: Kind) -> Path:
    return settings.data_dir / f"used-with-{kind}"
