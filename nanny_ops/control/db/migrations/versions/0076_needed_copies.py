"""A snapshot has the time of the sweep's next look at it, and a kept state the time of its reminder."""

import sqlalchemy as sa
from alembic import op

revision = "0076"
down_revision = "0075"
branch_labels = None
depends_on = None
COLUMNS = ("review_at", "reminded_at")


def upgrade() -> None:
    for name in COLUMNS:
        op.add_column("snapshots", sa.Column(name, sa.BigInteger(), nullable=True))


def downgrade() -> None:
    for name in COLUMNS:
        op.drop_column("snapshots", name)
