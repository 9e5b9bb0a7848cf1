"""Tables of conversations."""

import sqlalchemy as sa
from alembic import op

revision = "0029"
down_revision = "0028"
branch_labels = None
depends_on = None


def upgrade() -> None:
    op.create_table(
        "threads",
        *_names("id", "team_id", "owner_id", "chat_id"),
        sa.Column("teams", sa.Text(), nullable=False),
        sa.Column("title", sa.String(length=255), nullable=False),
        sa.Column("metadata", sa.JSON(), nullable=False),
        sa.Column("memory", sa.JSON(), nullable=False),
        sa.Column("message_count", sa.Integer(), nullable=False),
        sa.Column("created_at", sa.BigInteger(), nullable=False),
        sa.Column("updated_at", sa.BigInteger(), nullable=False),
        sa.Column("archived_at", sa.BigInteger(), nullable=True),
        *_foreign_keys("threads", "team"),
        sa.PrimaryKeyConstraint("id", name=op.f("pk_threads")),
    )
    op.create_index("ix_threads_owner_id_created_at", "threads", ["owner_id", "created_at"])
    op.create_index("ix_threads_owner_id_chat_id", "threads", ["owner_id", "chat_id"])
    op.create_table(
        "messages",
        *_names("thread_id", "team_id", "id", "run_key"),
        sa.Column("position", sa.Integer(), nullable=False),
        sa.Column("role", sa.String(length=16), nullable=False),
        sa.Column("content", sa.Text(), nullable=False),
        sa.Column("metadata", sa.JSON(), nullable=False),
        sa.Column("created_at", sa.BigInteger(), nullable=False),
        *_foreign_keys("messages", "team", "thread"),
        sa.PrimaryKeyConstraint("thread_id", "position", name=op.f("pk_messages")),
    )
    op.create_table(
        "runs",
        *_names("operation_id", "team_id", "owner_id", "key", "thread_id", "message_id", "sub_agent"),
        sa.Column("step", sa.Integer(), nullable=False),
        sa.Column("outcomes", sa.JSON(), nullable=False),
        sa.Column("answer", sa.JSON(), nullable=False),
        sa.Column("state", sa.JSON(), nullable=False),
        *_foreign_keys("runs", "operation", "team", "thread"),
        sa.PrimaryKeyConstraint("operation_id", name=op.f("pk_runs")),
    )
    op.create_index("ix_runs_owner_id_key", "runs", ["owner_id", "key"], unique=True)
    op.create_index(op.f("ix_runs_thread_id"), "runs", ["thread_id"])


def downgrade() -> None:
    for table in ("runs", "messages", "threads"):
        op.drop_table(table)
    op.execute("DELETE FROM order_events WHERE order_id IN (SELECT id FROM operations WHERE kind = 'run')")
    op.execute("DELETE FROM operations WHERE kind = 'run'")


def _names(*names: str) -> "list[sa.Column[str]]":
    return [sa.Column(name, sa.String(length=64), nullable=False) for name in names]


def _foreign_keys(table: str, *nouns: str) -> list[sa.ForeignKeyConstraint]:
    return [
        sa.ForeignKeyConstraint([f"{noun}_id"], [f"{noun}s.id"], name=op.f(f"fk_{table}_{noun}_id")) for noun in nouns
    ]
