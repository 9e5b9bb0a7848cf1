"""Upgrade a database: the missing revisions, and then each step that its former revision needs."""

from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.migrations import (
    calendar_urls,
    earlier_changes,
    held_version_rows,
    old_verdicts,
    open_searches,
    skipped_counts,
)

#: Each step with the first revision that does not need it, in the order in which they run.
STEPS = (
    ("0070", held_version_rows.fill),
    ("0070", held_version_rows.convert_copies),
    ("0048", old_verdicts.fill_in),
    ("0067", calendar_urls.encrypt),
    ("0067", open_searches.abort),
    ("0074", earlier_changes.fill),
    ("0074", skipped_counts.without_holds),
)


def upgrade(database: Database) -> str:
    """Migrate a database, which must have its own secret key, and return the newest revision's name."""
    return schema.upgrade(database, _finish)


def _finish(tx: Tx, before: str) -> None:
    for since, step in STEPS:
        if before < since:
            step(tx)
