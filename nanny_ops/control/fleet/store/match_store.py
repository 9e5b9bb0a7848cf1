"""The stored CVE state of a target, which holds only for the packages from which it was derived."""

from datetime import datetime

from sqlalchemy import update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.advisory import cve_targets, exposures


def make_unknown(tx: Tx, scope: str, target: str, why: str, now: datetime) -> None:
    """Make the coverage and the open findings of a target unknown until it is matched again.

    The new ``basis`` makes the target due, and discards a match of its former packages that is being computed.
    """
    tx.lock("exposures")
    place = {"scope": scope, "target": target}
    unknown = {"coverage": "unknown", "why": why, "not_covered": "", "unfixed": "", "outcome": ""}
    tx.connection.execute(update(cve_targets).filter_by(**place).values(**unknown, basis=now.isoformat()))
    tx.connection.execute(update(exposures).filter_by(**place, closed_at=None).values(state="unknown", note=why))
