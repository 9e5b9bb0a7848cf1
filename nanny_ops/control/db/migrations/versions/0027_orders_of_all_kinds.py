"""List orders of all kinds without reading every order of a team."""

from alembic import op

revision = "0027"
down_revision = "0026"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.create_index("ix_operations_team_id_created_at", "operations", ["team_id", "created_at"])


def downgrade() -> None:
    op.drop_index("ix_operations_team_id_created_at", "operations")
