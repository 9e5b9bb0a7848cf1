"""Cached answers of models, with each team's options and counters."""

from sqlalchemy import JSON, BigInteger, Boolean, Column, Integer, PrimaryKeyConstraint, String, Table

from nanny_ops.control.db.columns import Instant, metadata, team

#: A row without ``answer`` is the lease of the control plane that is asking the model.
llm_cache = Table(
    "llm_cache",
    metadata,
    Column("key", String(64), primary_key=True),
    team(),
    Column("config", String(32), nullable=False),
    Column("expires_at", Instant, nullable=False, index=True),
    Column("answer", JSON(none_as_null=True)),
)

llm_cache_counts = Table(
    "llm_cache_counts",
    metadata,
    team(),
    Column("config", String(32), nullable=False),
    Column("hits", BigInteger, nullable=False),
    Column("misses", BigInteger, nullable=False),
    PrimaryKeyConstraint("team_id", "config"),
)

llm_cache_options = Table(
    "llm_cache_options",
    metadata,
    team(),
    Column("enabled", Boolean, nullable=False),
    Column("ttl", Integer, nullable=False),
    PrimaryKeyConstraint("team_id"),
)
