"""Deadlines for closing CVEs. They run from the time when a fix was first known, so a CVE without one has none."""

from collections.abc import Mapping
from datetime import datetime, timedelta

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.advisories.store import history_store
from nanny_ops.control.advisories.store.exposure_store import Exposure
from nanny_ops.control.advisories.store.history_store import EXPLOITED, Overdue
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.settings import Settings


def days_of(settings: Settings) -> dict[str, int]:
    """Return the days for exploited vulnerabilities and for each severity that has a deadline."""
    days = {
        EXPLOITED: settings.cve_exploited_days,
        "critical": settings.cve_critical_days,
        "high": settings.cve_high_days,
        "medium": settings.cve_medium_days,
        "low": settings.cve_low_days,
        "unrated": settings.cve_unrated_days,
    }
    return {name: number for name, number in days.items() if number}


def due_at(vuln: Exposure, days: Mapping[str, int]) -> datetime | None:
    """Return the deadline of a vulnerability; if it is exploited, the earlier of the two."""
    allowed = [days[name] for name in (vuln.severity, EXPLOITED if vuln.exploited else "") if name in days]
    return vuln.fixable_at + timedelta(days=min(allowed)) if vuln.fixable_at and allowed else None


def overdue(tx: Tx, person: Person, settings: Settings, now: datetime) -> list[Overdue]:
    """Return the CVEs that are open after their deadline and not accepted, those with the oldest fix first.

    A guest that an admin has excluded has no deadline.
    """
    limits = {name: now - timedelta(days=number) for name, number in days_of(settings).items()}
    return history_store.overdue(tx, person.teams, limits, now, left_alone.excluded(tx, person.teams, now))
