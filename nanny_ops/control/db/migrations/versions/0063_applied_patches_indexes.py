"""Indexes of the patches that install updates, since most patch tasks are dry runs."""

import sqlalchemy as sa
from alembic import op

revision = "0063"
down_revision = "0062"
branch_labels = None
depends_on = None
INDEXES = {"ix_operations_applied": ["team_id", "kind", "created_at"], "ix_operations_applied_vmid": ["vmid", "kind"]}


def upgrade() -> None:
    for name, columns in INDEXES.items():
        op.create_index(
            name,
            "operations",
            columns,
            sqlite_where=sa.text("kind = 'patch' AND json_extract(request, '$.mode') = 'apply'"),
            postgresql_where=sa.text("kind = 'patch' AND request ->> 'mode' = 'apply'"),
        )


def downgrade() -> None:
    for name in INDEXES:
        op.drop_index(name, "operations")
