"""What a rollback to a snapshot means for the history of CVEs: the fixes since the snapshot are no longer proven."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.advisories.store import exposure_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.installed import UNREAD
from nanny_ops.control.fleet.store import match_store


def reopen(tx: Tx, scope: str, target: str, since: datetime, now: datetime) -> None:
    """Record anew the vulnerabilities that were closed since a snapshot; they are unknown until the next check.

    Their deadlines go on, since the fix has been known all the time.
    """
    tx.lock("exposures")
    rows = sorted(exposure_store.of_place(tx, scope, target, since), key=lambda row: row.seq or 0)
    newest = {(row.cve, row.package): row for row in rows}
    again = [
        replace(
            row,
            seq=None,
            state="unknown",
            note="",
            first_seen_at=now,
            installed_at=None,
            order_id="",
            closed_at=None,
            closed_as="",
        )
        for row in newest.values()
        if row.closed_as in {"fixed", "removed"}
    ]
    exposure_store.save(tx, again)
    match_store.make_unknown(tx, scope, target, UNREAD, now)
