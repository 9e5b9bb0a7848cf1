"""Encrypted URLs of calendars, and warnings about their events."""

import sqlalchemy as sa
from alembic import op

revision = "0037"
down_revision = "0036"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("window_calendars", sa.Column("sealed", sa.Text(), nullable=False, server_default=""))
    op.add_column("window_calendars", sa.Column("note", sa.Text(), nullable=True))
    # The stored events may include cancelled ones and lack holidays, so each calendar is read again at once.
    op.execute("UPDATE window_calendars SET refresh_at = 0")


def downgrade() -> None:
    op.drop_column("window_calendars", "note")
    op.drop_column("window_calendars", "sealed")
