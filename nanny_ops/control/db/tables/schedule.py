"""Windows, schedules and their runs."""

from datetime import UTC, datetime

from sqlalchemy import JSON, Boolean, Column, Dialect, ForeignKey, Index, Integer, String, Table, Text, UniqueConstraint

from nanny_ops.control.db.columns import Id, Instant, instants, metadata, team

#: ``revision`` is a random number that changes with ``request``.
#: The end of a pause that has none, and the number that is stored for it, which is no valid time.
INDEFINITELY, _STORED_INDEFINITELY = datetime.max.replace(tzinfo=UTC), 2**62


class _OpenEnd(Instant):
    """A time, or INDEFINITELY."""

    cache_ok = True

    def process_bind_param(self, value: datetime | None, dialect: Dialect) -> int | None:
        return _STORED_INDEFINITELY if value == INDEFINITELY else super().process_bind_param(value, dialect)

    @staticmethod
    def read(value: int | None) -> datetime | None:
        return INDEFINITELY if value == _STORED_INDEFINITELY else Instant.read(value)


windows = Table(
    "windows",
    metadata,
    Column("id", Id, primary_key=True),
    team(),
    Column("name", String(64), nullable=False),
    Column("request", JSON, nullable=False),
    Column("revision", Integer, nullable=False),
    Column("created_by", Id, nullable=False),
    Column("created_at", Instant, nullable=False),
    Column("updated_at", Instant, nullable=False),
    UniqueConstraint("team_id", "name"),
)

window_calendars = Table(
    "window_calendars",
    metadata,
    Column("window_id", Id, ForeignKey("windows.id"), primary_key=True),
    Column("position", Integer, primary_key=True),
    Column("digest", String(64), nullable=False),
    Column("url", Text, nullable=False),
    Column("summary", String(255), nullable=False),
    Column("read_at", Instant, nullable=False),
    Column("known_until", Instant, nullable=False),
    Column("refresh_at", Instant, nullable=False, index=True),
    Column("error", Text, nullable=False),
    Column("events", JSON, nullable=False),
    Column("content", Text, nullable=False),
    Column("sealed", Text, nullable=False, server_default=""),
    Column("note", Text),
)

schedules = Table(
    "schedules",
    metadata,
    Column("id", Id, primary_key=True),
    team(),
    Column("name", String(64), nullable=False),
    Column("window_id", Id, ForeignKey("windows.id"), nullable=False, index=True),
    Column("request", JSON, nullable=False),
    Column("revision", Integer, nullable=False),
    Column("offline", Boolean, nullable=False),
    Column("created_by", Id, nullable=False),
    Column("created_at", Instant, nullable=False),
    Column("updated_by", Id, nullable=False),
    Column("updated_at", Instant, nullable=False),
    Column("checked_at", Instant, nullable=False, index=True),
    Column("due_at", _OpenEnd, index=True),
    *instants("start_at", "next_at", "last_at", "skip_at", "prepared_for"),
    Column("paused_until", _OpenEnd),
    Column("missed", Integer, nullable=False),
    UniqueConstraint("team_id", "name"),
    Index("ix_schedules_team_id_offline", "team_id", "offline"),
)

#: The unique ``occurrence`` lets a window open only once, whatever the clocks do.
schedule_runs = Table(
    "schedule_runs",
    metadata,
    Column("id", Id, primary_key=True),
    team(),
    # No foreign key: a run is also its report, which outlives the schedule.
    Column("schedule_id", Id, nullable=False),
    Column("name", String(64), nullable=False),
    Column("occurrence", Instant),
    Column("start_at", Instant, nullable=False),
    Column("end_at", Instant, nullable=False, index=True),
    Column("is_open", Boolean, nullable=False),
    Column("state", String(16), nullable=False),
    Column("reason", Text, nullable=False),
    Column("order_id", Id, nullable=False),
    UniqueConstraint("schedule_id", "occurrence"),
    Index("ix_schedule_runs_schedule_id_start_at", "schedule_id", "start_at"),
    Index("ix_schedule_runs_schedule_id_is_open", "schedule_id", "is_open"),
)

#: No foreign key to the schedule: an agent may report after its schedule was deleted.
offline_orders = Table(
    "offline_orders",
    metadata,
    Column("id", Id, primary_key=True),
    team(),
    Column("agent_id", Id, nullable=False, index=True),
    Column("schedule_id", Id, nullable=False),
    Column("occurrence", Instant, nullable=False, index=True),
    Column("place", String(255), nullable=False),
    Column("draft", JSON, nullable=False),
)
