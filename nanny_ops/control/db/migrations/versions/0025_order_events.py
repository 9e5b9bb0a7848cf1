"""One event log for all orders: what has happened to each is written into it, with the positions of playbook events."""

import json
from collections.abc import Iterator
from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0025"
down_revision = "0024"
branch_labels = None
depends_on = None

#: Orders converted at once.
PAGE = 500
ENDED = frozenset({"completed", "failed", "cancelled", "expired"})
EVENTS = sa.table(
    "order_events", *(sa.column(name) for name in ("seq", "order_id", "team_id", "type")),
    sa.column("data", sa.JSON), sa.column("at"),
)  # fmt: skip
#: The rest of an output, however long it is.
REST = {"offset": 0, "size": None}
Event = tuple[str, dict[str, Any], int]


def upgrade() -> None:
    op.create_table(
        "order_events",
        sa.Column("seq", sa.BigInteger().with_variant(sa.Integer(), "sqlite"), autoincrement=True, nullable=False),
        sa.Column("order_id", sa.String(length=64), nullable=False),
        sa.Column("team_id", sa.String(length=64), nullable=False),
        sa.Column("type", sa.String(length=32), nullable=False),
        sa.Column("data", sa.JSON(), nullable=False),
        sa.Column("at", sa.BigInteger(), nullable=False),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name=op.f("fk_order_events_team_id")),
        sa.PrimaryKeyConstraint("seq", name=op.f("pk_order_events")),
        sqlite_autoincrement=True,
    )
    connection = op.get_bind()
    _move_playbook_events(connection)
    _convert_orders(connection)
    op.create_index("ix_order_events_order_id_seq", "order_events", ["order_id", "seq"])
    op.drop_table("job_steps")


def downgrade() -> None:
    op.create_table(
        "job_steps",
        sa.Column("operation_id", sa.String(length=64), nullable=False),
        sa.Column("team_id", sa.String(length=64), nullable=False),
        sa.Column("body", sa.JSON(), nullable=False),
        sa.Column("at", sa.BigInteger(), nullable=False),
        sa.ForeignKeyConstraint(["operation_id"], ["operations.id"], name=op.f("fk_job_steps_operation_id")),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name=op.f("fk_job_steps_team_id")),
        sa.PrimaryKeyConstraint("operation_id", name=op.f("pk_job_steps")),
    )
    op.drop_table("order_events")


def _move_playbook_events(connection: sa.Connection) -> None:
    """Keep the numbers of playbook events, which clients have as positions, and count on behind all of them."""
    events = sa.table("events", *(sa.column(name) for name in ("seq", "team_id", "topic", "subject", "at")),
                      sa.column("payload", sa.JSON))  # fmt: skip
    of_runs = events.c.topic == "playbooks"
    last = connection.execute(sa.select(sa.func.max(events.c.seq))).scalar() or 0
    found = connection.execute(sa.select(events).where(of_runs).order_by(events.c.seq)).mappings()
    for rows in found.partitions(PAGE):
        connection.execute(
            sa.insert(EVENTS),
            [
                {
                    "seq": row["seq"],
                    "order_id": row["subject"].removeprefix("playbook:"),
                    "team_id": row["team_id"],
                    "type": "playbook",
                    "data": row["payload"]["record"],
                    "at": row["at"],
                }
                for row in rows
            ],
        )
    connection.execute(sa.delete(events).where(of_runs))
    if connection.dialect.name == "postgresql":
        connection.execute(
            sa.text("SELECT setval(pg_get_serial_sequence('order_events', 'seq'), :last)"), {"last": last + 1}
        )
    else:
        connection.execute(sa.text("DELETE FROM sqlite_sequence WHERE name = 'order_events'"))
        connection.execute(sa.text("INSERT INTO sqlite_sequence VALUES ('order_events', :last)"), {"last": last})


def _convert_orders(connection: sa.Connection) -> None:
    """Write down what the rows of orders say of their past."""
    query = sa.text(
        "SELECT o.id, o.team_id, o.kind, o.status, o.outcome, o.reason, o.result, o.created_at, o.delivered_at,"
        " o.started_at, o.finished_at, o.silent_at, o.outputs_dropped_at, r.body AS report, s.body AS steps"
        " FROM operations o LEFT JOIN patch_reports r ON r.operation_id = o.id"
        " LEFT JOIN job_steps s ON s.operation_id = o.id WHERE o.id > :last ORDER BY o.id LIMIT :page"
    )
    last = ""
    while rows := connection.execute(query, {"last": last, "page": PAGE}).mappings().all():
        last = rows[-1]["id"]
        connection.execute(
            sa.insert(EVENTS),
            [
                {"order_id": row["id"], "team_id": row["team_id"], "type": kind, "data": data, "at": at}
                for row in rows
                for kind, data, at in _past(row)
            ],
        )


def _past(row: Any) -> Iterator[Event]:
    report, steps, result = (_json(row[name]) for name in ("report", "steps", "result"))
    known = (report.get("steps") if isinstance(report, dict) else None) or steps
    at = row["started_at"] or row["created_at"]
    moments = {"pending": row["created_at"], "delivered": row["delivered_at"], "running": row["started_at"]}
    for status, moment in moments.items():
        if moment is not None and status != row["status"]:
            yield "status", {"status": status}, moment
    if row["status"] not in ENDED:
        yield _present(row, moments.get(row["status"]))
    found = list(enumerate(known if isinstance(known, list) else [], 1))
    place = next((place for place, (_, step) in enumerate(found) if step["name"] == "script"), len(found))
    yield from (("step", {"number": number, **step}, at) for number, step in found[:place])
    if place < len(found):
        number, step = found[place]
        yield "step", {"number": number, **step, "outcome": "running", "reason": "", "duration_ms": 0}, at
    if row["status"] not in ENDED:
        return
    if row["kind"] == "patch" and row["started_at"] is not None and row["outputs_dropped_at"] is None:
        yield from ((stream, REST, at) for stream in ("stdout", "stderr"))
    yield from (("step", {"number": number, **step}, at) for number, step in found[place:])
    for past in result.get("history", ()) if isinstance(result, dict) else ():
        yield "status", {name: past[name] for name in ("status", "outcome", "reason")}, row["finished_at"] or at
    yield _present(row, row["finished_at"])


def _present(row: Any, at: int | None) -> Event:
    return "status", {name: row[name] for name in ("status", "outcome", "reason")}, at or row["created_at"]


def _json(value: Any) -> Any:
    """Read a column of JSON, which SQLite gives as text."""
    return json.loads(value) if isinstance(value, str) else value
