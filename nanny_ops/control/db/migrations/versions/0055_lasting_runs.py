"""Runs outlive their schedule, so each has its team and the schedule's name."""

import sqlalchemy as sa
from alembic import op

revision = "0055"
down_revision = "0054"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.add_column("schedule_runs", sa.Column("team_id", sa.String(64)))
    op.add_column("schedule_runs", sa.Column("name", sa.String(64)))
    op.execute(
        "UPDATE schedule_runs SET (team_id, name) = "
        "(SELECT team_id, name FROM schedules WHERE schedules.id = schedule_runs.schedule_id)"
    )
    with op.batch_alter_table("schedule_runs") as table:
        table.alter_column("team_id", nullable=False)
        table.alter_column("name", nullable=False)
        table.drop_constraint("fk_schedule_runs_schedule_id", type_="foreignkey")
        table.create_foreign_key("fk_schedule_runs_team_id", "teams", ["team_id"], ["id"])


def downgrade() -> None:
    op.execute("DELETE FROM schedule_runs WHERE schedule_id NOT IN (SELECT id FROM schedules)")
    with op.batch_alter_table("schedule_runs") as table:
        table.drop_constraint("fk_schedule_runs_team_id", type_="foreignkey")
        table.drop_column("name")
        table.drop_column("team_id")
        table.create_foreign_key("fk_schedule_runs_schedule_id", "schedules", ["schedule_id"], ["id"])
