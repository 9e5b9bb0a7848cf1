"""Each batch becomes a rollout that has ended. It keeps its ID, which the audit log and conversations name.

A rollout that has ended lets no task begin. So a task that is still open leaves its batch and goes on as a single task,
for which the same rules apply as before.
"""

from collections import Counter
from collections.abc import Sequence
from fnmatch import fnmatchcase
from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0068"
down_revision = "0067"
branch_labels = None
depends_on = None

OPEN = ("pending", "delivered", "running")
#: The state of a target by the status of its task; it has failed with any other.
STATES = {"completed": "succeeded", "cancelled": "skipped"}
STILL_OPEN = "The task had not ended at the upgrade, and went on as a single task."
#: The events that take the place of those of batches in the lists of notification targets.
EVENTS = {"batch.placed": "rollout.created", "batch.cancelled": "rollout.aborting"}
NEVER = 253_370_764_800_000_000
Row = sa.Row[Any]


def upgrade() -> None:
    connection, tables = op.get_bind(), sa.MetaData()
    names = ("patch_batches", "operations", "rollouts", "rollout_targets", "agents", "notification_targets")
    batches, operations, rollouts, targets, agents, subscribers = (_table(tables, name) for name in names)
    scopes = {
        row.id: row.cluster_pk or row.id for row in connection.execute(sa.select(agents.c.id, agents.c.cluster_pk))
    }
    for batch in connection.execute(sa.select(batches)).all():
        own = sa.select(operations).where(operations.c.batch_id == batch.id)
        tasks = connection.execute(own.order_by(operations.c.created_at, operations.c.id)).all()
        rows = [_target(batch, number, task, scopes[task.agent_id]) for number, task in enumerate(tasks)]
        connection.execute(operations.insert().values(_order(batch, tasks, Counter(row["state"] for row in rows))))
        connection.execute(rollouts.insert().values(_progress(batch, len(rows))))
        if rows:
            connection.execute(targets.insert(), rows)
    has_ended = operations.c.batch_id.in_(sa.select(batches.c.id)) & operations.c.status.not_in(OPEN)
    connection.execute(operations.update().where(has_ended).values(parent_id=operations.c.batch_id))
    for key, patterns in connection.execute(sa.select(subscribers.c.id, subscribers.c.events)).all():
        if (events := _events(patterns)) != patterns:
            connection.execute(subscribers.update().where(subscribers.c.id == key).values(events=events))
    op.drop_index(op.f("ix_operations_batch_id"), table_name="operations")
    op.drop_column("operations", "batch_id")
    op.drop_table("patch_batches")


def downgrade() -> None:
    op.add_column("operations", sa.Column("batch_id", sa.String(length=64), nullable=True))
    op.create_index(op.f("ix_operations_batch_id"), "operations", ["batch_id"], unique=False)
    op.create_table(
        "patch_batches",
        sa.Column("id", sa.String(length=64), nullable=False),
        sa.Column("team_id", sa.String(length=64), nullable=False),
        sa.Column("request", sa.JSON(), nullable=False),
        sa.Column("skipped", sa.JSON(), nullable=False),
        sa.Column("placed", sa.Integer(), nullable=False),
        sa.Column("created_by", sa.String(length=64), nullable=False),
        sa.Column("created_at", sa.BigInteger(), nullable=False),
        sa.Column("cancelled_at", sa.BigInteger(), nullable=True),
        sa.Column("request_key", sa.String(length=64), nullable=True),
        sa.Column("request_digest", sa.String(length=64), nullable=True),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name=op.f("fk_patch_batches_team_id_teams")),
        sa.PrimaryKeyConstraint("id", name=op.f("pk_patch_batches")),
    )
    op.create_index(op.f("ix_patch_batches_request_key"), "patch_batches", ["request_key"], unique=False)
    op.create_index("ix_patch_batches_team_id_created_at", "patch_batches", ["team_id", "created_at"], unique=False)


def _table(tables: sa.MetaData, name: str) -> sa.Table:
    """Return a table as it is at this revision; Python's None is written as SQL's NULL also in a JSON column."""
    columns = [
        sa.Column(one["name"], sa.JSON(none_as_null=True) if isinstance(one["type"], sa.JSON) else one["type"])
        for one in sa.inspect(op.get_bind()).get_columns(name)
    ]
    return sa.Table(name, tables, *columns)


def _order(batch: Row, tasks: Sequence[Row], counts: Counter[str]) -> dict[str, Any]:
    status, outcome = ("failed", "partial") if counts["failed"] else ("completed", "ok")
    if batch.cancelled_at is not None:
        status = outcome = "cancelled"
    ended_at = max([batch.cancelled_at or batch.created_at, *(task.finished_at or task.updated_at for task in tasks)])
    request = {
        "name": _name(batch),
        "policy": batch.request["order"] | {"expires_at": ""},
        "select": batch.request["select"],
        "exclude": batch.request["exclude"],
        "all": not any(batch.request["select"].values()),
        "team_id": batch.team_id,
        "by_hand": True,
    }
    return {
        "id": batch.id,
        "team_id": batch.team_id,
        "kind": "rollout",
        "status": status,
        "outcome": outcome,
        "reason": (", ".join(f"{number} {state}" for state, number in counts.most_common()) or "No target") + ".",
        "target": "fleet",
        "request": request,
        "result": {"counts": dict(counts)},
        "created_by": batch.created_by,
        "created_at": batch.created_at,
        "started_at": batch.created_at,
        "updated_at": ended_at,
        "finished_at": ended_at,
        "expires_at": NEVER,
        "lease_token": 0,
    }


def _name(batch: Row) -> str:
    return f"{batch.placed} target{'' if batch.placed == 1 else 's'}"


def _progress(batch: Row, size: int) -> dict[str, Any]:
    ring = {"name": "all", "concurrency": 4, "bake_seconds": 0, "error_budget": size, "accept": [], "started": True}
    return {
        "operation_id": batch.id,
        "team_id": batch.team_id,
        "name": _name(batch),
        "schedule_id": "",
        "window_id": "",
        "state": "completed" if batch.cancelled_at is None else "aborted",
        "ring": 0,
        "rings": [ring | {"baked": False, "skipped": False, "accepted_failed": 0, "accepted_missed": 0}],
        "plan_hash": "",
        "approvals": [],
        "skipped": batch.skipped,
    }


def _target(batch: Row, position: int, task: Row, scope: str) -> dict[str, Any]:
    is_open = task.status in OPEN
    names = {"name": task.request.get("name") or task.target, "node": task.request.get("node", "")}
    plan = {"target": task.target, **names, "services": [], "packages": None, "dry_run_at": None, "reboot": "no"}
    protection = "none" if task.vmid is None or task.request.get("protect", "none") == "none" else "snapshot"
    return {
        "operation_id": batch.id,
        "position": position,
        "team_id": batch.team_id,
        "ring": 0,
        "scope": scope,
        "target": f"host:{task.agent_id}" if task.target == "host" else task.target,
        **names,
        "state": "skipped" if is_open else STATES.get(task.status, "failed"),
        "step": "patch",
        "outcome": task.outcome,
        "reason": STILL_OPEN if is_open else task.reason,
        "orders": {} if is_open else {"patch": task.id},
        "patch_seconds": 0,
        "reboot_seconds": 0,
        "plan": plan | {"protection": protection, "estimate_seconds": 0, "estimate_source": "default"},
        "verdict": None if is_open else task.verdict,
    }


def _events(patterns: list[str]) -> list[str]:
    """Replace the patterns for events of batches; a list must not become empty, which would mean all events."""
    found = []
    for pattern in patterns:
        kinds = [new for old, new in EVENTS.items() if pattern == "batch" or fnmatchcase(old, pattern)]
        found += kinds if kinds and pattern.startswith("b") else [pattern]
    return patterns if found == patterns else list(dict.fromkeys(found))
