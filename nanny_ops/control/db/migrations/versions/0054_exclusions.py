"""The guests that an admin has excluded from all patches."""

import sqlalchemy as sa
from alembic import op

revision = "0054"
down_revision = "0053"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("guests", sa.Column("exclusion", sa.JSON(none_as_null=True), nullable=True))


def downgrade() -> None:
    op.drop_column("guests", "exclusion")
