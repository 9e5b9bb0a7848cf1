"""Advisories, which all teams share, and what they mean for a team's hosts and guests."""

from sqlalchemy import JSON, Boolean, Column, Float, ForeignKey, Index, Integer, LargeBinary, String, Table, Text

from nanny_ops.control.db.columns import Id, Instant, Sequence, instants, metadata, team

#: One row for each feed that was ever tried; ``digest`` is empty until one was imported.
advisory_feeds = Table(
    "advisory_feeds",
    metadata,
    Column("name", String(64), primary_key=True),
    Column("digest", String(64), nullable=False),
    Column("releases", JSON, nullable=False),
    Column("entries", Integer, nullable=False),
    Column("source", Text, nullable=False),
    Column("validators", JSON, nullable=False),
    Column("error", Text, nullable=False),
    Column("warning", Text, nullable=False),
    *instants("fetched_at", "changed_at", "tried_at"),
)

#: The content of feeds as compressed JSON: a row for each package of a release, and for each hundred CVEs. With a row
#: for each advisory, replacing a feed in one transaction would block all other writes for many seconds.
advisory_pages = Table(
    "advisory_pages",
    metadata,
    Column("key", String(320), primary_key=True),
    Column("feed", String(64), primary_key=True, index=True),
    Column("content", LargeBinary, nullable=False),
)

#: The last day of support of releases, from the feed.
support_ends = Table(
    "support_ends",
    metadata,
    Column("system", String(64), primary_key=True),
    Column("release", String(64), primary_key=True),
    Column("day", String(10), nullable=False),
)

#: The last matching of each host and guest.
cve_targets = Table(
    "cve_targets",
    metadata,
    Column("id", Id, primary_key=True),
    team(),
    Column("scope", Id, nullable=False),
    Column("target", String(128), nullable=False),
    Column("name", Text, nullable=False),
    Column("node", Text, nullable=False),
    Column("host_id", Id, nullable=False),
    Column("release", Text, nullable=False),
    Column("coverage", String(16), nullable=False),
    Column("why", Text, nullable=False),
    Column("not_covered", Text, nullable=False),
    Column("unfixed", Text, nullable=False),
    Column("basis", String(64), nullable=False),
    Column("outcome", String(64), nullable=False),
    Column("checked_at", Instant),
    Column("open", Integer, nullable=False),
    Column("exploited", Integer, nullable=False),
    Index("ix_cve_targets_team_id_coverage_release", "team_id", "coverage", "release"),
)

#: The history: one row for each time that a source package of a target had a CVE with a fix, or an exploited one.
exposures = Table(
    "exposures",
    metadata,
    Column("seq", Sequence, primary_key=True),
    team(),
    Column("scope", Id, nullable=False),
    Column("target", String(128), nullable=False),
    Column("target_id", Id, nullable=False),
    Column("name", Text, nullable=False),
    Column("cve", String(64), nullable=False),
    Column("package", String(255), nullable=False),
    Column("version", Text, nullable=False),
    Column("fixed_version", Text, nullable=False),
    Column("severity", String(16), nullable=False),
    Column("exploited", Boolean, nullable=False),
    Column("state", String(32), nullable=False),
    Column("note", Text, nullable=False),
    Column("first_seen_at", Instant, nullable=False),
    *instants("fixable_at", "installed_at"),
    Column("order_id", Id, nullable=False),
    Column("closed_at", Instant, index=True),
    Column("closed_as", String(16), nullable=False),
    Index("ix_exposures_target_id_closed_at", "target_id", "closed_at"),
    Index("ix_exposures_cve_closed_at", "cve", "closed_at"),
)

#: States in which a target can be counted for a CVE, the most urgent first.
COUNTED = ("fix_available", "held", "not_running", "needs_subscription", "no_fix", "unknown", "accepted")

#: For lists: each CVE of a team, with its number of targets in each state.
cve_totals = Table(
    "cve_totals",
    metadata,
    Column("team_id", Id, ForeignKey("teams.id"), primary_key=True),
    Column("cve", String(64), primary_key=True),
    Column("packages", Text, nullable=False),
    Column("severity", Integer, nullable=False),
    Column("exploited", Integer, nullable=False),
    Column("epss", Float, nullable=False),
    Column("open", Integer, nullable=False),
    *(Column(state, Integer, nullable=False) for state in COUNTED),
)

#: Accepted risks, also ended ones; ``target_id`` is empty for the whole team.
cve_acceptances = Table(
    "cve_acceptances",
    metadata,
    Column("id", Id, primary_key=True),
    team(),
    Column("cve", String(64), nullable=False),
    Column("target_id", Id, nullable=False),
    Column("target_name", Text, nullable=False),
    Column("reason", Text, nullable=False),
    Column("created_by", Text, nullable=False),
    Column("created_at", Instant, nullable=False),
    Column("until", Instant, nullable=False),
    Column("removed_at", Instant),
    Index("ix_cve_acceptances_team_id", "team_id"),
)

#: Proxmox's kernels of all nodes that have the same ones, in any team, with the fixes that their changelogs name;
#: ``upkeep`` names a set in its body. The id is the SHA-256 of the content, and ``body`` the compressed JSON.
kernel_sets = Table(
    "kernel_sets",
    metadata,
    Column("id", Id, primary_key=True),
    Column("reported_at", Instant, nullable=False),
    Column("body", LargeBinary, nullable=False),
)
