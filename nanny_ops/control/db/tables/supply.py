"""The supply catalog."""

from sqlalchemy import JSON, Column, Integer, String, Table, UniqueConstraint

from nanny_ops.control.db.columns import metadata, team

supply_options = Table(
    "supply_options",
    metadata,
    Column("id", Integer, primary_key=True, autoincrement=True),
    team(),
    Column("name", String(255), nullable=False),
    Column("type", String(64), nullable=False),
    Column("specifications", JSON, nullable=False),
    Column("pricing", JSON, nullable=False),
    UniqueConstraint("team_id", "name"),
    sqlite_autoincrement=True,
)
