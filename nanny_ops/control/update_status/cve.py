"""What advisories mean for a patch: the packages that close its CVEs, and which updates are security fixes."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import TypeVar

from nanny_ops.control.advisories import fixes, node_kernel
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status.package_pattern import bare_name, first_match
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.cve import normalize
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.patch import PackageChange, PatchRequest, PatchTerms
from nanny_ops.protocol.patch_report import RemainingPackage

P = TypeVar("P", PackageChange, RemainingPackage)


def check(tx: Tx, terms: PatchTerms) -> None:
    """Raise ValidationFailed for CVEs that no advisory names, which would pass for closed."""
    if terms.cves and terms.only:
        raise ValidationFailed("only: the CVEs choose the packages; leave one of the two out.", field="only")
    for cve in map(normalize, terms.cves):
        if not tx.found(("is a known CVE", cve), partial(fixes.is_known, tx, cve)):
            advice = Advice.of("check its number, and with ", Action.LIST_CVES(), " that advisories are switched on.")
            raise ValidationFailed(Advice.of(f"cves: no advisory names {cve}; ", advice), field="cves")


def closing(tx: Tx, cves: Sequence[str], place: TargetId) -> list[str] | None:
    """Return the packages whose updates close some CVEs on a target; None without advisories for it."""
    found, wanted = fixes.of_target(tx, place), set(map(normalize, cves))
    return None if found is None else sorted({fix.package for fix in found if fix.cve in wanted})


def is_closed(tx: Tx, terms: PatchTerms, place: TargetId, now: datetime) -> bool:
    """Return whether the terms name CVEs, and a target is known to need neither an update nor a restart for them."""
    if not terms.cves or closing(tx, terms.cves, place) != []:
        return False
    return not (_awaits_restart(tx, terms, place) or _doubt(tx, terms, place, now))


def left_open(tx: Tx, cves: Sequence[str], place: TargetId) -> str:
    """Return a sentence if a target still lacks a fix after the patch for some CVEs."""
    if not cves or not (names := closing(tx, cves, place)):
        return ""
    still = [cve for cve in map(normalize, cves) if closing(tx, [cve], place)]
    advice = "Check that the target's repositories offer the fix, and which updates the task skipped."
    return f"Still exposed to {join_names(still)}, through {join_names(names)}. {advice}"


def exposed(tx: Tx, terms: PatchTerms, targets: Sequence[Candidate], now: datetime) -> list[Candidate]:
    """Return the targets that may have something to do; those in doubt are refused later, with the reason."""
    return [target for target in targets if not is_closed(tx, terms, target.place, now)]


def nobody(tx: Tx, team_id: str, terms: PatchTerms, skipped: Advice, now: datetime) -> Advice:
    """Return why no selected target gets a patch for some CVEs; ``skipped`` tells of one that is left out."""
    names = " or ".join(map(normalize, terms.cves[:5]))
    if steps := node_kernel.maintenance(tx, [team_id], map(normalize, terms.cves), now):
        lead = f"No selected target gets a patch for {names}. The fix is in the kernel of the nodes. "
        is_repeated = any(action.code == Action.PATCH_NODES.code for action in skipped.actions)
        return Advice.of(lead, node_kernel.in_one([*steps, skipped] if skipped and not is_repeated else steps))
    lead = f"No selected target is known to need a fix for {names}; 'nanny-ops cve show' has the state of each."
    return Advice.of(lead, " " if skipped else "", skipped)


def restrict(tx: Tx, request: PatchRequest, place: TargetId, now: datetime) -> PatchRequest:
    """Return a request for just the packages that close its CVEs. Raises Conflict, ValidationFailed.

    If the fix is installed and does not run yet, the order installs nothing and only restarts services.
    """
    check(tx, request)
    if request.as_shown:
        raise ValidationFailed("cves: is inherited from the dry run of as_shown; omit it.", field="cves")
    names, cves = closing(tx, request.cves, place) or [], " or ".join(map(normalize, request.cves[:5]))
    # A patch would install a node's kernel without running it.
    if (not names or target_key.parse(place.key).is_host) and (step := _maintenance(tx, request, place, now)):
        raise Conflict(Advice.of(f"The fix for {cves} is in the kernel of the node. ", step))
    if wanted := [name for name in names if not first_match(name, request.exclude)]:
        return replace(request, only=wanted)
    if names:
        raise Conflict(f"The task excludes the packages that close {cves}: {', '.join(names)}.")
    if not _awaits_restart(tx, request, place):
        no_update = f"The target has no update that fixes {cves}; 'nanny-ops cve show' shows its state."
        raise Conflict(_doubt(tx, request, place, now) or no_update)
    if not request.restart_services:
        raise Conflict(f"The fix for {cves} is installed but not running; give --restart-services, or reboot it.")
    return replace(request, exclude=["*"])


def security_fixes(tx: Tx, place: TargetId, *, exploited: bool = False) -> list[str]:
    """Return the packages of a target whose updates close a vulnerability that matters, or one that is exploited."""
    found = fixes.of_target(tx, place) or ()
    return sorted({fix.package for fix in found if fix.exploited or not (exploited or fix.negligible)})


def rated(updates: Sequence[P], names: Collection[str]) -> list[P]:
    """Return pending updates, those of some packages marked as security updates."""
    return [replace(item, security=True) if bare_name(item.name) in names else item for item in updates]


def _maintenance(tx: Tx, terms: PatchTerms, place: TargetId, now: datetime) -> Advice:
    return next(filter(None, (fixes.maintenance(tx, place, cve, now) for cve in map(normalize, terms.cves))), Advice())


def _doubt(tx: Tx, terms: PatchTerms, place: TargetId, now: datetime) -> str:
    return next(filter(None, (fixes.doubt(tx, place, cve, now) for cve in map(normalize, terms.cves))), "")


def _awaits_restart(tx: Tx, terms: PatchTerms, place: TargetId) -> bool:
    return any(fixes.not_running(tx, place, cve) for cve in map(normalize, terms.cves))
