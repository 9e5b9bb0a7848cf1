"""The number of skipped updates that an earlier release stored must not count a hold a second time."""

from contextlib import closing
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from sqlalchemy import select

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.migrations import skipped_counts, steps
from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage
from tests.unit.control.db.test_released_data import data_of
from tests.unit.control.fleet.test_patch_status import Results


def test_only_the_updates_that_were_not_on_hold_stay_in_the_stored_number(database: Database, now: datetime) -> None:
    results = Results(database, now)
    reasons = {"a": "exception", "b": "phased", "c": "exception", "d": "not_selected"}
    left = [RemainingPackage(name=name, old_version="1", version="2", why=why) for name, why in reasons.items()]
    results.end(report=PatchReport(left=left))

    def migrate(tx: Tx) -> None:
        status = patch_status_store.find(tx, "c1", "lxc:100")
        patch_status_store.put(tx, replace(status, body={**status.body, "left": len(left)}))
        skipped_counts.without_holds(tx)

    database.write_now(migrate)
    assert results.rows()["web1"].left == 2


def test_a_held_update_that_a_released_task_did_not_select_is_counted_once(tmp_path: Path) -> None:
    with closing(data_of("0.8.0", tmp_path)) as database:
        steps.upgrade(database)
        rows = database.read_now(lambda tx: tx.connection.execute(select(upkeep.c.target, upkeep.c.body)).all())
    assert dict(rows)["lxc:104"]["left"] == 0  # the hold of 'shares' is added when the number is read
