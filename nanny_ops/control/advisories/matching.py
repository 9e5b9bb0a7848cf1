"""Which advisories apply to the packages of a target.

Equal package sets are matched once, and so is a package that many sets have in the same version. What is remembered
belongs to one state of the feeds, which their digests name.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import NamedTuple

from nanny_ops.control.advisories import changelog, component
from nanny_ops.control.advisories import version as package_version
from nanny_ops.control.advisories.changelog import Kernels
from nanny_ops.control.advisories.component import Component
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.feeds import content as feed_content
from nanny_ops.control.advisories.feeds.content import Advisory, Facts
from nanny_ops.control.advisories.store import feed_store
from nanny_ops.control.advisories.version import Scheme
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.installed import Installed
from nanny_ops.control.fleet.store import kernel_set_store, package_set_store
from nanny_ops.protocol.cve import CveState, Severity

#: Entries of a cache at which it starts anew.
MAX_CACHED = 50_000
MAX_SETS = 4096


class Finding(NamedTuple):
    """A vulnerability in a source package of a target."""

    cve: str
    package: str
    version: str
    fixed_version: str
    state: CveState
    severity: Severity
    exploited: bool
    note: str
    binaries: tuple[str, ...]


class Verdict(NamedTuple):
    """The CVEs of a component. Those without a fix are only named unless they are exploited: they are legion."""

    component: Component
    findings: tuple[Finding, ...]
    unfixed: frozenset[str]


class Match(NamedTuple):
    """The vulnerabilities of a target."""

    verdicts: tuple[Verdict, ...]
    not_covered: tuple[str, ...]
    #: The names of the components with unfixed vulnerabilities, separated by blanks.
    unfixed: str
    #: How many of ``not_covered`` no repository offers.
    unoffered: int = 0
    #: Proxmox's kernels, if one of them runs.
    kernels: Kernels | None = None
    #: Their fixes that are neither exploited nor rated high. One update may have hundreds, so they are not recorded.
    minor: tuple[Finding, ...] = ()

    def findings(self) -> dict[tuple[str, str], Finding]:
        """Return the findings by CVE and source package."""
        found: dict[tuple[str, str], Finding] = {}
        for finding in (finding for verdict in self.verdicts for finding in verdict.findings):
            key = finding.cve, finding.package
            if first := found.get(key):
                found[key] = first._replace(binaries=tuple(sorted({*first.binaries, *finding.binaries})))
            else:
                found[key] = finding
        return found


@dataclass
class Knowledge:
    """The stored advisories. Threads share it; at worst they compute an entry twice."""

    releases: frozenset[str]
    _facts: dict[str, Facts] = field(default_factory=dict)
    _verdicts: dict[tuple[str, Component], Verdict] = field(default_factory=dict)
    _unfixed: dict[tuple[str, str], list[Finding]] = field(default_factory=dict)
    _matches: dict[tuple[object, ...], Match] = field(default_factory=dict)

    def facts(self, tx: Tx, names: Collection[str]) -> dict[str, Facts]:
        """Return what all feeds say about some CVEs, also about those that none lists."""
        known = self._facts = self._facts if len(self._facts) < MAX_CACHED else {}
        missing: dict[str, Facts] = {name: Facts() for name in names if name not in known}
        by_key = defaultdict(list)
        for name in missing:
            by_key[feed_content.cve_key(name)].append(name)
        for key, page in feed_store.pages(tx, by_key):
            for name, facts in feed_content.unpack_facts(page, by_key[key]).items():
                missing[name] = _merged(missing[name], facts)
        known.update(missing)
        return {name: known[name] for name in names}

    def match(self, tx: Tx, installed: Installed) -> Match | None:
        """Return the vulnerabilities of a target; None without advisories for its release, or without its packages."""
        release = release_of(installed)
        key = (installed.set_id, installed.kernel, installed.kernel_build, installed.in_container, installed.kernels_id)
        if release not in self.releases:
            return None
        known = self._matches = self._matches if len(self._matches) < MAX_SETS else {}
        if key not in known:
            if (package_set := package_set_store.get(tx, installed.set_id)) is None:
                return None
            known[key] = self.match_set(tx, installed, package_set)
        return known[key]

    def match_set(self, tx: Tx, installed: Installed, package_set: package_set_store.PackageSet) -> Match:
        """Return the vulnerabilities that a target of a known release would have with these packages."""
        components, not_covered, unoffered = component.sort(package_set.system, package_set.packages, installed)
        verdicts = self._judge(tx, release_of(installed), components)
        unfixed = sorted({verdict.component.name for verdict in verdicts if verdict.unfixed})
        match = Match(verdicts, not_covered, " ".join(unfixed), unoffered)
        key = installed.kernels_id
        kernels = Kernels.of(kernel_set_store.get(tx, [key]).get(key, ()), installed.kernel) if key else None
        return self._with_kernels(tx, match, kernels) if kernels else match

    def _with_kernels(self, tx: Tx, match: Match, kernels: Kernels) -> Match:
        """Add the fixes that the running kernel lacks according to the changelogs."""
        found = (kernel_finding(kernels, cve, facts) for cve, facts in self.facts(tx, kernels.lacking()).items())
        major, minor = list[Finding](), list[Finding]()
        for one in found:
            if one.fixed_version:
                (major if one.exploited or one.severity in {"high", "critical"} else minor).append(one)
        binaries = tuple(sorted({name for one in major for name in one.binaries}))
        part = Component(changelog.PACKAGE, changelog.PACKAGE, kernels.running.version, binaries)
        verdicts = (*match.verdicts, Verdict(part, tuple(major), frozenset()))
        return match._replace(verdicts=verdicts, kernels=kernels, minor=tuple(minor))

    def unfixed(self, tx: Tx, release: str, names: Collection[str]) -> list[Finding]:
        """Return the vulnerabilities that ``Verdict.unfixed`` only names; all versions of a package have them."""
        known = self._unfixed = self._unfixed if len(self._unfixed) < MAX_CACHED else {}
        if new := [name for name in names if (release, name) not in known]:
            stored = advisories_of(tx, release, new)
            vulns = {name: [one for one in stored[name] if one.status == "open"] for name in new}
            facts = self.facts(tx, {one.cve for some in vulns.values() for one in some})
            for name, some in vulns.items():
                known[release, name] = [
                    Finding(one.cve, name, "", "", "no_fix", _rating(one, facts[one.cve]), False, one.note, ())
                    for one in some
                    if not facts[one.cve].exploited
                ]
        return [finding for name in names for finding in known[release, name]]

    def _judge(self, tx: Tx, release: str, components: Sequence[Component]) -> tuple[Verdict, ...]:
        known = self._verdicts = self._verdicts if len(self._verdicts) < MAX_CACHED else {}
        if new := [part for part in components if (release, part) not in known]:
            scheme = component.DISTRIBUTIONS[release.partition(":")[0]].scheme
            advisories = advisories_of(tx, release, {part.name for part in new})
            applying = {part: _applying(scheme, part, advisories.get(part.name, ())) for part in new}
            facts = self.facts(tx, {one.cve for some in applying.values() for one in some})
            known.update({(release, part): _verdict(scheme, part, some, facts) for part, some in applying.items()})
        return tuple(known[release, part] for part in components)


def knowledge_of(tx: Tx) -> Knowledge:
    """Return the advisories as they are stored now."""
    feeds = feed_store.every(tx).values()
    releases = frozenset(release for feed in feeds for release in feed.releases)
    return _knowledge(tuple((feed.name, feed.digest) for feed in feeds if feed.digest), releases)


@lru_cache(maxsize=1)
def _knowledge(_digests: tuple[tuple[str, str], ...], releases: frozenset[str]) -> Knowledge:
    return Knowledge(releases)


def kernel_finding(kernels: Kernels, cve: str, facts: Facts) -> Finding:
    """Return the state of a CVE in the running one of Proxmox's kernels."""
    state, note, fixed_version, binaries = kernels.answer(cve)
    rated = facts.severity, facts.exploited
    return Finding(cve, changelog.PACKAGE, kernels.running.version, fixed_version, state, *rated, note, binaries)


def release_of(installed: Installed) -> str:
    """Return the release of a target as advisories name it."""
    system, _, version = installed.system.partition(" ")
    return feed_catalogue.release_of(system, version)


def advisories_of(tx: Tx, release: str, names: Collection[str]) -> dict[str, list[Advisory]]:
    """Return the advisories of some packages in a release, by package."""
    keys = {feed_content.package_key(release, name): name for name in names}
    found: dict[str, list[Advisory]] = defaultdict(list)
    for key, page in feed_store.pages(tx, keys):
        found[keys[key]] += feed_content.unpack_advisories(page)
    return found


def _applying(scheme: Scheme, part: Component, advisories: Sequence[Advisory]) -> list[Advisory]:
    """Return one advisory for each vulnerability; of one that was fixed more than once, the last fix."""
    found: dict[str, Advisory] = {}
    for one in advisories:
        if one.status == "fixed":
            if package_version.is_older(scheme, part.version, one.fixed_version) is False:
                continue
            if scheme == "rpm" and not _is_same_stream(part, one):
                continue
        earlier = found.setdefault(one.cve, one).fixed_version
        if one.fixed_version and (not earlier or package_version.is_older(scheme, earlier, one.fixed_version)):
            found[one.cve] = one
    return list(found.values())


def _is_same_stream(part: Component, advisory: Advisory) -> bool:
    """Check that both are of no module, or of the same stream; where one names none, the major version decides."""
    is_module = bool(part.module) or ".module" in part.version
    if is_module != (".module" in advisory.fixed_version):
        return False
    name = part.module.partition(":")[0]
    if is_module and any(stream.partition(":")[0] == name for stream in advisory.streams):
        return part.module in advisory.streams
    majors = {version.split(":")[-1].partition(".")[0] for version in (part.version, advisory.fixed_version)}
    return not is_module or len(majors) == 1


def _verdict(scheme: Scheme, part: Component, advisories: Sequence[Advisory], facts: Mapping[str, Facts]) -> Verdict:
    unfixed = frozenset(one.cve for one in advisories if one.status == "open" and not facts[one.cve].exploited)
    findings = []
    for one in advisories:
        if one.cve not in unfixed:
            (state, note), known = _state(scheme, part, one), facts[one.cve]
            rated = _rating(one, known), known.exploited
            findings.append(
                Finding(one.cve, part.source, part.version, one.fixed_version, state, *rated, note, part.binaries)
            )
    return Verdict(part, tuple(findings), unfixed)


def _state(scheme: Scheme, part: Component, advisory: Advisory) -> tuple[CveState, str]:
    if advisory.status != "fixed":
        return "no_fix" if advisory.status == "open" else "unknown", advisory.note
    if not package_version.is_valid(scheme, part.version):
        return "unknown", "The installed version cannot be read."
    if part.newest and not package_version.is_older(scheme, part.newest, advisory.fixed_version):
        return "not_running", f"The kernel {part.newest} is installed; reboot to run it."
    if advisory.paid:
        return "needs_subscription", "Only Ubuntu Pro has the fix."
    return "fix_available", ""


def _rating(advisory: Advisory, facts: Facts) -> Severity:
    """Return the distribution's own rating; without one, the highest that another feed has."""
    return facts.severity if advisory.severity == "unrated" else advisory.severity


def _merged(first: Facts, second: Facts) -> Facts:
    return Facts(
        summary=first.summary or second.summary,
        severity=feed_content.highest(first.severity, second.severity),
        exploited=first.exploited or second.exploited,
        epss=second.epss if first.epss is None else first.epss,
        listed_by=first.listed_by + second.listed_by,
        packages=tuple(dict.fromkeys(first.packages + second.packages)),
    )
