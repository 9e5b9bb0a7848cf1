"""Hosts that a run of a playbook leaves out, with the reasons."""

import sqlalchemy as sa
from alembic import op

revision = "0024"
down_revision = "0023"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("playbook_runs", sa.Column("excluded", sa.JSON(), server_default="{}", nullable=False))


def downgrade() -> None:
    op.drop_column("playbook_runs", "excluded")
