"""The version of an agent decides which tasks it gets, so its list of features is dropped."""

import sqlalchemy as sa
from alembic import op

revision = "0069"
down_revision = "0068"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.drop_column("agents", "features")


def downgrade() -> None:
    op.add_column("agents", sa.Column("features", sa.JSON(), nullable=False, server_default="[]"))
