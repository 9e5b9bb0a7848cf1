"""Drop Debian's fetched ends of support that are those of the paid Extended LTS.

The built-in dates hold until the feed brings a changed file.
"""

import sqlalchemy as sa
from alembic import op

revision = "0059"
down_revision = "0058"
branch_labels = None
depends_on = None
#: Release -> the year in which its free support ends. The paid support lasts for five more.
FREE_UNTIL = {"8": 2020, "9": 2022, "10": 2024, "11": 2026, "12": 2028, "13": 2030}


def upgrade() -> None:
    ends = sa.table("support_ends", *(sa.column(name, sa.String) for name in ("system", "release", "day")))
    for release, year in FREE_UNTIL.items():
        is_paid = ends.c.day > f"{year + 1}-12-31"
        op.execute(ends.delete().where(ends.c.system == "debian", ends.c.release == release, is_paid))


def downgrade() -> None:
    pass
