"""Add the columns that the spool of an earlier release lacks."""

import sqlite3

ADDED = {"claim": "TEXT NOT NULL DEFAULT ''", "lease": "INTEGER NOT NULL DEFAULT 0"}


def add_missing(db: sqlite3.Connection) -> None:
    """Add each missing column to the table of orders. Raises sqlite3.Error."""
    columns = {row[1] for row in db.execute("PRAGMA table_info(orders)")}
    for name, kind in ADDED.items():
        if name not in columns:
            db.execute(f"ALTER TABLE orders ADD COLUMN {name} {kind}")
