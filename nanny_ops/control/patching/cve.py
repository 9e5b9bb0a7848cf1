"""What advisories mean for a patch: the packages that close its CVEs, and which updates are security fixes."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial
from typing import TypeVar

from nanny_ops.control.advisories import fixes
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.patching.package_pattern import bare_name, first_match
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.cve import normalize
from nanny_ops.protocol.patch import PackageChange, PatchRequest, PatchTerms
from nanny_ops.protocol.patch_report import RemainingPackage

Place = tuple[str, str]
P = TypeVar("P", PackageChange, RemainingPackage)


def check(tx: Tx, terms: PatchTerms) -> None:
    """Raise ValidationFailed for CVEs that no advisory names, which would pass for closed."""
    if terms.cves and terms.only:
        raise ValidationFailed("only: the CVEs choose the packages; leave one of the two out.", field="only")
    for cve in map(normalize, terms.cves):
        if not tx.found(("is a known CVE", cve), partial(fixes.is_known, tx, cve)):
            advice = "check its number, and with 'nanny-ops cve list' that advisories are switched on"
            raise ValidationFailed(f"cves: no advisory names {cve}; {advice}.", field="cves")


def closing(tx: Tx, terms: PatchTerms, place: Place) -> list[str] | None:
    """Return the packages whose updates close the CVEs of some terms on a target; None without advisories for it."""
    found, wanted = fixes.of_target(tx, place), set(map(normalize, terms.cves))
    return None if found is None else sorted({fix.package for fix in found if fix.cve in wanted})


def is_closed(tx: Tx, terms: PatchTerms, place: Place) -> bool:
    """Return whether the terms name CVEs, and a target is known to need neither an update nor a restart for them."""
    return bool(terms.cves) and closing(tx, terms, place) == [] and not _awaits_restart(tx, terms, place)


def exposed(tx: Tx, terms: PatchTerms, targets: Sequence[Candidate]) -> list[Candidate]:
    """Return the targets that may have something to do; those without advisories are refused later, with the reason."""
    return [target for target in targets if not is_closed(tx, terms, target.place)]


def nobody(terms: PatchTerms) -> str:
    """Return the sentence for CVEs that no selected target is known to need a patch for."""
    names = " or ".join(map(normalize, terms.cves[:5]))
    return f"No selected target is known to need a fix for {names}; 'nanny-ops cve show' has the state of each."


def restrict(tx: Tx, request: PatchRequest, place: Place) -> PatchRequest:
    """Return a request for just the packages that close its CVEs. Raises Conflict, ValidationFailed.

    If the fix is installed and does not run yet, the order installs nothing and only restarts services.
    """
    check(tx, request)
    if request.as_shown:
        raise ValidationFailed("cves: is inherited from the dry run of as_shown; omit it.", field="cves")
    names, cves = closing(tx, request, place), " or ".join(map(normalize, request.cves[:5]))
    if names is None:
        raise Conflict(f"It is unknown whether it is exposed to {cves}; 'nanny-ops cve show' says why.")
    if wanted := [name for name in names if not first_match(name, request.exclude)]:
        return replace(request, only=wanted)
    if names:
        raise Conflict(f"The order excludes the packages that close {cves}: {', '.join(names)}.")
    if not _awaits_restart(tx, request, place):
        raise Conflict(f"It has no update that closes {cves}; 'nanny-ops cve show' has its state.")
    if not request.restart_services:
        raise Conflict(f"The fix for {cves} is installed but not running; give --restart-services, or reboot it.")
    return replace(request, exclude=["*"])


def security_fixes(tx: Tx, place: Place, *, exploited: bool = False) -> list[str]:
    """Return the packages of a target whose updates close a hole that matters, or one that is exploited."""
    found = fixes.of_target(tx, place) or ()
    return sorted({fix.package for fix in found if fix.exploited or not (exploited or fix.negligible)})


def rated(updates: Sequence[P], names: Collection[str]) -> list[P]:
    """Return pending updates, those of some packages marked as security updates."""
    return [replace(item, security=True) if bare_name(item.name) in names else item for item in updates]


def _awaits_restart(tx: Tx, terms: PatchTerms, place: Place) -> bool:
    return any(fixes.not_running(tx, place, cve) for cve in map(normalize, terms.cves))
