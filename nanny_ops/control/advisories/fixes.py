"""For patching: the packages that close the CVEs of a target, computed from its packages as they are stored now."""

import re
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import NamedTuple

from nanny_ops.control.advisories import component, matching, node_kernel, target
from nanny_ops.control.advisories.store import exposure_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import kernel_set_store, package_set_store, patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.protocol.action import Advice
from nanny_ops.protocol.installed import InstalledPackage


class Fix(NamedTuple):
    """An installed binary package to upgrade, for a kernel its metapackage; ``version`` is that of the source."""

    cve: str
    package: str
    version: str
    exploited: bool
    negligible: bool


def of_target(tx: Tx, place: TargetId) -> list[Fix] | None:
    """Return the fixes that a target lacks, also held and accepted ones; None without advisories for it.

    ``place`` is its scope and its key, as in ``PatchStatus``. A plan asks several times for each target.
    """
    return tx.found(("fixes", *place), lambda: _of_target(tx, place)) if tx.only_reads else _of_target(tx, place)


def _of_target(tx: Tx, place: TargetId) -> list[Fix] | None:
    knowledge = matching.knowledge_of(tx)
    installed = target.installed_on(tx, place) if knowledge.releases else None
    if installed is None or (match := knowledge.match(tx, installed)) is None:
        return None
    return [
        Fix(one.cve, name, one.fixed_version, one.exploited, one.severity == "negligible" and not one.exploited)
        for one in (*match.findings().values(), *match.minor)
        if one.state in {"fix_available", "needs_subscription"}
        for name in one.binaries
    ]


def reopened(tx: Tx, place: TargetId, older: Mapping[str, str]) -> list[matching.Finding]:
    """Return the vulnerabilities that older versions of some packages of dpkg would add; none without advisories."""
    knowledge = matching.knowledge_of(tx)
    installed = target.installed_on(tx, place) if knowledge.releases and older else None
    if installed is None or (match := knowledge.match(tx, installed)) is None:
        return []
    if (present := package_set_store.get(tx, installed.set_id)) is None:
        return []
    packages = [_in_version(one, older[one.name]) if one.name in older else one for one in present.packages]
    known = match.findings()
    found = knowledge.match_set(tx, installed, replace(present, packages=tuple(packages))).findings()
    return [finding for key, finding in found.items() if key not in known]


def _in_version(package: InstalledPackage, version: str) -> InstalledPackage:
    """Derive the source's version, which lacks the suffix of a rebuild and any prefix of the binary package."""
    present, wanted = (re.sub(r"\+b[0-9]+$", "", one) for one in (package.version, version))
    return package._replace(
        version=version, source_version=wanted.removeprefix(present.removesuffix(package.source_version))
    )


def doubt(tx: Tx, place: TargetId, cve: str, now: datetime) -> str:
    """Return why a target that has no fix to install may still have a CVE, as the state on its page says it."""
    knowledge, installed = matching.knowledge_of(tx), target.installed_on(tx, place)
    coverage, why = target.coverage_of(tx, installed, now)
    if installed is None or (match := knowledge.match(tx, installed)) is None:
        return f"It is unknown whether the target is exposed to {cve}. {why or target.NO_PACKAGES}"
    states = {one.state for verdict in match.verdicts for one in verdict.findings if one.cve == cve}
    if "no_fix" in states or any(cve in verdict.unfixed for verdict in match.verdicts):
        return f"The target is exposed to {cve}, and its distribution has no fix."
    if "unknown" in states or exposure_store.is_unproven(tx, *place, cve):
        return f"It is unknown whether the target is exposed to {cve}; 'nanny-ops cve show' shows why."
    release, facts = matching.release_of(installed), knowledge.facts(tx, [cve])[cve]
    kernel = node_kernel.under(tx, installed.team_id, place, cve, now)
    if kernel and kernel[1].state != "not_affected":
        return f"The kernel that the target runs is not known to have the fix for {cve}. {kernel[1].note}"
    if kernel and all(map(component.is_kernel, facts.packages)):
        return ""
    others = [name for name in match.not_covered if not (kernel and name == component.KERNEL)]
    state, why = target.state_without_finding(coverage, why, release, others, facts)
    return "" if state == "not_affected" else f"It is unknown whether the target is exposed to {cve}. {why}"


def maintenance(tx: Tx, place: TargetId, cve: str, now: datetime) -> Advice:
    """Return the maintenance that fixes a CVE in the kernel of a node, or of a container's node; else nothing."""
    kept = patch_status_store.find(tx, *place)
    kernel = kept and node_kernel.under(tx, kept.team_id, place, cve, now)
    if not (kept and kernel):
        return Advice()
    return node_kernel.in_one(node_kernel.maintenance(tx, [kept.team_id], [cve], now, only=kernel[0]))


def is_known(tx: Tx, cve: str) -> bool:
    """Return whether a feed knows the packages of a CVE, or the changelog of a kernel names it."""
    facts = matching.knowledge_of(tx).facts(tx, [cve])[cve]
    return bool(facts.listed_by or facts.packages) or kernel_set_store.names(tx, cve)


def not_running(tx: Tx, place: TargetId, cve: str) -> bool:
    """Return whether a target had the fix of a CVE installed but not running when it was last matched."""
    return exposure_store.is_waiting(tx, *place, cve)
