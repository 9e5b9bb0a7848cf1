"""Tables of installed packages and of versions."""

from sqlalchemy import Column, LargeBinary, String, Table

from nanny_ops.control.db.columns import Id, Instant, metadata

#: The installed packages of all targets that have the same ones, in any team; ``upkeep`` names a set in its body. The
#: id is the SHA-256 of the content, and ``body`` the compressed rows.
package_sets = Table(
    "package_sets",
    metadata,
    Column("id", Id, primary_key=True),
    Column("system", String(255), nullable=False),
    Column("release", String(255), nullable=False),
    Column("architecture", String(64), nullable=False),
    Column("manager", String(64), nullable=False),
    Column("reported_at", Instant, nullable=False),
    Column("body", LargeBinary, nullable=False),
)
