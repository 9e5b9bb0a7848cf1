"""Backup and restore of a control plane's data: ``nanny-ops db backup`` and ``db restore``."""

import errno
import os
import stat
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from nanny_ops import __version__
from nanny_ops.cli.operator.server.recovery import restored_files, saved_files
from nanny_ops.cli.operator.server.recovery.installation import Installation
from nanny_ops.cli.operator.server.recovery.kept_file import BEFORE, keep_database, make_room
from nanny_ops.cli.operator.server.recovery.restored_files import Plan
from nanny_ops.cli.operator.server.serve import bind
from nanny_ops.cli.terminal import losses
from nanny_ops.cli.terminal.table import warn
from nanny_ops.control.admin import backup, pairing, planes, restore_notice
from nanny_ops.control.admin.backup import DATA, DATABASE, HOME, Manifest
from nanny_ops.control.db import schema, storage_fault
from nanny_ops.control.db.copy import check_sqlite, copy_sqlite, is_sqlite_open, postgres_environ
from nanny_ops.control.playbooks.folder import Folders
from nanny_ops.control.playbooks.store import playbook_run_store
from nanny_ops.control.settings import Settings
from nanny_ops.errors import DatabaseEmpty, MachineError, SettingsError
from nanny_ops.machine.run import run
from nanny_ops.protocol.loss import Loss
from nanny_ops.protocol.text import clock
from nanny_ops.protocol.text.clock import stamp

#: Seconds for PostgreSQL's own programs.
DEADLINE = 7200.0
#: In the data directory: the backups that the service's account makes while ``backup_dir`` is root's.
OWN_BACKUPS = "backups"
#: Also drop what a newer release has added: it would reference the replaced tables and break its next upgrade.
DROP_ALL = """SET client_min_messages = warning; DO $$ DECLARE found text; BEGIN
FOR found IN SELECT oid::regclass FROM pg_class WHERE relkind IN ('r', 'p') AND relispartition IS FALSE
    AND relnamespace = current_schema()::regnamespace AND relowner = current_user::regrole
LOOP EXECUTE 'DROP TABLE ' || found || ' CASCADE'; END LOOP;
FOR found IN SELECT oid::regprocedure FROM pg_proc
    WHERE pronamespace = current_schema()::regnamespace AND proowner = current_user::regrole
    AND NOT EXISTS (SELECT 1 FROM pg_depend WHERE objid = pg_proc.oid AND deptype = 'e')
LOOP EXECUTE 'DROP ROUTINE ' || found || ' CASCADE'; END LOOP; END $$"""


@dataclass(frozen=True)
class Made:
    """A new backup, the old ones that were deleted, and sentences on what it lacks."""

    file: Path
    size: int
    deleted: list[Path]
    gaps: list[str]


def make(installation: Installation, now: datetime) -> Made:
    """Write a backup, also while the control plane runs, and delete the oldest. Raises SettingsError, MachineError."""
    settings, as_service = installation.settings, installation.as_service
    is_shut_out = _is_shut_out(settings.backup_dir)
    with as_service():
        revision = pairing.require_database(settings)
        if not revision:
            raise DatabaseEmpty
        if not is_shut_out:  # the service cannot read a key in /etc/credstore, and displaces none of root's backups
            pairing.require_key(settings)
    directory = settings.data_dir / OWN_BACKUPS if is_shut_out else settings.backup_dir
    with suppress(PermissionError), as_service():  # the service looks there for the time of the last backup
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    is_private = _keeps_secrets(installation)
    if is_shut_out:
        gap = (
            f"Only root may write to {settings.backup_dir}, so this backup is in {directory}, and lacks the settings "
            "and the CA. For a whole one, run 'nanny-ops-admin db backup' as root."
        )
        saved = saved_files.Collection(gaps=[gap])
    elif is_private:
        saved = saved_files.collect(installation)
    else:
        gap = f"The backup lacks the settings and the CA, since root cannot have a private file in {directory}."
        saved = saved_files.Collection(gaps=[gap])
    with _scratch(installation, ".making-", directory) as scratch, nullcontext() if is_private else as_service():
        database, target = scratch / DATABASE[pairing.kind_of(settings)], directory / backup.file_name(now)
        with as_service():
            _copy(settings, database)
            if pairing.kind_of(settings) == "sqlite":
                _require_whole(database)
        manifest = Manifest(version=__version__, revision=revision, kind=pairing.kind_of(settings), made_at=stamp(now))
        backup.pack(target, manifest, database, settings.data_dir, machine_files=saved.files, as_service=as_service)
        deleted, notes = _rotate(target, revision, settings.backup_keep)
        return Made(target, target.stat().st_size, deleted, [*saved.gaps, *notes])


def _rotate(newest: Path, revision: str, keep: int) -> tuple[list[Path], list[str]]:
    """Delete the oldest backups; return them, and a sentence on those of another data directory, which stay.

    A control plane that has lost its whole data directory starts as a new one, and only those backups have its data.
    The newest backup of the previous data format stays too, since no other can undo the upgrade.
    """
    surplus = backup.surplus(newest.parent, keep)
    own = backup.home_of(newest) if surplus else b""
    foreign = [old for old in surplus if backup.home_of(old) not in (own, b"")]
    deleted = [old for old in surplus if old not in foreign]
    # Reading a revision unpacks the whole file. Of the backups that stay, the oldest is enough to tell.
    candidates = [*deleted, backup.in_directory(newest.parent)[len(surplus)]] if deleted else []
    previous = next((old for old in reversed(candidates) if backup.revision_of(old) not in (revision, "")), None)
    deleted = [old for old in deleted if old != previous]
    for old in deleted:
        old.unlink(missing_ok=True)
    if not foreign:
        return deleted, []
    return deleted, [f"Backups of another installation stay until you delete them: {', '.join(map(str, foreign))}"]


def restore(installation: Installation, file: Path, *, force: bool) -> tuple[Manifest, Plan]:
    """Restore a backup; return its manifest, and what the machine got. Existing data is replaced only with ``force``.

    Raises SettingsError if the control plane is running, or the backup is damaged or from a newer release.
    """
    settings, as_service = installation.settings, installation.as_service
    _require_stopped(installation)
    with as_service():
        settings.data_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
    with _scratch(installation, ".restoring-", settings.data_dir) as tree:
        unpacked = backup.unpack(file, tree, as_service)
        _fits(settings, unpacked, file)
        planned = restored_files.plan(installation, unpacked, force=force)
        with as_service():
            keys = _replaced_keys(settings.data_dir, tree / DATA)
            notice = restore_notice.before_restore(settings, unpacked.made_at, clock.now())
        lost = [*_replaced(settings, unpacked), *_ended(notice), *_replaced_files(planned, keys)] if force else []
        with losses.announced(lost), as_service():
            if unpacked.kind == "sqlite":
                _restore_sqlite(settings.data_dir, tree / DATABASE["sqlite"], force=force)
            else:
                _restore_postgres(settings, tree / DATABASE["postgresql"], force=force)
            for key in keys:  # the replaced database and its agents need them
                key.rename(make_room(key))
            _restore_data(settings.data_dir, tree / DATA)
            if DATA + HOME in unpacked.files:
                _keep_from_running(settings)
            restore_notice.leave(settings.data_dir, notice)
    restored_files.carry_out(installation, planned)
    return unpacked, planned


def _require_stopped(installation: Installation) -> None:
    """Raise SettingsError if a control plane runs: it would go on with the replaced file, and lose its writes."""
    settings, advice = installation.settings, "Stop the control plane first: systemctl stop nanny-ops"
    try:
        bind(settings).close()
    except SettingsError as error:
        # No control plane runs on an address that this machine lacks.
        code = error.__cause__.errno if isinstance(error.__cause__, OSError) else None
        if code == errno.EADDRINUSE:
            raise SettingsError(f"{error.message} {advice}") from error
        if code != errno.EADDRNOTAVAIL:
            raise SettingsError(f"{error.message} Check the settings host and port, and restore as root.") from error
    present = settings.data_dir / DATABASE["sqlite"]
    with installation.as_service():
        if pairing.kind_of(settings) == "sqlite" and is_sqlite_open(present):  # such as after "serve --port"
            raise SettingsError(f"Another program has {present} open. {advice}")


def _is_shut_out(directory: Path) -> bool:
    """Return whether the caller is the service, and may only list root's directory, which was its own up to 0.5.0.

    It must not write there: its files would displace root's, and a restore from the node's copies would trust them.
    """
    if os.geteuid() == 0 or not directory.is_dir():
        return False
    found = directory.stat()
    return (found.st_uid, found.st_gid) == (0, os.getegid()) and not os.access(directory, os.W_OK)


def _keeps_secrets(installation: Installation) -> bool:
    """Return whether root can write a backup that the service cannot read; a network share may not allow that."""
    if installation.service is None:
        return True
    try:
        with tempfile.TemporaryFile(dir=installation.settings.backup_dir) as probe:
            found = os.fstat(probe.fileno())
    except PermissionError:
        return False
    return found.st_uid != installation.service.uid and not found.st_mode & (stat.S_IRWXG | stat.S_IRWXO)


@contextmanager
def _scratch(installation: Installation, prefix: str, parent: Path) -> Iterator[Path]:
    """Yield a temporary directory of the service; in the data directory if it cannot write to ``parent``."""
    with installation.as_service():
        if not os.access(parent, os.W_OK):
            parent = installation.settings.data_dir
        directory = tempfile.TemporaryDirectory(prefix=prefix, dir=parent)
    try:
        yield Path(directory.name)
    finally:
        with installation.as_service():
            directory.cleanup()


def _replaced(settings: Settings, manifest: Manifest) -> list[Loss]:
    text = f"The database loses all changes after {manifest.made_at}: tasks, reports, holds, exclusions and accounts."
    if manifest.kind != "sqlite":
        return [Loss(code="database", text=text, final=True)]
    present = settings.data_dir / DATABASE["sqlite"]
    kept = f"It is kept as {present}{BEFORE}; an earlier file of that name gets a number."
    return [Loss(code="database", text=f"{text} {kept}", names=[str(present)])] if present.exists() else []


def _ended(notice: restore_notice.Notice) -> list[Loss]:
    names = [name for of_team in notice.ended.values() for name in of_team]
    return [Loss(code="holds", text=restore_notice.sentence(names), names=names)] if names else []


def _replaced_keys(data_dir: Path, tree: Path) -> list[Path]:
    in_both = [name for name in backup.KEYS if (tree / name).exists() and (data_dir / name).exists()]
    return [data_dir / name for name in in_both if (data_dir / name).read_bytes() != (tree / name).read_bytes()]


def _replaced_files(planned: Plan, keys: list[Path]) -> list[Loss]:
    names = [str(key) for key in keys]
    names += [
        str(path)
        for path, file in planned.files.items()
        if path.exists() and (file is None or file.content != path.read_bytes())
    ]
    text = f"Files of this machine are replaced, and kept as *{BEFORE}: {', '.join(names)}."
    return [Loss(code="files", text=text, names=names)] if names else []


def _keep_from_running(settings: Settings) -> None:
    """Mark the open playbook runs as started: they may have run since the backup, and no run starts twice."""
    database, folders = pairing.connect(settings), Folders(settings.data_dir / "playbooks")
    try:
        run_ids = database.read_now(playbook_run_store.open_ids)
        if run_ids and not database.sqlite:  # also those of other control planes, which have no such mark
            database.write_now(lambda tx: playbook_run_store.claim(tx, run_ids, folders.home))
    finally:
        database.close()
    for folder in map(folders.of, run_ids):
        folder.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        folder.begin()


def _copy(settings: Settings, target: Path) -> None:
    if pairing.kind_of(settings) == "sqlite":
        copy_sqlite(settings.data_dir / DATABASE["sqlite"], target)
    else:
        _postgres(settings, ["pg_dump", "--format=custom", f"--file={target}"])


def _require_whole(copy: Path) -> None:
    """Raise SettingsError for a copy that a restore would refuse; such backups would displace the good ones."""
    try:
        check_sqlite(copy, "The database")
    except SettingsError as error:
        raise SettingsError(f"{error.message}\nNo backup was made or deleted. {storage_fault.AFTER_DAMAGE}") from error


def _fits(settings: Settings, manifest: Manifest, file: Path) -> None:
    if manifest.kind != pairing.kind_of(settings):
        raise SettingsError(
            f"{file} is of {manifest.kind}, and the settings name {pairing.kind_of(settings)}; change database_url."
        )
    if manifest.revision and not schema.is_known_revision(manifest.revision):
        raise SettingsError(f"{file} was made by release {manifest.version}, which is newer; install that one first.")


def _restore_sqlite(data_dir: Path, fresh: Path, *, force: bool) -> None:
    check_sqlite(fresh)
    present = data_dir / DATABASE["sqlite"]
    if present.exists() and not force:
        raise SettingsError(f"{present} already exists; --force replaces it and keeps it as *{BEFORE}.")
    if log := keep_database(present):
        warn(f"The newest changes of the replaced database are in its write-ahead log, which is kept as {log}.")
    for suffix in ("-wal", "-shm"):
        present.with_name(present.name + suffix).unlink(missing_ok=True)
    fresh.replace(present)


def _restore_postgres(settings: Settings, dump: Path, *, force: bool) -> None:
    if pairing.revision(settings) and not force:
        raise SettingsError(
            "The database has tables already; --force replaces them and everything else that its user owns there."
        )
    _require_alone(settings)
    script = dump.with_name("postgresql.sql")
    _postgres(settings, ["pg_restore", "--no-owner", "--no-privileges", f"--file={script}", str(dump)])
    whole = ["--no-psqlrc", "--quiet", "--single-transaction", "--set=ON_ERROR_STOP=1", "--output=/dev/null"]
    _postgres(settings, ["psql", *whole, f"--command={DROP_ALL}", f"--file={script}"])


def _require_alone(settings: Settings) -> None:
    database = pairing.connect(settings)
    try:
        database.read_now(lambda tx: planes.require_all_down(tx, settings, clock.now()))
    finally:
        database.close()


def _restore_data(data_dir: Path, tree: Path) -> None:
    for file in sorted(path for path in tree.rglob("*") if path.is_file()):
        target = data_dir / file.relative_to(tree)
        target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        file.replace(target)


def _postgres(settings: Settings, argv: list[str]) -> None:
    environ = postgres_environ(settings.database_url.get_secret_value())
    done = run(argv, timeout=DEADLINE, env={**os.environ, **environ})
    if done.exit_code != 0:
        stderr = done.stderr.decode(errors="replace").strip()[-1000:]
        raise MachineError(f"{argv[0]} failed{' (time is over)' if done.timed_out else ''}: {stderr}")
