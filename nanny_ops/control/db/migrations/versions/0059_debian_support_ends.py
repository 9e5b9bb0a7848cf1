"""Drop Debian's fetched ends of support, which may be those of the paid Extended LTS.

The built-in dates hold until the feed brings a changed file.
"""

import sqlalchemy as sa
from alembic import op

revision = "0059"
down_revision = "0058"
branch_labels = None
depends_on = None


def upgrade() -> None:
    ends = sa.table("support_ends", sa.column("system", sa.String))
    op.execute(ends.delete().where(ends.c.system == "debian"))


def downgrade() -> None:
    pass
