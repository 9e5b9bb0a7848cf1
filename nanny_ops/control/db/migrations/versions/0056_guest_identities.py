"""A guest's row follows the guest: it gets the signs by which the guest is recognised, and orders can name it."""

import re

import sqlalchemy as sa
from alembic import op

revision = "0056"
down_revision = "0055"
branch_labels = None
depends_on = None

GUESTS = sa.table(
    "guests",
    *(sa.column(name, sa.Text) for name in ("id", "name", "tags")),
    *(sa.column(name, sa.BigInteger) for name in ("vmid", "updated_at")),
    *(sa.column(name, sa.JSON(none_as_null=True)) for name in ("body", "exclusion", "signs")),
)
MAC_ADDRESS = re.compile(r"(?:[0-9a-f]{2}:){5}[0-9a-f]{2}")


def upgrade() -> None:
    op.add_column("guests", sa.Column("signs", sa.JSON(none_as_null=True), nullable=True))
    op.add_column("guests", sa.Column("former_scope", sa.String(64), nullable=True))
    op.add_column("guests", sa.Column("set_back_at", sa.BigInteger(), nullable=True))
    op.add_column("operations", sa.Column("guest_id", sa.String(64), nullable=True))
    is_marked = sa.text("guest_id IS NOT NULL")
    op.create_index(
        "ix_operations_guest_id", "operations", ["guest_id"], sqlite_where=is_marked, postgresql_where=is_marked
    )
    execute = op.get_bind().execute
    for guest in execute(sa.select(GUESTS)).all():
        exclusion = dict(guest.exclusion or {})
        last_address = exclusion.pop("mac_address", "")
        address = MAC_ADDRESS.search(str(guest.body.get("net0") or "").lower())
        is_nameless = guest.name in {f"CT{guest.vmid}", f"VM{guest.vmid}", f"VM {guest.vmid}"}
        signs = {
            "name": "" if is_nameless else guest.name,
            "mac_address": address[0] if address else last_address,
            "tags": guest.tags,
            "since": guest.updated_at // 1_000_000,
            "was_gone": exclusion.pop("was_gone", False),
        }
        execute(sa.update(GUESTS).where(GUESTS.c.id == guest.id).values(signs=signs, exclusion=exclusion or None))


def downgrade() -> None:
    op.drop_index("ix_operations_guest_id", "operations")
    op.drop_column("operations", "guest_id")
    for name in ("set_back_at", "former_scope", "signs"):
        op.drop_column("guests", name)
