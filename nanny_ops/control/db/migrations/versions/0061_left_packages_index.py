"""An index of the pending packages by the reason that left them, since the overview asks for the held ones."""

import sqlalchemy as sa
from alembic import op

revision = "0061"
down_revision = "0060"
branch_labels = None
depends_on = None


def upgrade() -> None:
    is_pending = sa.text("installed != candidate")
    op.create_index(
        "ix_packages_left",
        "packages",
        ["team_id", "left_because"],
        sqlite_where=is_pending,
        postgresql_where=is_pending,
    )


def downgrade() -> None:
    op.drop_index("ix_packages_left", "packages")
