"""Migrate a database to the newest revision.

Alembic is loaded only if there is something to do: it takes 10 MiB, and most starts find nothing.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from sqlalchemy import Connection, inspect, text
from sqlalchemy.exc import DBAPIError

from nanny_ops.control.db import storage_fault
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.engine import LONG_IDLE
from nanny_ops.control.db.tables.account import identities
from nanny_ops.control.db.tables.advisory import advisory_feeds, kernel_sets
from nanny_ops.control.db.tables.corpus import SEARCH_INDEX
from nanny_ops.control.db.tables.finding import findings
from nanny_ops.control.db.tables.installation import installation_problems
from nanny_ops.control.db.tables.llm_cache import llm_cache
from nanny_ops.control.db.tables.notification import notification_targets
from nanny_ops.control.db.tables.package import package_sets
from nanny_ops.control.db.tables.patch import package_exceptions
from nanny_ops.control.db.tables.plane import control_planes
from nanny_ops.control.db.tables.play_report import play_reports
from nanny_ops.control.db.tables.proxmox import clusters
from nanny_ops.control.db.tables.rollout import rollouts
from nanny_ops.control.db.tables.saved_copy import saved_copies
from nanny_ops.control.db.tables.schedule import schedules
from nanny_ops.control.db.tables.supply import supply_options
from nanny_ops.control.db.tables.thread import threads
from nanny_ops.errors import DatabaseUnreachable

if TYPE_CHECKING:
    from alembic.config import Config

MIGRATIONS = Path(__file__).parent / "migrations"
#: The metadata of all tables: importing the table modules registers them.
METADATA, *_ = (
    clusters.metadata,
    advisory_feeds,
    findings,
    installation_problems,
    threads,
    llm_cache,
    notification_targets,
    identities,
    package_sets,
    kernel_sets,
    package_exceptions,
    control_planes,
    play_reports,
    supply_options,
    saved_copies,
    rollouts,
    schedules,
)
#: PostgreSQL advisory lock that lets one process migrate while others wait.
MIGRATION_LOCK = 6_102_024


def upgrade(database: Database, finish: Callable[[Tx, str], None] | None = None) -> str:
    """Apply what is missing, in one transaction, and return the newest revision's name.

    If the database had tables, ``finish`` then gets that transaction and the former revision. A database with data
    needs the steps of ``control/migrations``, and is upgraded from there.
    """
    if current(database) == newest():
        return newest()
    from alembic import command

    config = _config()
    with database.engine.begin() as connection:
        if not database.sqlite:
            # A migration may take long, this one or that of another control plane.
            connection.execute(text("SET LOCAL lock_timeout = 0"))
            connection.execute(text(f"SET LOCAL idle_in_transaction_session_timeout = '{LONG_IDLE}'"))
            connection.execute(text("SELECT pg_advisory_xact_lock(:key)"), {"key": MIGRATION_LOCK})
        config.attributes["connection"] = connection
        before = _revision(connection)  # another control plane may have migrated while this one waited
        command.upgrade(config, "head")
        if before and finish is not None:
            finish(Tx(connection, seal=database.seal), before)
    return newest()


def newest() -> str:
    """Return the newest revision's name, with which the name of its file begins."""
    return max(path.name for path in (MIGRATIONS / "versions").glob("[0-9]*_*.py")).partition("_")[0]


def current(database: Database) -> str:
    """Return the revision the database is at, or an empty string for an empty database."""
    with database.engine.connect() as connection:
        return _revision(connection)


def require_readable(database: Database) -> str:
    """Return the revision for a command. Raises DatabaseUnreachable, with the driver's reason."""
    try:
        return current(database)
    except DBAPIError as error:
        if damage := storage_fault.damage(error):
            raise DatabaseUnreachable(damage) from error
        reason = str(error.orig).partition("\n")[0]
        advice = (
            "Check data_dir and its database file" if database.sqlite else "Start PostgreSQL, or correct database_url"
        )
        raise DatabaseUnreachable(f"The database cannot be read: {reason}. {advice}.") from error


def _revision(connection: Connection) -> str:
    if not inspect(connection).has_table("alembic_version"):
        return ""
    return connection.execute(text("SELECT version_num FROM alembic_version")).scalar() or ""


def is_known_revision(revision: str) -> bool:
    """Return whether this release can migrate a database of that revision."""
    from alembic.script import ScriptDirectory

    return any(item.revision == revision for item in ScriptDirectory.from_config(_config()).walk_revisions())


def drift(connection: Connection) -> list[str]:
    """Return the differences between the migrated database and tables.py; empty when they agree."""
    from alembic.autogenerate import compare_metadata
    from alembic.migration import MigrationContext

    options = {"include_name": lambda name, *_: not (name or "").startswith(SEARCH_INDEX)}
    context = MigrationContext.configure(connection, opts=options)
    return [str(difference) for difference in compare_metadata(context, METADATA)]


def _config() -> Config:
    from alembic.config import Config

    config = Config()
    config.set_main_option("script_location", str(MIGRATIONS))
    return config
