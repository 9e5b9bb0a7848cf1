"""Run the migrations again on a database that a test has filled."""

from alembic import command

from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database
from nanny_ops.control.migrations import steps as migration_steps


def upgrade_from(database: Database, revision: str) -> None:
    """Take a database back to a revision, and upgrade it as a start does."""
    with database.engine.begin() as connection:
        config = schema._config()
        config.attributes["connection"] = connection
        command.downgrade(config, revision)
    migration_steps.upgrade(database)
