"""Proxmox's kernels with the fixes that their changelogs name, once for all nodes that have the same."""

import sqlalchemy as sa
from alembic import op

revision = "0073"
down_revision = "0072"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.create_table(
        "kernel_sets",
        sa.Column("id", sa.String(length=64), nullable=False),
        sa.Column("reported_at", sa.BigInteger(), nullable=False),
        sa.Column("body", sa.LargeBinary(), nullable=False),
        sa.PrimaryKeyConstraint("id", name=op.f("pk_kernel_sets")),
    )


def downgrade() -> None:
    op.drop_table("kernel_sets")
