"""What the control plane remembers about itself."""

from sqlalchemy import Boolean, Column, ForeignKey, String, Table, Text

from nanny_ops.control.db.columns import Id, Instant, metadata

#: Only for announcing each problem once; the problems themselves are always found anew.
installation_problems = Table(
    "installation_problems",
    metadata,
    Column("team_id", Id, ForeignKey("teams.id"), primary_key=True),
    Column("key", String(255), primary_key=True),
    Column("first_seen_at", Instant, nullable=False),
    Column("last_seen_at", Instant, nullable=False),
    Column("announced", Boolean, nullable=False),
)

installed_versions = Table(
    "installed_versions",
    metadata,
    Column("version", String(64), primary_key=True),
    Column("first_run_at", Instant, nullable=False),
)

#: A row whose ``until`` has passed is no pause any more.
pauses = Table(
    "pauses",
    metadata,
    Column("team_id", Id, ForeignKey("teams.id"), primary_key=True),
    Column("reason", Text, nullable=False),
    Column("created_by", Text, nullable=False),
    Column("created_at", Instant, nullable=False),
    Column("until", Instant),
)
