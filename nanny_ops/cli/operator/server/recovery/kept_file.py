"""How a restore keeps a file that it replaces."""

from contextlib import suppress
from itertools import count
from pathlib import Path

from nanny_ops.control.db.copy import copy_sqlite
from nanny_ops.errors import SettingsError

#: Suffix of a replaced file, which is kept until a user removes it.
BEFORE = ".before-restore"


def make_room(replaced: Path) -> Path:
    """Return the free path for the copy of a file. Raises OSError.

    An earlier copy gets a number: after the restore of a wrong backup, that copy alone has the newest data or key.
    """
    kept = replaced.with_name(replaced.name + BEFORE)
    if kept.exists():
        numbered = (kept.with_name(f"{kept.name}.{number}") for number in count(1))
        kept.rename(next(path for path in numbered if not path.exists()))
    return kept


def keep_database(replaced: Path) -> Path | None:
    """Keep a SQLite database; return the path of its write-ahead log if that is kept apart. Raises OSError."""
    if replaced.exists():
        kept = make_room(replaced)
        if replaced.stat().st_size:  # SQLite would delete the log of an empty file
            kept.touch(mode=0o600)
            with suppress(SettingsError):  # neither damage nor a disk that is too full for a copy may prevent a restore
                copy_sqlite(replaced, kept)
                return None
        replaced.replace(kept)
    log = replaced.with_name(f"{replaced.name}-wal")
    return log.rename(make_room(log)) if log.exists() else None
