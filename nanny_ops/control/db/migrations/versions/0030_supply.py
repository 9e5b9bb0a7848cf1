"""The supply catalog, and a summary of each day of usage."""

import sqlalchemy as sa
from alembic import op

revision = "0030"
down_revision = "0029"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.create_table(
        "supply_options",
        sa.Column("id", sa.Integer, autoincrement=True, nullable=False),
        sa.Column("team_id", sa.String(64), nullable=False),
        sa.Column("name", sa.String(255), nullable=False),
        sa.Column("type", sa.String(64), nullable=False),
        sa.Column("specifications", sa.JSON, nullable=False),
        sa.Column("pricing", sa.JSON, nullable=False),
        sa.PrimaryKeyConstraint("id", name="pk_supply_options"),
        sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name="fk_supply_options_team_id"),
        sa.UniqueConstraint("team_id", "name", name="uq_supply_options_team_id_name"),
        sqlite_autoincrement=True,
    )
    op.add_column("usage_days", sa.Column("summary", sa.LargeBinary))


def downgrade() -> None:
    op.drop_column("usage_days", "summary")
    op.drop_table("supply_options")
