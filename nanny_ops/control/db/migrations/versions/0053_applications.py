"""The applications of a guest that have an updater, with their versions."""

import sqlalchemy as sa
from alembic import op

revision = "0053"
down_revision = "0052"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("upkeep", sa.Column("applications", sa.JSON(), nullable=True))


def downgrade() -> None:
    op.drop_column("upkeep", "applications")
