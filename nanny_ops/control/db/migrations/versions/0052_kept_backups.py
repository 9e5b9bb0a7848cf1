"""Schedules that were stored while nanny-ops deleted no backup keep the backups that they make."""

import sqlalchemy as sa
from alembic import op

revision = "0052"
down_revision = "0051"
branch_labels = None
depends_on = None

SCHEDULES = sa.table("schedules", sa.column("id", sa.Text), sa.column("request", sa.JSON))


def upgrade() -> None:
    execute = op.get_bind().execute
    for key, request in execute(sa.select(SCHEDULES)).all():
        # The release that began to delete backups stored halt_on with every schedule.
        if "halt_on" not in request and request["policy"].get("backup_storage"):
            kept = request | {"policy": request["policy"] | {"keep_backups": True}}
            execute(sa.update(SCHEDULES).where(SCHEDULES.c.id == key).values(request=kept))


def downgrade() -> None:
    execute = op.get_bind().execute
    for key, request in execute(sa.select(SCHEDULES)).all():
        request["policy"].pop("keep_backups", None)
        execute(sa.update(SCHEDULES).where(SCHEDULES.c.id == key).values(request=request))
