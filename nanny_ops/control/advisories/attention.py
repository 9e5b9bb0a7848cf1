"""What the overview says of CVEs."""

from dataclasses import dataclass, field
from datetime import datetime

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.advisories import deadline, totals
from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.advisories.store import exposure_store, feed_store
from nanny_ops.control.advisories.store.exposure_store import TotalFilter
from nanny_ops.control.advisories.store.history_store import Overdue
from nanny_ops.control.db.database import Tx
from nanny_ops.control.settings import Settings

#: CVEs that are named.
MAX_NAMED = 3


@dataclass(frozen=True)
class CveAttention:
    """Overdue CVEs, open exploited ones, and the hosts and guests of which advisories say nothing."""

    overdue: list[Overdue] = field(default_factory=list)
    exploited: list[str] = field(default_factory=list)
    exploited_count: int = 0
    unknown: int = 0


def load(tx: Tx, person: Person, settings: Settings, now: datetime) -> CveAttention:
    """Return what needs attention; nothing where advisories are not used."""
    if not any(row.digest for row in feed_store.every(tx).values()):
        return CveAttention()
    rows, count = exposure_store.page(tx, person.teams, TotalFilter(exploited=True), totals.CRITICAL, MAX_NAMED, 0)
    targets, _ = advisory_query.count_targets(tx, person.teams)
    unknown = targets.get("unknown", 0) + targets.get("not_covered", 0)
    return CveAttention(deadline.overdue(tx, person, settings, now), [row.cve for row in rows], count, unknown)
