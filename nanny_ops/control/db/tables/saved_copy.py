"""Copies of removed and changed objects, with which an act is undone."""

from sqlalchemy import Column, LargeBinary, String, Table

from nanny_ops.control.db.columns import Id, Instant, metadata, team

saved_copies = Table(
    "saved_copies",
    metadata,
    Column("id", Id, primary_key=True),
    team(),
    Column("kind", String(32), nullable=False),
    Column("name", String(255), nullable=False),
    Column("sealed", LargeBinary, nullable=False),
    Column("created_at", Instant, nullable=False),
)
