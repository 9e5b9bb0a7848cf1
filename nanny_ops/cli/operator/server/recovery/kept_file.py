"""Where a restore keeps a file that it replaces."""

from itertools import count
from pathlib import Path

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
