"""The installation's problems are announced once, its version has an age, and an agent follows its node's name."""

import sqlalchemy as sa
from alembic import op

revision = "0057"
down_revision = "0056"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("agents", sa.Column("enrolled_as", sa.String(255), nullable=True))
    op.create_table(
        "installation_problems",
        sa.Column("team_id", sa.String(64), sa.ForeignKey("teams.id"), primary_key=True),
        sa.Column("key", sa.String(255), primary_key=True),
        sa.Column("first_seen_at", sa.BigInteger(), nullable=False),
        sa.Column("last_seen_at", sa.BigInteger(), nullable=False),
        sa.Column("announced", sa.Boolean(), nullable=False),
    )
    op.create_table(
        "installed_versions",
        sa.Column("version", sa.String(64), primary_key=True),
        sa.Column("first_run_at", sa.BigInteger(), nullable=False),
    )


def downgrade() -> None:
    op.drop_table("installed_versions")
    op.drop_table("installation_problems")
    op.drop_column("agents", "enrolled_as")
