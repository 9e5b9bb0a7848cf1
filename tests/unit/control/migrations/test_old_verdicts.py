"""The migration that brings verdicts judges the rows of earlier releases."""

from sqlalchemy import select, update

from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.core import operations, patch_reports
from nanny_ops.protocol.text.clock import now
from tests.unit.control.migrations.site import upgrade_from
from tests.unit.control.rollouts import site
from tests.unit.control.rollouts.test_verdict import SOCKET


def test_old_orders_and_targets_get_the_verdicts_of_new_ones(database: Database) -> None:
    fleet = site.build(database, now())
    fleet.machines["db"].service_changes = [SOCKET]
    fleet.machines["mail"].outcome, fleet.machines["wiki"].reboot_required = "rolled_back", None
    key = fleet.start(reboot="if-required", rings=[{"max_failures": 2}])
    fleet.run()
    query = select(operations.c.verdict).order_by(operations.c.id)
    before = fleet.targets(key), database.read_now(lambda tx: tx.connection.execute(query).all())
    upgrade_from(database, "0047")
    assert (fleet.targets(key), database.read_now(lambda tx: tx.connection.execute(query).all())) == before
    assert fleet.get(key).verdict_counts == {"degraded": 1, "failed": 1, "warning": 1, "success": 3}


def test_an_odd_report_leaves_only_its_own_patch_without_a_verdict(database: Database) -> None:
    fleet = site.build(database, now())
    fleet.start()
    fleet.run()
    odd = database.read_now(lambda tx: tx.connection.scalar(select(patch_reports.c.operation_id).limit(1)))
    database.write_now(
        lambda tx: tx.connection.execute(update(patch_reports).filter_by(operation_id=odd).values(body=7))
    )
    upgrade_from(database, "0047")
    query = select(operations.c.id, operations.c.verdict).filter_by(kind="patch")
    rows = database.read_now(lambda tx: tx.connection.execute(query).all())
    assert len(rows) > 1
    assert [row.id for row in rows if not row.verdict] == [odd]
