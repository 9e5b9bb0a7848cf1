"""Why the last order left a pending package uninstalled."""

import sqlalchemy as sa
from alembic import op

revision = "0036"
down_revision = "0035"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("packages", sa.Column("left_because", sa.String(length=64), server_default="", nullable=False))


def downgrade() -> None:
    op.drop_column("packages", "left_because")
