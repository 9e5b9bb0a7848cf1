"""Tables around patch orders: held packages, paused nodes, patch status, events of orders."""

from sqlalchemy import JSON, Boolean, Column, ForeignKey, Index, Integer, String, Table, Text, false

from nanny_ops.control.db.columns import Id, Instant, Sequence, instants, metadata
from nanny_ops.control.db.columns import team as team_column

#: Packages that are held back. ``object`` is a tag, an agent's id or our id of a guest, as ``scope`` says.
package_exceptions = Table(
    "package_exceptions",
    metadata,
    Column("id", Id, primary_key=True),
    team_column(),
    Column("scope", String(16), nullable=False),
    Column("object", String(255), nullable=False),
    Column("package", String(255), nullable=False),
    Column("reason", Text, nullable=False),
    Column("created_by", Id, nullable=False),
    Column("created_at", Instant, nullable=False),
    *instants("expires_at", "removed_at"),
    Column("by_admin", Boolean, nullable=False, server_default=false()),
    Index("ix_package_exceptions_team_id_scope", "team_id", "scope"),
)

#: Technical failures of an agent in a row, the instant of the last, and since when the node is paused.
breakers = Table(
    "breakers",
    metadata,
    Column("agent_id", Id, ForeignKey("agents.id"), primary_key=True),
    team_column(),
    Column("failures", Integer, nullable=False),
    Column("reason", Text, nullable=False),
    Column("failed_at", Instant, nullable=False),
    *instants("opened_at"),
)

#: One row for each host and guest that was ever scanned, successfully or not; ``scope`` is a cluster or a standalone
#: agent.
upkeep = Table(
    "upkeep",
    metadata,
    Column("scope", Id, primary_key=True),
    Column("target", String(128), primary_key=True),
    team_column(),
    *instants("looked_at"),
    Column("operation_id", Id),
    Column("agent_id", Id),
    *instants("tried_at"),
    Column("trouble", Text, nullable=False),
    Column("body", JSON, nullable=False),
    Column("trouble_outcome", String(32)),
    Column("images", JSON(none_as_null=True)),
    Column("applications", JSON(none_as_null=True)),
    Index("ix_upkeep_team_id", "team_id"),
)

#: The versions that a target holds or has released after failures; see ``failures/version_table.py``. The rows
#: belong to the target's row of ``upkeep``, and move with it. ``position`` puts the likeliest suspect first.
held_versions = Table(
    "held_versions",
    metadata,
    Column("scope", Id, primary_key=True),
    Column("target", String(128), primary_key=True),
    Column("position", Integer, primary_key=True, autoincrement=False),
    Column("team_id", Id, nullable=False),
    Column("package", Text, nullable=False),
    Column("version", Text, nullable=False),
    Column("evidence", String(16), nullable=False),
    Column("state", String(16), nullable=False),
    Column("undone_by", String(16), nullable=False),
    Column("is_local", Boolean, nullable=False),
    Column("has_proof", Boolean, nullable=False),
    Column("group_name", Text, nullable=False),
)

#: Events of an order, for its followers; kept as long as the order. ``seq`` counts over all orders.
order_events = Table(
    "order_events",
    metadata,
    Column("seq", Sequence, primary_key=True, autoincrement=True),
    Column("order_id", Id, nullable=False),
    team_column(),
    Column("type", String(32), nullable=False),
    Column("data", JSON, nullable=False),
    Column("at", Instant, nullable=False),
    Index("ix_order_events_order_id_seq", "order_id", "seq"),
    sqlite_autoincrement=True,
)
