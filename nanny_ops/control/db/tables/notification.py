"""Notification targets and their queues."""

from sqlalchemy import (
    JSON,
    BigInteger,
    Boolean,
    Column,
    ForeignKey,
    Index,
    Integer,
    String,
    Table,
    Text,
    UniqueConstraint,
    false,
)

from nanny_ops.control.db.columns import Id, Instant, Sequence, metadata, team

#: ``sealed`` has the URL and the secret, ``last_seq`` the last event that was read. Nothing is sent before
#: ``not_before``: the end of the lease while ``claim`` is set, else of a pause. Messages that were tried before also
#: wait for ``retry_at``. ``refused`` has the addresses that the last attempt did not reach.
notification_targets = Table(
    "notification_targets",
    metadata,
    Column("id", Id, primary_key=True),
    team(),
    Column("name", String(64), nullable=False),
    Column("type", String(16), nullable=False),
    Column("address", Text, nullable=False),
    Column("sealed", Text, nullable=False),
    Column("rules", JSON, nullable=False),
    Column("events", JSON, nullable=False),
    Column("enabled", Boolean, nullable=False),
    Column("created_at", Instant, nullable=False),
    Column("last_seq", BigInteger, nullable=False),
    Column("not_before", Instant, nullable=False),
    Column("claim", String(32), nullable=False),
    Column("last_sent_at", Instant),
    Column("last_error", Text, nullable=False),
    Column("awaits_report", Boolean, nullable=False, server_default=false()),
    Column("refused", JSON, nullable=False, server_default="[]"),
    Column("retry_at", Instant),
    Column("probes", Boolean, nullable=False, server_default=false()),
    UniqueConstraint("team_id", "name"),
)

notification_deliveries = Table(
    "notification_deliveries",
    metadata,
    Column("seq", Sequence, primary_key=True),
    Column("target_id", Id, ForeignKey("notification_targets.id", ondelete="CASCADE"), nullable=False),
    Column("status", String(16), nullable=False),
    Column("attempts", Integer, nullable=False),
    Column("error", Text, nullable=False),
    Column("created_at", Instant, nullable=False, index=True),
    Column("sent_at", Instant),
    Column("message", JSON, nullable=False),
    Column("answers", JSON, nullable=False, server_default="{}"),
    Column("deferred_until", Instant),
    Index("ix_notification_deliveries_target_id_status_seq", "target_id", "status", "seq"),
)

#: What is failing now, for the rule that reports changes of state; and the last cause found on each machine.
notification_failures = Table(
    "notification_failures",
    metadata,
    Column("target_id", Id, ForeignKey("notification_targets.id", ondelete="CASCADE"), primary_key=True),
    Column("subject", String(64), primary_key=True),
)

#: The security fixes that a team has been told of; a row goes with a later announcement once its fix waits nowhere.
announced_fixes = Table(
    "announced_fixes",
    metadata,
    Column("team_id", Id, ForeignKey("teams.id"), primary_key=True),
    Column("name", String(255), primary_key=True),
    Column("version", String(255), primary_key=True),
    Column("at", Instant, nullable=False),
)
