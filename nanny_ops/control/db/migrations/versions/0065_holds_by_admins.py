"""Whether an admin has added a hold; only such a hold is pinned in apt."""

import sqlalchemy as sa
from alembic import op

revision = "0065"
down_revision = "0064"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("package_exceptions", sa.Column("by_admin", sa.Boolean, nullable=False, server_default=sa.false()))
    # The role at the time of a hold was not stored, so today's role decides. The hold of a deleted user counts.
    op.execute(
        "UPDATE package_exceptions SET by_admin = TRUE"
        " WHERE created_by NOT IN (SELECT id FROM users WHERE NOT is_admin)"
        " OR created_by IN"
        " (SELECT user_id FROM memberships WHERE role = 'admin' AND team_id = package_exceptions.team_id)"
    )


def downgrade() -> None:
    op.drop_column("package_exceptions", "by_admin")
