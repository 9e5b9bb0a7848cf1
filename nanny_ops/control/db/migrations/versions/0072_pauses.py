"""The pause of a team."""

import sqlalchemy as sa
from alembic import op

revision = "0072"
down_revision = "0071"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.create_table(
        "pauses",
        sa.Column("team_id", sa.String(64), nullable=False),
        sa.Column("reason", sa.Text, nullable=False),
        sa.Column("created_by", sa.Text, nullable=False),
        sa.Column("created_at", sa.BigInteger, nullable=False),
        sa.Column("until", sa.BigInteger),
        sa.PrimaryKeyConstraint("team_id", name="pk_pauses"),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name="fk_pauses_team_id_teams"),
    )


def downgrade() -> None:
    op.drop_table("pauses")
