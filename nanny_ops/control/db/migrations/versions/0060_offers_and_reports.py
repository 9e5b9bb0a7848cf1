"""What a canary was offered and when, and which notifications leave to a report what it will tell."""

import sqlalchemy as sa
from alembic import op

revision = "0060"
down_revision = "0059"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("tested_sets", sa.Column("ordered_at", sa.BigInteger, nullable=False, server_default="0"))
    op.add_column("tested_sets", sa.Column("deferred", sa.JSON))
    op.add_column("tested_sets", sa.Column("own", sa.JSON))
    op.add_column(
        "notification_targets", sa.Column("awaits_report", sa.Boolean, nullable=False, server_default=sa.false())
    )


def downgrade() -> None:
    op.drop_column("notification_targets", "awaits_report")
    for name in ("own", "deferred", "ordered_at"):
        op.drop_column("tested_sets", name)
