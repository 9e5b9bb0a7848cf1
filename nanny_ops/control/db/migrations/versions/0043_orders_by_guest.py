"""The list of guests looks up the last patch of each."""

from alembic import op

revision = "0043"
down_revision = "0042"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.create_index("ix_operations_vmid", "operations", ["vmid"], unique=False)


def downgrade() -> None:
    op.drop_index("ix_operations_vmid", table_name="operations")
