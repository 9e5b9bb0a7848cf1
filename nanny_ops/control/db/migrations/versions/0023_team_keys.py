"""An SSH key for each team."""

import sqlalchemy as sa
from alembic import op

revision = "0023"
down_revision = "0022"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("teams", sa.Column("ssh_public_key", sa.String(length=255), nullable=True))
    op.add_column("teams", sa.Column("ssh_private_key", sa.LargeBinary(), nullable=True))


def downgrade() -> None:
    op.drop_column("teams", "ssh_private_key")
    op.drop_column("teams", "ssh_public_key")
