"""Tables of conversations."""

from sqlalchemy import JSON, Column, ForeignKey, Index, Integer, String, Table, Text

from nanny_ops.control.db.columns import Id, Instant, metadata, team

threads = Table(
    "threads",
    metadata,
    Column("id", Id, primary_key=True),
    team(),
    Column("owner_id", Id, nullable=False),
    Column("teams", Text, nullable=False),
    Column("chat_id", Id, nullable=False),
    Column("title", String(255), nullable=False),
    Column("metadata", JSON, nullable=False),
    Column("memory", JSON, nullable=False),
    Column("message_count", Integer, nullable=False),
    Column("created_at", Instant, nullable=False),
    Column("updated_at", Instant, nullable=False),
    Column("archived_at", Instant),
    Index("ix_threads_owner_id_created_at", "owner_id", "created_at"),
    Index("ix_threads_owner_id_chat_id", "owner_id", "chat_id"),
)

messages = Table(
    "messages",
    metadata,
    Column("thread_id", Id, ForeignKey("threads.id"), primary_key=True),
    Column("position", Integer, primary_key=True),
    team(),
    Column("id", Id, nullable=False),
    Column("run_key", Id, nullable=False),
    Column("role", String(16), nullable=False),
    Column("content", Text, nullable=False),
    Column("metadata", JSON, nullable=False),
    Column("created_at", Instant, nullable=False),
)

#: The private part of each order of the kind ``run``; the order itself is visible to its team.
runs = Table(
    "runs",
    metadata,
    Column("operation_id", Id, ForeignKey("operations.id"), primary_key=True),
    team(),
    Column("owner_id", Id, nullable=False),
    Column("key", Id, nullable=False),
    Column("thread_id", Id, ForeignKey("threads.id"), nullable=False, index=True),
    Column("message_id", Id, nullable=False),
    Column("step", Integer, nullable=False),
    Column("sub_agent", String(64), nullable=False),
    Column("state", JSON, nullable=False),
    Column("answer", JSON, nullable=False),
    Column("outcomes", JSON, nullable=False),
    Index("ix_runs_owner_id_key", "owner_id", "key", unique=True),
)
