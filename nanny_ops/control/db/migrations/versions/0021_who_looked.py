"""Whose agent looked for updates last: what only a revoked or silent one knows is unknown."""

import sqlalchemy as sa
from alembic import op

revision = "0021"
down_revision = "0020"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("upkeep", sa.Column("agent_id", sa.String(length=64), nullable=True))
    op.execute(
        "UPDATE upkeep SET agent_id ="
        " (SELECT operations.agent_id FROM operations WHERE operations.id = upkeep.operation_id)"
    )


def downgrade() -> None:
    op.drop_column("upkeep", "agent_id")
