"""What people are shown: CVEs, their states on hosts and guests, and what is not known."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any, cast, get_args

import msgspec

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.advisories import acceptance, changelog, component, matching, node_kernel, target, totals
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.feeds import content as feed_content
from nanny_ops.control.advisories.feeds import kev
from nanny_ops.control.advisories.feeds.content import SEVERITIES, Facts
from nanny_ops.control.advisories.matching import Finding
from nanny_ops.control.advisories.store import acceptance_store, exposure_store, feed_store, history_store
from nanny_ops.control.advisories.store.exposure_store import COUNTED, Exposure, MatchedTarget, Total, TotalFilter
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.action import Action
from nanny_ops.protocol.cve import (
    FIXED,
    AdvisoryFeed,
    Coverage,
    Cve,
    CveCoverage,
    CveFinding,
    CveRow,
    CveState,
    CveTarget,
)
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.text.clock import stamp, stamp_optional
from nanny_ops.protocol.text.plural import counted

STATES: tuple[CveState, ...] = get_args(CveState)
WITHOUT_DATA = frozenset({"unknown", "not_covered"})
NO_AGENT = "No agent reports for that node."
NO_ADVISORIES = (
    "There are no advisories, so nothing is known. 'nanny-ops cve feeds' shows whether the downloads are off or have "
    "failed. An admin enables them with 'nanny-ops cve enable', or imports a bundle with 'nanny-ops cve import'."
)


def page(tx: Tx, person: Person, wanted: TotalFilter, limit: int, offset: int) -> tuple[list[CveRow], int]:
    """Return a page of the CVEs in a person's teams, the most urgent first, and their number."""
    rows, total = exposure_store.page(tx, person.teams, wanted, totals.CRITICAL, limit, offset)
    facts = matching.knowledge_of(tx).facts(tx, [row.cve for row in rows])
    return [_row(row, facts[row.cve]) for row in rows], total


def coverage(tx: Tx, person: Person, now: datetime, except_targets: Collection[str] = ()) -> CveCoverage:
    """Return what the lists of CVEs cannot tell, apart from what concerns only ``except_targets``."""
    if not _has_advisories(tx):
        rows = [one.row for one in target.of_teams(tx, person.teams) if one.row.id not in except_targets]
        alone = len(reasons_left_alone(tx, rows))
        return CveCoverage(targets={"unknown": len(rows) - alone}, warnings=[NO_ADVISORIES], left_alone=alone)
    counts, alone = count_targets(tx, person.teams, except_targets)
    stored = feed_store.every(tx)
    needed = feed_catalogue.needed_by(exposure_store.releases(tx, person.teams, except_targets))
    warnings = [problem for feed in needed if (problem := target.problem_of(feed, stored, now))]
    warnings += [] if counts or except_targets else ["No host or guest has been matched yet."]
    sentences: dict[Coverage, str] = {
        "unknown": "The state of {} is unknown.",
        "not_covered": "No current feed describes the release of {}.",
        "partial": f"No feed describes some packages of {{}}; for the reason, see {Action.LIST_CVE_TARGETS().quoted}.",
    }
    for name, sentence in sentences.items():
        if name in counts:
            warnings.append(sentence.format(counted(counts[name], "host or guest", "hosts and guests")))
    machines = node_kernel.machines(tx, person.teams, now) if "partial" in counts else []
    unread = sorted(row.name for row, kernels in machines if kernels.running.unread and row.id not in except_targets)
    if unread:
        warnings.append(
            f"The changelog of the running kernel could not be read on {join_names(unread)}; its CVEs are unknown."
        )
    return CveCoverage(targets=counts, warnings=warnings, left_alone=alone)


def count_targets(
    tx: Tx, teams: Collection[str], except_targets: Collection[str] = ()
) -> tuple[dict[Coverage, int], int]:
    """Count the matched targets by coverage, and apart from them the guests that are left alone."""
    counts = exposure_store.count_targets(tx, teams)
    if counts.keys().isdisjoint(WITHOUT_DATA) and not except_targets:
        return counts, 0
    rows = [row for row in exposure_store.targets(tx, teams, brief=True).values() if row.id not in except_targets]
    alone = reasons_left_alone(tx, rows)
    return dict(Counter(row.coverage for row in rows if row.id not in alone)), len(alone)


def reasons_left_alone(tx: Tx, rows: Iterable[MatchedTarget]) -> dict[str, str]:
    """Return why guests have no data and will get none, by id."""
    found = left_alone.of_guests(tx, [row.id for row in rows if row.coverage in WITHOUT_DATA])
    return {key: alone.reason for key, alone in found.items()}


def exploited_problem(tx: Tx, now: datetime) -> str:
    """Return a sentence if the list of exploited CVEs is missing or stale, so that a count of 0 says nothing."""
    return target.problem_of(kev.FEED, feed_store.every(tx), now)


def feeds(tx: Tx, person: Person, now: datetime) -> list[AdvisoryFeed]:
    """Return the feeds that were ever tried, and those that the person's hosts and guests need."""
    stored, found = feed_store.every(tx), []
    needed = feed_catalogue.needed_by(exposure_store.releases(tx, person.teams))
    for name in sorted({*stored, *(feed.name for feed in needed)}):
        row = stored.get(name) or feed_store.StoredFeed(name)
        is_stale = bool(target.problem_of(feed_catalogue.named(name), stored, now))
        found.append(
            AdvisoryFeed(
                name=name,
                state="missing" if not row.digest else "stale" if is_stale else "current",
                source=row.source,
                entries=row.entries,
                fetched_at=stamp_optional(row.fetched_at),
                changed_at=stamp_optional(row.changed_at),
                error=row.error,
                warning=row.warning,
            )
        )
    return found


def targets(tx: Tx, person: Person, wanted: Coverage | None) -> list[MatchedTarget]:
    """Return the hosts and guests, those with the most exploited and open CVEs first."""
    rows = [row for row in _targets(tx, person.teams).values() if wanted in (None, row.coverage)]
    return sorted(rows, key=lambda row: (-row.exploited, -row.open, row.coverage == "covered", row.name, row.id))


def describe_target(row: MatchedTarget) -> CveTarget:
    """Return a host or guest as the API shows it; without data it has no counts, unless CVEs were seen before."""
    is_counted = row.coverage in {"covered", "partial"} or bool(row.open)
    return CveTarget(
        target_id=row.id,
        target=_kind(row.target),
        name=row.name,
        node=row.node,
        system=row.release.replace(":", " ").strip(),
        coverage=row.coverage,
        why=row.why,
        not_covered=row.not_covered.split(),
        open=row.open if is_counted else None,
        exploited=row.exploited if is_counted else None,
        checked_at=stamp_optional(row.checked_at),
    )


def of_target(
    tx: Tx, person: Person, key: str, now: datetime, *, everything: bool = False
) -> tuple[CveTarget, list[CveFinding]]:
    """Return a host or guest with its findings, the most urgent first. Raises NotFound."""
    row = exposure_store.targets(tx, person.teams, [key]).get(key) or target.visible(tx, person, key)
    knowledge = matching.knowledge_of(tx)
    vulns: list[Exposure | Finding] = [*exposure_store.open_on(tx, [key])]
    if everything:
        recorded = {(vuln.cve, vuln.package) for vuln in vulns}
        vulns += [one for one in node_kernel.minor(tx, row) if (one.cve, one.package) not in recorded]
        vulns += knowledge.unfixed(tx, row.release, row.unfixed.split())
    facts, reasons = knowledge.facts(tx, {vuln.cve for vuln in vulns}), _reasons(tx, [row.team_id], now)
    found = [_finding(row, vuln, facts[vuln.cve], reasons) for vuln in vulns]
    found = [one for one in found if everything or _is_open(one)]
    found.sort(key=_urgency, reverse=True)
    why = row.why if _has_advisories(tx) else NO_ADVISORIES
    return describe_target(replace(row, why=reasons_left_alone(tx, [row]).get(key, why))), found


def show(tx: Tx, person: Person, cve: str, now: datetime) -> tuple[Cve, list[CveFinding]]:
    """Return a CVE, and its state on every host and guest of a person's teams, the most urgent first."""
    rows, facts = _targets(tx, person.teams), matching.knowledge_of(tx).facts(tx, [cve])[cve]
    reasons, found = _reasons(tx, person.teams, now), dict[str, CveFinding]()
    vulns: list[tuple[str, Exposure | Finding]] = [*_unfixed(tx, person.teams, cve, facts)]
    records, kernels = exposure_store.open_to(tx, person.teams, cve), node_kernel.findings(tx, person.teams, cve, now)
    if kernels and not any(map(component.is_kernel, facts.packages)):  # only a changelog says so
        facts = msgspec.structs.replace(facts, packages=(*facts.packages, changelog.PACKAGE))
    in_kernel: dict[str, Exposure | Finding] = dict(kernels)
    in_kernel |= {vuln.target_id: vuln for vuln in records if vuln.package == changelog.PACKAGE}
    in_kernel |= {key: one for key, one in kernels.items() if one.state == "not_affected"}  # records follow later
    vulns += [(key, vuln) for key, vuln in in_kernel.items() if vuln.state != "not_affected"]
    vulns += [(vuln.target_id, vuln) for vuln in records if vuln.package != changelog.PACKAGE]
    vulns = [pair for pair in vulns if pair[0] in rows]
    for key, vuln in sorted(vulns, key=lambda pair: -STATES.index(pair[1].state)):  # the most urgent one stays
        found[key] = _finding(rows[key], vuln, facts, reasons)
    packages = sorted({vuln.package for _, vuln in vulns}) or list(facts.packages)
    severity = feed_content.highest(*{one.severity for one in found.values()} or {facts.severity})
    former = _former(history_store.closed(tx, person.teams, cve))
    of_kernels = {
        key: _with_history(_finding(rows[key], vuln, facts, reasons), former)
        for key, vuln in in_kernel.items()
        if key in rows
    }
    may_be_kernel = not facts.packages or any(map(component.is_kernel, facts.packages))
    doubts = node_kernel.doubts(tx, person.teams, cve, now) if may_be_kernel else {}
    _add_others(cve, facts, rows.values(), found, former, of_kernels, doubts)
    advice = node_kernel.in_one(node_kernel.maintenance(tx, person.teams, [cve], now))
    counts = Counter(one.state for one in found.values())
    accepted = [row for row in acceptance_store.of_teams(tx, person.teams, now) if row.cve == cve]
    return Cve(
        cve=cve,
        summary=facts.summary,
        severity=severity,
        exploited=facts.exploited,
        epss=facts.epss,
        packages=packages[: totals.MAX_PACKAGES],
        targets={state: counts[state] for state in STATES if counts[state]},
        listed=facts != Facts(),
        acceptances=[acceptance.to_response(row, now) for row in accepted],
        fixed=sum(one.shown_state == FIXED for one in found.values()),
        advice=str(advice),
        actions=advice.actions,
    ), sorted(found.values(), key=_rank)


def _rank(one: CveFinding) -> tuple[int, bool, str, str]:
    return STATES.index(one.state), one.shown_state != FIXED, one.name, one.target_id


def _has_advisories(tx: Tx) -> bool:
    return any(row.digest for row in feed_store.every(tx).values())


def _targets(tx: Tx, teams: Collection[str]) -> dict[str, MatchedTarget]:
    if _has_advisories(tx):
        rows = exposure_store.targets(tx, teams, brief=True)
    else:
        rows = {one.row.id: replace(one.row, why="There are no advisories.") for one in target.of_teams(tx, teams)}
    return rows | {key: replace(rows[key], why=why) for key, why in reasons_left_alone(tx, rows.values()).items()}


def _row(row: Total, facts: Facts) -> CveRow:
    return CveRow(
        cve=row.cve,
        summary=facts.summary,
        severity=SEVERITIES[row.severity],
        exploited=bool(row.exploited),
        epss=facts.epss,
        packages=row.packages.split(),
        targets={cast("CveState", state): count for state, count in zip(COUNTED, row.counts, strict=True) if count},
    )


def _reasons(tx: Tx, teams: Collection[str], now: datetime) -> dict[tuple[str, str], str]:
    """Return the notes of acceptances, by CVE and the id of the target or of its team."""
    return {
        (row.cve, row.target_id or row.team_id): f"Until {row.until.date()}: {row.reason}"
        for row in acceptance_store.of_teams(tx, teams, now)
    }


def _finding(
    row: MatchedTarget, vuln: Exposure | Finding, facts: Facts, reasons: Mapping[tuple[str, str], str]
) -> CveFinding:
    reason = reasons.get((vuln.cve, row.id)) or reasons.get((vuln.cve, row.team_id))
    reason = "" if vuln.state == "not_affected" else reason
    return CveFinding(
        cve=vuln.cve,
        state="accepted" if reason else vuln.state,
        note=reason or vuln.note,
        target_id=row.id,
        target=_kind(row.target),
        name=row.name,
        package=vuln.package,
        version=vuln.version,
        fixed_version=vuln.fixed_version,
        severity=vuln.severity,
        exploited=facts.exploited,
        epss=facts.epss,
        first_seen_at=stamp_optional(vuln.first_seen_at) if isinstance(vuln, Exposure) else None,
    )


def _unfixed(tx: Tx, teams: Collection[str], cve: str, facts: Facts) -> Iterable[tuple[str, Finding]]:
    """Yield the ids of the targets that have a CVE without a fix, each with its finding."""
    for release in exposure_store.releases(tx, teams):
        for vuln in matching.knowledge_of(tx).unfixed(tx, release, facts.packages):
            if vuln.cve == cve:
                yield from ((key, vuln) for key in exposure_store.with_unfixed(tx, teams, release, vuln.package))


def _former(vulns: Iterable[Exposure]) -> dict[tuple[str, str], Exposure]:
    """Return each target's last exposure with the beginning of its first, by the target's id and name."""
    found: dict[tuple[str, str], Exposure] = {}
    for vuln in vulns:
        first = found.get((vuln.target_id, vuln.name), vuln)
        found[vuln.target_id, vuln.name] = replace(vuln, first_seen_at=min(first.first_seen_at, vuln.first_seen_at))
    return found


def _fixed(vuln: Exposure, doubt: str) -> dict[str, Any]:
    """Return the fields of a finding that tell of an exposure that has ended."""
    since, until = stamp(vuln.first_seen_at), stamp(vuln.closed_at or vuln.first_seen_at)
    how = "Fixed" if vuln.closed_as == "fixed" else "The package was removed"
    note = f"{how} on {until[:10]}, exposed since {since[:10]}. {doubt}".strip()
    return {"note": note, "package": vuln.package, "first_seen_at": since, "fixed_at": until}


def _with_history(one: CveFinding, former: Mapping[tuple[str, str], Exposure]) -> CveFinding:
    vuln = former.get((one.target_id, one.name))
    return replace(one, **_fixed(vuln, one.note)) if vuln and one.state == "not_affected" else one


def _add_others(
    cve: str,
    facts: Facts,
    rows: Iterable[MatchedTarget],
    found: dict[str, CveFinding],
    former: Mapping[tuple[str, str], Exposure],
    of_kernels: Mapping[str, CveFinding],
    doubts: Mapping[str, str],
) -> None:
    """Add the targets without a finding; for a vulnerability in the kernel, a container gets the state of its node.

    ``of_kernels`` has what the changelogs say, by the id of each machine that runs one of Proxmox's kernels, and
    ``doubts`` why they say nothing.
    """
    kernels = [component.is_kernel(name) for name in facts.packages]
    states: dict[tuple[str, ...], tuple[CveState, str]] = {}
    others = [row for row in rows if row.id not in found]
    for row in sorted(others, key=lambda row: target_key.parse(row.target).is_container):
        values: dict[str, Any] = {"cve": cve, "target_id": row.id, "target": _kind(row.target), "name": row.name}
        kernel = of_kernels.get(row.id)
        if (alike := (row.coverage, row.why, row.release, row.not_covered, str(bool(kernel)))) not in states:
            foreign = [name for name in row.not_covered.split() if not (kernel and name == component.KERNEL)]
            states[alike] = target.state_without_finding(*alike[:3], foreign, facts)
        own: dict[str, Any] = {"state": states[alike][0], "note": states[alike][1]}
        if own["state"] == "not_affected" and (vuln := former.get((row.id, row.name))):
            own |= _fixed(vuln, own["note"])
        if kernel and (all(kernels) or own["state"] == "not_affected"):  # its kernel has the fix
            own = vars(kernel)
        elif not kernel and (doubt := doubts.get(row.id)):
            if any(kernels) and own["state"] == "not_covered":  # no feed is expected to cover a node's kernel
                own = {"state": "unknown", "note": doubt}
            elif not kernels and doubt != changelog.UNREAD:
                own["note"] = f"{own['note']} {doubt}".strip()
        if any(kernels) and target_key.parse(row.target).is_container:
            node = of_kernels.get(row.host_id) or found.get(row.host_id)
            host = vars(node) if node else {"state": "unknown", "note": NO_AGENT}
            # The node answers only for the kernel, and a CVE may be in other packages too.
            is_in_kernel = not host.get("package") or component.is_kernel(host["package"])
            is_telling = host["state"] != "not_affected" or (host.get("fixed_at") and own["state"] == "not_affected")
            if all(kernels) or (is_in_kernel and is_telling):
                own = host | {"note": f"The container runs the kernel of its node {row.node}. {host['note']}".strip()}
        found[row.id] = CveFinding(**own | values)


def _is_open(one: CveFinding) -> bool:
    is_urgent = totals.is_urgent(one.severity, exploited=one.exploited, has_fix=bool(one.fixed_version))
    return is_urgent and one.state != "accepted"


def _urgency(one: CveFinding) -> tuple[bool, bool, float, int, str]:
    return one.exploited, one.severity == "critical", one.epss or 0, totals.RANKS[one.severity], one.cve


def _kind(key: str) -> str:
    return target_key.parse(key).in_order
