"""The answers for each recipient of a message, and a time of its own for its next attempt."""

import sqlalchemy as sa
from alembic import op

revision = "0064"
down_revision = "0063"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("notification_deliveries", sa.Column("answers", sa.JSON, nullable=False, server_default="{}"))
    op.add_column("notification_deliveries", sa.Column("deferred_until", sa.BigInteger))
    op.add_column("notification_targets", sa.Column("refused", sa.JSON, nullable=False, server_default="[]"))
    op.add_column("notification_targets", sa.Column("retry_at", sa.BigInteger))
    op.add_column("notification_targets", sa.Column("probes", sa.Boolean, nullable=False, server_default=sa.false()))


def downgrade() -> None:
    for name in ("probes", "retry_at", "refused"):
        op.drop_column("notification_targets", name)
    for name in ("deferred_until", "answers"):
        op.drop_column("notification_deliveries", name)
