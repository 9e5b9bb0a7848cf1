"""The number of skipped updates that an earlier release stored must not count a hold a second time."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.migrations import skipped_counts
from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage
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
    assert results.rows()["web1"].left == 1
