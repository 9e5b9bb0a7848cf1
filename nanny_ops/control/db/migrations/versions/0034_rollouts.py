"""Tables of rollouts."""

import sqlalchemy as sa
from alembic import op

revision = "0034"
down_revision = "0033"
branch_labels = None
depends_on = None


def _key(table: str, column: str, parent: str) -> "sa.Column[str]":
    return sa.Column(column, sa.String(64), sa.ForeignKey(f"{parent}.id", name=f"fk_{table}_{column}"), nullable=False)


def upgrade() -> None:
    op.create_table(
        "wakeups",
        sa.Column("seq", sa.BigInteger().with_variant(sa.Integer, "sqlite"), autoincrement=True, nullable=False),
        sa.Column("order_id", sa.String(64), nullable=False),
        _key("wakeups", "team_id", "teams"),
        sa.Column("at", sa.BigInteger, nullable=False),
        sa.PrimaryKeyConstraint("seq", name="pk_wakeups"),
    )
    op.create_index("ix_wakeups_order_id", "wakeups", ["order_id"])
    op.create_index("ix_wakeups_at", "wakeups", ["at"])
    op.create_table(
        "rollouts",
        _key("rollouts", "operation_id", "operations"),
        _key("rollouts", "team_id", "teams"),
        sa.Column("name", sa.String(255), nullable=False),
        sa.Column("schedule_id", sa.String(64), nullable=False),
        sa.Column("window_id", sa.String(64), nullable=False),
        sa.Column("state", sa.String(32), nullable=False),
        sa.Column("ring", sa.Integer, nullable=False),
        sa.Column("rings", sa.JSON, nullable=False),
        sa.Column("plan_hash", sa.String(64), nullable=False),
        sa.Column("approvals", sa.JSON, nullable=False),
        sa.Column("skipped", sa.JSON, nullable=False),
        *(sa.Column(name, sa.BigInteger) for name in ("approval_expires_at", "until", "window_end", "bake_until")),
        sa.PrimaryKeyConstraint("operation_id", name="pk_rollouts"),
    )
    op.create_index("ix_rollouts_schedule_id", "rollouts", ["schedule_id"])
    op.create_index("ix_rollouts_team_id_state", "rollouts", ["team_id", "state"])
    op.create_table(
        "rollout_targets",
        _key("rollout_targets", "operation_id", "operations"),
        sa.Column("position", sa.Integer, autoincrement=False, nullable=False),
        _key("rollout_targets", "team_id", "teams"),
        sa.Column("ring", sa.Integer, nullable=False),
        sa.Column("scope", sa.String(64), nullable=False),
        sa.Column("target", sa.String(128), nullable=False),
        sa.Column("name", sa.String(255), nullable=False),
        sa.Column("node", sa.String(255), nullable=False),
        sa.Column("state", sa.String(16), nullable=False),
        sa.Column("step", sa.String(16), nullable=False),
        sa.Column("outcome", sa.String(32)),
        sa.Column("reason", sa.Text, nullable=False),
        sa.Column("orders", sa.JSON, nullable=False),
        sa.Column("patch_seconds", sa.Integer, nullable=False),
        sa.Column("reboot_seconds", sa.Integer, nullable=False),
        sa.Column("waiting_since", sa.BigInteger),
        sa.Column("plan", sa.JSON, nullable=False),
        sa.PrimaryKeyConstraint("operation_id", "position", name="pk_rollout_targets"),
    )
    op.create_index("ix_rollout_targets_progress", "rollout_targets", ["operation_id", "state", "ring", "position"])
    op.create_index("ix_rollout_targets_state_scope", "rollout_targets", ["state", "scope"])


def downgrade() -> None:
    for table in ("rollout_targets", "rollouts", "wakeups"):
        op.drop_table(table)
