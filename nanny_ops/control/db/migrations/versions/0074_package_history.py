"""The package history; ``migrations.earlier_changes`` fills it from the stored tasks."""

import sqlalchemy as sa
from alembic import op

revision = "0074"
down_revision = "0073"
branch_labels = None
depends_on = None


def _required(kind: sa.types.TypeEngine[str], *names: str) -> list[sa.Column[str]]:
    return [sa.Column(name, kind, nullable=False) for name in names]


def upgrade() -> None:
    op.create_table(
        "package_history",
        sa.Column("id", sa.BigInteger().with_variant(sa.Integer, "sqlite"), nullable=False),
        *_required(sa.String(64), "team_id", "agent_id", "task", "run"),
        sa.Column("vmid", sa.Integer),
        sa.Column("time", sa.BigInteger, nullable=False),
        sa.Column("recorded_at", sa.BigInteger, nullable=False),
        sa.Column("changed_after", sa.BigInteger),
        sa.Column("security", sa.Boolean),
        *_required(sa.Text(), "target_id", "target", "name", "node", "package", "old_version", "new_version"),
        *_required(sa.Text(), "action", "source", "outcome", "run_name", "requester", "approver"),
        sa.PrimaryKeyConstraint("id", name="pk_package_history"),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name="fk_package_history_team_id"),
    )
    op.create_index("ix_package_history_time_id", "package_history", ["time", "id"])
    op.create_index("ix_package_history_vmid_time_id", "package_history", ["vmid", "time", "id"])
    op.create_table(
        "package_readings",
        sa.Column("target_id", sa.String(128), nullable=False),
        *_required(sa.String(64), "team_id", "agent_id", "set_id", "doubted_task"),
        sa.Column("read_at", sa.BigInteger, nullable=False),
        sa.Column("changes", sa.JSON, nullable=False),
        sa.PrimaryKeyConstraint("target_id", name="pk_package_readings"),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name="fk_package_readings_team_id"),
    )


def downgrade() -> None:
    op.drop_table("package_readings")
    op.drop_table("package_history")
