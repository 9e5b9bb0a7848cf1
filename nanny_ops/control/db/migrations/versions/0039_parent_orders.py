"""The parent of an order gets a column of its own; ``batch_id`` named batches and parent orders alike."""

import sqlalchemy as sa
from alembic import op

revision = "0039"
down_revision = "0038"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("operations", sa.Column("parent_id", sa.String(length=64), nullable=True))
    op.execute("UPDATE operations SET parent_id = batch_id, batch_id = NULL WHERE substr(batch_id, 1, 6) <> 'batch-'")
    op.create_index(op.f("ix_operations_parent_id"), "operations", ["parent_id"], unique=False)


def downgrade() -> None:
    op.execute("UPDATE operations SET batch_id = parent_id WHERE parent_id IS NOT NULL")
    op.drop_index(op.f("ix_operations_parent_id"), table_name="operations")
    op.drop_column("operations", "parent_id")
