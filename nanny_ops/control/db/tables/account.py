"""Tables of single sign-on and of run-time settings."""

from sqlalchemy import Column, ForeignKey, String, Table, UniqueConstraint

from nanny_ops.control.db.columns import Id, metadata

identities = Table(
    "identities",
    metadata,
    Column("issuer", String(512), primary_key=True),
    Column("subject", String(255), primary_key=True),
    Column("user_id", Id, ForeignKey("users.id", ondelete="CASCADE"), nullable=False),
    UniqueConstraint("user_id", "issuer"),
)

runtime_settings = Table(
    "runtime_settings",
    metadata,
    Column("name", String(64), primary_key=True),
    Column("value", String(255), nullable=False),
)
