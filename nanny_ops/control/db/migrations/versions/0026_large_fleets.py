"""What lists of a large fleet look up: packages that wait, events by kind and object, the audit log by team."""

import sqlalchemy as sa
from alembic import op

revision = "0026"
down_revision = "0025"
branch_labels = None
depends_on = None

#: Only the fleet's events have an object; ';' follows ':'.
FILL = {
    "sqlite": "UPDATE events SET object = json_extract(payload, '$.record.object')"
    " WHERE subject >= 'fleet:' AND subject < 'fleet;'",
    "postgresql": "UPDATE events SET object = payload #>> '{record,object}' WHERE subject LIKE 'fleet:%'",
}


def upgrade() -> None:
    op.add_column("events", sa.Column("object", sa.String(length=255)))
    op.execute(FILL[op.get_bind().dialect.name])
    _index("ix_events_object_seq", "events", ["object", "seq"], "object IS NOT NULL")
    _index("ix_events_subject_kind_seq", "events", ["subject", "kind", "seq"], "object IS NOT NULL")
    columns = ["team_id", "target", "agent_id", "installed", "security"]
    _index("ix_packages_waiting", "packages", columns, "installed != candidate")
    op.create_index("ix_audit_team_id_seq", "audit", ["team_id", "seq"])


def _index(name: str, table: str, columns: list[str], where: str) -> None:
    op.create_index(name, table, columns, sqlite_where=sa.text(where), postgresql_where=sa.text(where))


def downgrade() -> None:
    op.drop_index("ix_audit_team_id_seq", "audit")
    op.drop_index("ix_packages_waiting", "packages")
    op.drop_index("ix_events_subject_kind_seq", "events")
    op.drop_index("ix_events_object_seq", "events")
    op.drop_column("events", "object")
