"""The ends of support that the advisory feeds have brought."""

from sqlalchemy import select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.advisory import support_ends


def fetched(tx: Tx) -> dict[str, dict[str, str]]:
    """Return the last day of support by system and release; empty without the feed."""

    def read() -> dict[str, dict[str, str]]:
        ends: dict[str, dict[str, str]] = {}
        for system, release, day in tx.connection.execute(select(support_ends)):
            ends.setdefault(system, {})[release] = day
        return ends

    return tx.found(("support ends",), read)
