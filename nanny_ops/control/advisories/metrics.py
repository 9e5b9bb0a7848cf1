"""CVEs for Prometheus. A team has no numbers of CVEs while nothing is known of it, since 0 would pass for clean."""

from datetime import datetime
from typing import get_args

from prometheus_client import CollectorRegistry, Gauge, generate_latest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.advisories import deadline, totals
from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.advisories.feeds.content import SEVERITIES
from nanny_ops.control.advisories.store import exposure_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.cve import Coverage
from nanny_ops.protocol.text.clock import parse_stamp

#: The help text and the labels of each gauge.
GAUGES = {
    "cves_open": ("CVEs that can be fixed or are exploited, and are not accepted.", ["team", "severity"]),
    "cves_exploited": ("Open CVEs that are exploited.", ["team"]),
    "cves_overdue": ("CVEs that are open after their deadline.", ["team"]),
    "cve_targets": ("Hosts and guests by how far advisories cover them.", ["team", "coverage"]),
    "advisory_feed_current": ("Whether a feed is neither missing nor stale.", ["feed"]),
    "advisory_feed_fetched_timestamp_seconds": ("When a feed was last fetched.", ["feed"]),
}


def exposition(tx: Tx, person: Person, settings: Settings, now: datetime) -> bytes:
    """Return the metrics of a person's teams in the text format."""
    registry, names = CollectorRegistry(), team_store.names(tx)
    gauges = {name: Gauge(f"nanny_{name}", *about, registry=registry) for name, about in GAUGES.items()}
    for team_id in person.teams:
        member, team = person.within(team_id), names.get(team_id, team_id)
        found = advisory_query.coverage(tx, member, now)
        targets = found.targets
        gauges["cve_targets"].labels(team, "left_alone").set(found.left_alone)
        for coverage in get_args(Coverage):
            gauges["cve_targets"].labels(team, coverage).set(targets.get(coverage, 0))
        rows = [row for row in exposure_store.totals(tx, team_id).values() if row.open]
        if rows or targets.keys() & {"covered", "partial"}:
            for severity in SEVERITIES:
                gauges["cves_open"].labels(team, severity).set(
                    sum(row.severity == totals.RANKS[severity] for row in rows)
                )
            if (exploited := sum(row.exploited for row in rows)) or not advisory_query.exploited_problem(tx, now):
                gauges["cves_exploited"].labels(team).set(exploited)
            gauges["cves_overdue"].labels(team).set(len(deadline.overdue(tx, member, settings, now)))
    for feed in advisory_query.feeds(tx, person, now):
        gauges["advisory_feed_current"].labels(feed.name).set(feed.state == "current")
        if feed.fetched_at:
            gauges["advisory_feed_fetched_timestamp_seconds"].labels(feed.name).set(
                parse_stamp(feed.fetched_at).timestamp()
            )
    return generate_latest(registry)
