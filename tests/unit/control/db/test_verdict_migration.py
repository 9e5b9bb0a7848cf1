"""The migration that brings verdicts judges the rows of earlier releases."""

from alembic import command
from sqlalchemy import select

from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.core import operations
from nanny_ops.protocol.text.clock import now
from tests.unit.control.rollouts import site
from tests.unit.control.rollouts.test_verdict import SOCKET


def test_old_orders_and_targets_get_the_verdicts_of_new_ones(database: Database) -> None:
    fleet = site.build(database, now())
    fleet.machines["db"].service_changes = [SOCKET]
    fleet.machines["mail"].outcome, fleet.machines["wiki"].reboot_required = "rolled_back", None
    key = fleet.start(reboot="if-required", rings=[{"max_failures": 1}])
    fleet.run()
    query = select(operations.c.verdict).order_by(operations.c.id)
    before = fleet.targets(key), database.read_now(lambda tx: tx.connection.execute(query).all())
    with database.engine.begin() as connection:
        config = schema._config()
        config.attributes["connection"] = connection
        command.downgrade(config, "0047")
    schema.upgrade(database)
    assert (fleet.targets(key), database.read_now(lambda tx: tx.connection.execute(query).all())) == before
    assert fleet.get(key).verdict_counts == {"degraded": 1, "failed": 1, "warning": 1, "success": 3}
