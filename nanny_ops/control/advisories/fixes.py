"""For patching: the packages that close the holes of a target, computed from its packages as they are stored now."""

from typing import NamedTuple

from nanny_ops.control.advisories import matching, target
from nanny_ops.control.advisories.store import exposure_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store


class Fix(NamedTuple):
    """An installed binary package to upgrade, for a kernel its metapackage; ``version`` is that of the source."""

    cve: str
    package: str
    version: str
    exploited: bool
    negligible: bool


def of_target(tx: Tx, place: tuple[str, str]) -> list[Fix] | None:
    """Return the fixes that a target lacks, also held and accepted ones; None without advisories for it.

    ``place`` is its scope and its key, as in ``Upkeep``.
    """
    knowledge = matching.knowledge_of(tx)
    installed = target.installed_on(patch_status_store.find(tx, *place)) if knowledge.releases else None
    if installed is None or (match := knowledge.match(tx, installed)) is None:
        return None
    return [
        Fix(one.cve, name, one.fixed_version, one.exploited, one.severity == "negligible" and not one.exploited)
        for one in match.findings().values()
        if one.state in {"fix_available", "needs_subscription"}
        for name in one.binaries
    ]


def is_known(tx: Tx, cve: str) -> bool:
    """Return whether the feed of some distribution lists a CVE."""
    return bool(matching.knowledge_of(tx).facts(tx, [cve])[cve].listed_by)


def not_running(tx: Tx, place: tuple[str, str], cve: str) -> bool:
    """Return whether a target had the fix of a CVE installed but not running when it was last matched."""
    return exposure_store.is_waiting(tx, *place, cve)
