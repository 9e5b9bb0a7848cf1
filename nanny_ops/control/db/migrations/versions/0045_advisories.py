"""Advisories, and what they mean for hosts and guests."""

from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0045"
down_revision = "0044"
branch_labels = None
depends_on = None

ID, TIME = sa.String(length=64), sa.BigInteger()
STATES = ("fix_available", "held", "not_running", "needs_subscription", "no_fix", "unknown", "accepted")


def upgrade() -> None:
    _create(
        "advisory_feeds",
        ["name"],
        {"name": ID, "digest": ID, "releases": sa.JSON(), "entries": sa.Integer(), "source": sa.Text()}
        | {"validators": sa.JSON(), "error": sa.Text(), "warning": sa.Text()}
        | dict.fromkeys(("fetched_at", "changed_at", "tried_at"), TIME),
        optional=("fetched_at", "changed_at", "tried_at"),
        indexes=[],
    )
    _create(
        "advisory_pages",
        ["key", "feed"],
        {"key": sa.String(length=320), "feed": ID, "content": sa.LargeBinary()},
        indexes=[["feed"]],
    )
    _create(
        "support_ends", ["system", "release"], {"system": ID, "release": ID, "day": sa.String(length=10)}, indexes=[]
    )
    _create(
        "cve_totals",
        ["team_id", "cve"],
        {"team_id": ID, "cve": ID, "packages": sa.Text(), "severity": sa.Integer(), "exploited": sa.Integer()}
        | {"epss": sa.Float()}
        | dict.fromkeys(("open", *STATES), sa.Integer()),
        indexes=[],
    )
    _create(
        "cve_acceptances",
        ["id"],
        dict.fromkeys(("id", "team_id", "cve", "target_id"), ID)
        | dict.fromkeys(("target_name", "reason", "created_by"), sa.Text())
        | dict.fromkeys(("created_at", "until", "removed_at"), TIME),
        optional=("removed_at",),
        indexes=[["team_id"]],
    )
    _create_findings()


def _create_findings() -> None:
    _create(
        "cve_targets",
        ["id"],
        {"id": ID, "team_id": ID, "scope": ID, "target": sa.String(length=128), "name": sa.Text(), "node": sa.Text()}
        | {"host_id": ID, "release": sa.Text(), "coverage": sa.String(length=16)}
        | dict.fromkeys(("why", "not_covered", "unfixed"), sa.Text())
        | {"basis": ID, "outcome": ID, "checked_at": TIME, "open": sa.Integer(), "exploited": sa.Integer()},
        optional=("checked_at",),
        indexes=[["team_id", "coverage", "release"]],
    )
    _create(
        "exposures",
        ["seq"],
        {"seq": sa.BigInteger().with_variant(sa.Integer(), "sqlite"), "team_id": ID, "scope": ID}
        | {"target": sa.String(length=128), "target_id": ID, "name": sa.Text(), "cve": ID}
        | {"package": sa.String(length=255), "version": sa.Text(), "fixed_version": sa.Text()}
        | {"severity": sa.String(length=16), "exploited": sa.Boolean(), "state": sa.String(length=32)}
        | {"note": sa.Text(), "first_seen_at": TIME, "fixable_at": TIME, "installed_at": TIME, "order_id": ID}
        | {"closed_at": TIME, "closed_as": sa.String(length=16)},
        optional=("fixable_at", "installed_at", "closed_at"),
        indexes=[["closed_at"], ["target_id", "closed_at"], ["cve", "closed_at"]],
    )


def _create(
    table: str, key: list[str], columns: dict[str, Any], indexes: list[list[str]], optional: tuple[str, ...] = ()
) -> None:
    team = sa.ForeignKeyConstraint(["team_id"], ["teams.id"], name=op.f(f"fk_{table}_team_id"))
    op.create_table(
        table,
        *(sa.Column(name, kind, nullable=name in optional) for name, kind in columns.items()),
        *([team] if "team_id" in columns else []),
        sa.PrimaryKeyConstraint(*key, name=op.f(f"pk_{table}")),
    )
    for names in indexes:
        op.create_index(f"ix_{table}_{'_'.join(names)}", table, names)


def downgrade() -> None:
    for table in ("exposures", "cve_targets", "cve_acceptances", "cve_totals", "support_ends"):
        op.drop_table(table)
    op.drop_table("advisory_pages")
    op.drop_table("advisory_feeds")
