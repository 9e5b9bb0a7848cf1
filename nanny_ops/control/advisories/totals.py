"""The totals by CVE and by target, which keep lists fast, and the event for a new urgent vulnerability.

A set of targets is an integer with a bit for each: thousands of CVEs without a fix apply to thousands of targets.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime

from nanny_ops.control.advisories import changelog, matching
from nanny_ops.control.advisories.feeds.content import SEVERITIES, Facts
from nanny_ops.control.advisories.store import acceptance_store, exposure_store
from nanny_ops.control.advisories.store.exposure_store import COUNTED, MatchedTarget, Total
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events

RANKS: dict[str, int] = {name: rank for rank, name in enumerate(SEVERITIES)}
CRITICAL = RANKS["critical"]
#: CVEs that an event names, and packages that a total names.
MAX_ANNOUNCED, MAX_PACKAGES = 20, 10


@dataclass(frozen=True)
class Totals:
    """The totals of a team by CVE, and the numbers of open and exploited CVEs of the targets where they changed."""

    team_id: str
    by_cve: Mapping[str, Total]
    counts: list[tuple[str, int, int]]


@dataclass
class _Tally:
    packages: set[str] = field(default_factory=set)
    severity: int = 0
    states: defaultdict[str, int] = field(default_factory=lambda: defaultdict(int))
    open: set[str] = field(default_factory=set)

    def add(self, targets: int, package: str, state: str, severity: str) -> None:
        self.states[state] |= targets
        self.packages.add(package)
        self.severity = max(self.severity, RANKS[severity])


def is_urgent(severity: str, *, exploited: bool, has_fix: bool) -> bool:
    """Return whether a finding is shown by default: it is exploited, or can be fixed and is not negligible."""
    return exploited or (has_fix and severity != "negligible")


def compute(tx: Tx, team_id: str, now: datetime) -> Totals:
    """Count a team's targets for each CVE."""
    targets, knowledge = exposure_store.targets(tx, [team_id]), matching.knowledge_of(tx)
    bits = {key: 1 << position for position, key in enumerate(targets)}
    tallies: dict[str, _Tally] = defaultdict(_Tally)
    for cve, key, package, state, severity, exploited, has_fix in exposure_store.open_in_brief(tx, team_id):
        tallies[cve].add(bits.get(key, 0), package, state, severity)
        if key in targets and is_urgent(severity, exploited=exploited, has_fix=has_fix):
            tallies[cve].open.add(targets[key].id)  # one string for each target, not one for each row
    for release, holders in _unfixed(targets.values(), bits).items():
        for finding in knowledge.unfixed(tx, release, holders):
            tallies[finding.cve].add(holders[finding.package], finding.package, finding.state, finding.severity)
    for row in acceptance_store.of_teams(tx, [team_id], now):
        if tally := tallies.get(row.cve):
            tally.states["accepted"] |= bits.get(row.target_id, 0) if row.target_id else -1
            tally.open -= {row.target_id} if row.target_id else set(tally.open)
    facts = knowledge.facts(tx, tallies.keys())
    opened = Counter(key for tally in tallies.values() for key in tally.open)
    attacked = Counter(key for cve, tally in tallies.items() if facts[cve].exploited for key in tally.open)
    return Totals(
        team_id,
        {cve: _total(cve, tally, facts[cve]) for cve, tally in tallies.items()},
        [
            (key, opened[key], attacked[key])
            for key, row in targets.items()
            if (row.open, row.exploited) != (opened[key], attacked[key])
        ],
    )


def save(tx: Tx, totals: Totals, now: datetime) -> None:
    """Store what has changed, with one event for all exploited and critical CVEs that were not open before."""
    tx.lock(f"cve totals {totals.team_id}")
    before = exposure_store.totals(tx, totals.team_id)
    changed = [row for cve, row in totals.by_cve.items() if before.get(cve) != row]
    exposure_store.change_totals(tx, totals.team_id, before.keys() - totals.by_cve.keys(), changed)
    exposure_store.set_counts(tx, totals.counts)
    new = [row for row in changed if _is_news(row, before.get(row.cve))]
    if new:
        new.sort(key=lambda row: (row.exploited, row.epss, row.cve), reverse=True)
        named = [
            {"cve": row.cve, "packages": row.packages.split(), "targets": row.open}
            | {"exploited": bool(row.exploited), "severity": SEVERITIES[row.severity]}
            for row in new[:MAX_ANNOUNCED]
        ]
        detail = {"count": len(new), "cves": named}
        event = fleet_events.Change("cve.exposed", f"cve/{new[0].cve}", name=new[0].cve, detail=detail)
        fleet_events.emit(tx, fleet_events.Place(totals.team_id, "", None, ""), [event], now)


def _is_news(row: Total, old: Total | None) -> bool:
    """Check for a higher alarm. Proxmox's fix is news also if the CVE is open in VMs: it needs a maintenance."""
    reaches_nodes = old and changelog.PACKAGE in set(row.packages.split()).difference(old.packages.split())
    return _alarm(row) > _alarm(None if reaches_nodes else old)


def _alarm(row: Total | None) -> int:
    """Return 2 for an open vulnerability that is exploited, 1 for a critical one, else 0."""
    return 0 if row is None or not row.open else 2 if row.exploited else int(row.severity == CRITICAL)


def _unfixed(targets: Iterable[MatchedTarget], bits: Mapping[str, int]) -> dict[str, dict[str, int]]:
    """Return the targets that have each package with unfixed vulnerabilities, by release and package."""
    alike: dict[tuple[str, str], int] = defaultdict(int)
    for row in targets:
        alike[row.release, row.unfixed] |= bits[row.id]
    holders: dict[str, dict[str, int]] = defaultdict(lambda: defaultdict(int))
    for (release, packages), some in alike.items():
        for package in packages.split():
            holders[release][package] |= some
    return holders


def _total(cve: str, tally: _Tally, facts: Facts) -> Total:
    """Count each target once, in its most urgent state."""
    accepted, affected, counts = tally.states["accepted"], 0, []
    for state in COUNTED[:-1]:
        counts.append((tally.states[state] & ~accepted & ~affected).bit_count())
        affected |= tally.states[state]
    counts.append((affected & accepted).bit_count())
    packages, epss = " ".join(sorted(tally.packages)[:MAX_PACKAGES]), -1 if facts.epss is None else facts.epss
    return Total(cve, packages, tally.severity, int(facts.exploited), epss, len(tally.open), tuple(counts))
