"""Playbook runs become orders without an agent; guests are listed without being sorted."""

from datetime import UTC, datetime, timedelta
from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0028"
down_revision = "0027"
branch_labels = None
depends_on = None

#: The expiry of orders that do not expire: the year 9999.
NEVER = 253_370_764_800_000_000
#: Columns that keep their names: as columns, in the request, and in the result.
COLUMNS = ("id", "team_id", "status", "outcome", "reason", "created_by", "created_at", "started_at")
REQUEST = ("playbook", "origin", "digest", "vars", "unchecked_reason", "timeout_seconds")
RESULT = ("hosts", "excluded", "exit_code", "events", "left_out")


def upgrade() -> None:
    connection = op.get_bind()
    _allow_no_agent(connection)
    runs, orders, events = (
        sa.Table(name, sa.MetaData(), autoload_with=connection, resolve_fks=False)
        for name in ("playbook_runs", "operations", "order_events")
    )
    for run in connection.execute(sa.select(runs).order_by(runs.c.created_at)).mappings().all():
        connection.execute(sa.insert(orders), _to_order(run))
        status = {name: run[name] for name in ("status", "outcome", "reason")}
        at = run["ended_at"] or run["started_at"] or run["created_at"]
        event = {"order_id": run["id"], "team_id": run["team_id"], "type": "status", "data": status, "at": at}
        connection.execute(sa.insert(events), event)
    op.drop_table("playbook_runs")
    op.create_index("ix_guests_team_id_vmid_id", "guests", ["team_id", "vmid", "id"])


def downgrade() -> None:
    raise RuntimeError("Revision 0028 cannot be undone; restore a backup.")


def _allow_no_agent(connection: sa.Connection) -> None:
    """Drop NOT NULL from ``operations.agent_id``.

    SQLite has no statement for it, and a table that foreign keys refer to cannot be rebuilt within a transaction. The
    stored rows do not change, so the definition is edited in place and the schema's version is raised.
    """
    if connection.dialect.name != "sqlite":
        op.alter_column("operations", "agent_id", nullable=True)
        return
    version = connection.exec_driver_sql("PRAGMA schema_version").scalar_one()
    connection.exec_driver_sql("PRAGMA writable_schema=ON")
    connection.exec_driver_sql(
        "UPDATE sqlite_master SET sql = replace(sql, 'agent_id VARCHAR(64) NOT NULL', 'agent_id VARCHAR(64)')"
        " WHERE type = 'table' AND name = 'operations'"
    )
    connection.exec_driver_sql(f"PRAGMA schema_version={version + 1}")
    connection.exec_driver_sql("PRAGMA writable_schema=RESET")


def _to_order(run: Any) -> dict[str, Any]:
    return {
        **{name: run[name] for name in COLUMNS},
        "kind": "playbook",
        "target": "fleet",
        "script_id": run["playbook"],
        "claim": run["home"],
        "lease_token": 0,
        "updated_at": run["ended_at"] or run["followed_at"] or run["created_at"],
        "expires_at": NEVER,
        "finished_at": run["ended_at"],
        "request": {
            **{name: run[name] for name in REQUEST},
            "fingerprint": run["subject"],
            "limit": run["only"],
            "new_hosts": run["added"].get("hosts", {}),
            "host_keys": run["added"].get("keys", []),
            "check": run["checking"],
            "checked_by": run["checked_by"] or "",
        },
        "result": {**{name: run[name] for name in RESULT}, "cancel_requested_at": _stamp(run["cancel_at"])},
    }


def _stamp(micros: int | None) -> str | None:
    if micros is None:
        return None
    instant = datetime(1970, 1, 1, tzinfo=UTC) + timedelta(microseconds=micros)
    return instant.isoformat(timespec="milliseconds").replace("+00:00", "Z")
