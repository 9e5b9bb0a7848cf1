"""When each version was first offered, and the versions that the canaries of a rollout have got."""

import sqlalchemy as sa
from alembic import op

revision = "0044"
down_revision = "0043"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.create_table(
        "offered_versions",
        sa.Column("team_id", sa.String(length=64), nullable=False),
        sa.Column("name", sa.String(length=255), nullable=False),
        sa.Column("version", sa.String(length=255), nullable=False),
        sa.Column("first_seen_at", sa.BigInteger(), nullable=False),
        sa.Column("rolled_back_at", sa.BigInteger(), nullable=True),
        sa.Column("rolled_back_by", sa.String(length=64), nullable=True),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name=op.f("fk_offered_versions_team_id")),
        sa.PrimaryKeyConstraint("team_id", "name", "version", name=op.f("pk_offered_versions")),
    )
    op.create_index(op.f("ix_offered_versions_rolled_back_at"), "offered_versions", ["rolled_back_at"], unique=False)
    op.create_table(
        "tested_sets",
        sa.Column("rollout_id", sa.String(length=64), nullable=False),
        sa.Column("position", sa.Integer(), autoincrement=False, nullable=False),
        sa.Column("team_id", sa.String(length=64), nullable=False),
        sa.Column("platform", sa.String(length=600), nullable=False),
        sa.Column("set_id", sa.String(length=64), nullable=False),
        sa.Column("held", sa.JSON(), nullable=False),
        sa.Column("added", sa.JSON(), nullable=False),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name=op.f("fk_tested_sets_team_id")),
        sa.PrimaryKeyConstraint("rollout_id", "position", name=op.f("pk_tested_sets")),
    )


def downgrade() -> None:
    op.drop_table("tested_sets")
    op.drop_table("offered_versions")
