"""Patch orders and the targets of rollouts get a column for their verdict; ``old_verdicts.py`` fills it in."""

import sqlalchemy as sa
from alembic import op

revision = "0048"
down_revision = "0047"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("operations", sa.Column("verdict", sa.JSON(), nullable=True))
    op.add_column("rollout_targets", sa.Column("verdict", sa.JSON(), nullable=True))


def downgrade() -> None:
    op.drop_column("rollout_targets", "verdict")
    op.drop_column("operations", "verdict")
