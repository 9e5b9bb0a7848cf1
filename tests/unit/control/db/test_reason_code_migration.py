"""The migration that brings reason codes reads them from the sentences that earlier releases stored."""

from alembic import command
from sqlalchemy import select, update

from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.core import duplicates
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.protocol.text.clock import now
from tests.unit.control.rollouts import site


def migrate_again(database: Database) -> None:
    with database.engine.begin() as connection:
        config = schema._config()
        config.attributes["connection"] = connection
        command.downgrade(config, "0049")
        command.upgrade(config, "head")


def test_a_target_that_waited_for_a_backup_keeps_waiting(database: Database) -> None:
    fleet = site.build(database, now())
    fleet.report("test", lock="backup")
    key = fleet.start()
    fleet.run(2 * 3600)
    migrate_again(database)
    targets = database.read_now(lambda tx: rollout_store.names_in_plan(tx, key)[0])
    assert {target.name: target.awaited_lock for target in targets if target.awaited_lock} == {"test": "backup"}
    fleet.run(3600)
    fleet.report("test", lock="")
    fleet.run(600)
    assert fleet.get(key).outcome == "ok"


def test_a_rollout_without_a_further_window_gets_its_code(database: Database) -> None:
    fleet = site.build(database, now())
    key = fleet.start()
    reason = "No further window is planned; change the window or the schedule, or abort."
    database.write_now(lambda tx: Run.load(tx, order_store.find(tx, key), fleet.now).enter("waiting", reason))
    migrate_again(database)
    assert database.read_now(lambda tx: rollout_store.get(tx, key)).reason_code == "no_window"


def test_pending_updates_stay_in_doubt_after_a_failed_run(database: Database) -> None:
    fleet = site.build(database, now())
    fleet.machines["db"].outcome, fleet.machines["mail"].outcome = "script_failed", "blocked"
    key = fleet.start(rings=[{"max_failures": 2}])
    fleet.run()
    # Earlier releases began that sentence with the outcome.
    as_released = update(upkeep).where(upkeep.c.trouble_outcome.is_not(None))
    as_released = as_released.values(trouble=upkeep.c.trouble_outcome + ": " + upkeep.c.trouble)
    database.write_now(lambda tx: tx.connection.execute(as_released))
    migrate_again(database)

    def doubtful(tx: Tx) -> list[str]:
        targets = rollout_store.names_in_plan(tx, key)[0]
        kept = patch_status_store.without_reports(tx, [targets[0].team_id])
        return [target.name for target in targets if kept[target.place].is_inconclusive]

    assert database.read_now(doubtful) == ["db"]


def test_the_sentence_of_a_duplicate_becomes_its_code(database: Database) -> None:
    fleet = site.build(database, now())
    database.write_now(lambda tx: duplicate_service.flag(tx, "pve1", duplicate_service.COPIED, fleet.now))
    migrate_again(database)
    assert database.read_now(lambda tx: tx.connection.scalar(select(duplicates.c.reason))) == duplicate_service.COPIED
