"""The security fixes that each team has been told of."""

import sqlalchemy as sa
from alembic import op

revision = "0042"
down_revision = "0041"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.create_table(
        "announced_fixes",
        sa.Column("team_id", sa.String(length=64), nullable=False),
        sa.Column("name", sa.String(length=255), nullable=False),
        sa.Column("version", sa.String(length=255), nullable=False),
        sa.Column("at", sa.BigInteger(), nullable=False),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name=op.f("fk_announced_fixes_team_id")),
        sa.PrimaryKeyConstraint("team_id", "name", "version", name=op.f("pk_announced_fixes")),
    )


def downgrade() -> None:
    op.drop_table("announced_fixes")
