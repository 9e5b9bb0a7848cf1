"""One table for the versions that targets hold after failures. The step ``held_version_rows`` fills it."""

import sqlalchemy as sa
from alembic import op

revision = "0070"
down_revision = "0069"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.create_table(
        "held_versions",
        sa.Column("scope", sa.String(64), nullable=False),
        sa.Column("target", sa.String(128), nullable=False),
        sa.Column("position", sa.Integer, nullable=False, autoincrement=False),
        sa.Column("team_id", sa.String(64), nullable=False),
        sa.Column("package", sa.Text, nullable=False),
        sa.Column("version", sa.Text, nullable=False),
        sa.Column("evidence", sa.String(16), nullable=False),
        sa.Column("state", sa.String(16), nullable=False),
        sa.Column("undone_by", sa.String(16), nullable=False),
        sa.Column("is_local", sa.Boolean, nullable=False),
        sa.Column("has_proof", sa.Boolean, nullable=False),
        sa.Column("group_name", sa.Text, nullable=False),
        sa.PrimaryKeyConstraint("scope", "target", "position", name="pk_held_versions"),
    )


def downgrade() -> None:
    op.drop_table("held_versions")
