"""An index with which the list of tasks filters and counts them without reading their rows."""

import sqlalchemy as sa
from alembic import op

revision = "0075"
down_revision = "0074"
branch_labels = None
depends_on = None
LISTED = sa.text("created_by != 'regression-check'")


def upgrade() -> None:
    columns = ["team_id", "created_at", "kind", "status", "created_by", "id"]
    op.create_index("ix_operations_listed", "operations", columns, sqlite_where=LISTED, postgresql_where=LISTED)


def downgrade() -> None:
    op.drop_index("ix_operations_listed", "operations")
