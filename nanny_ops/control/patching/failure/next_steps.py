"""What follows a patch that has broken its target, as sentences for the report, messages and the console."""

from dataclasses import dataclass, replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import status_update
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.failure import failure_history, held_versions
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.search import reading
from nanny_ops.control.patching.package_pattern import bare_name
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.patching.store import patch_store
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.control.support.name_list import MAX_NAMED
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import OVERWRITTEN, restored
from nanny_ops.protocol.search import Proof
from nanny_ops.protocol.text import printed_command
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.updater import is_application
from nanny_ops.protocol.verdict import CERTAINTY, TargetVerdict

_FLAGS = {
    "security_only": "--security-only",
    "rehearse": "--rehearse",
    "update_images": "--images",
    "run_updaters": "--updaters",
}


@dataclass(frozen=True)
class Remainder:
    """The patch that installs the other ``updates`` of a failed one; ``options`` are those that it had on."""

    updates: int
    exclude: list[str]
    options: list[str]


def corrected(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> TargetVerdict:
    """Return a verdict without the node's suspect if tries have found the guilty version, or it is one of several."""
    is_outdated = verdict.breakage and (_guilty(tx, patch) or _proven(tx, patch) or _guess(tx, patch))
    return without_suspect(verdict) if is_outdated else verdict


def without_suspect(verdict: TargetVerdict) -> TargetVerdict:
    """Return a verdict that says what broke, and names no package."""
    return replace(verdict, breakage=verdict.breakage and replace(verdict.breakage, package=""))


def advice(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> list[str]:
    """Return the suspects if the node has named none, and what happens next.

    A patch that a later one has superseded has no next step.
    """
    return [*suspicion(tx, patch, verdict), *outlook(tx, patch, verdict)]


def suspicion(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> list[str]:
    """Return what is known of the cause, beyond the suspect that the node has named."""
    found: list[str] = []
    spec = patch.request_as(PatchSpec)
    if verdict.breakage is None and spec.follows:
        return _of_try(tx, patch, spec)
    if verdict.breakage is None or not failure_history.may_have_suspects(patch) or spec.clone_only:
        return found
    ranking = failure_history.rank(tx, patch, failure_history.tried(tx, patch))
    if guilty := _guilty(tx, patch):
        found.append(held_versions.proof(guilty, broke_clone=patch.outcome == Outcome.REHEARSAL_FAILED))
    elif proven := _proven(tx, patch):
        found += held_versions.causes(proven)
    elif guess := _guess(tx, patch):
        found.append(guess)
    elif not verdict.breakage.package and ranking.versions:
        if ranking.count == len(ranking.versions) > MAX_NAMED:
            found.append(f"Suspect: none stands out among its {counted(ranking.count, 'update')}.")
        else:
            why = "it was the only update" if len(ranking.versions) == 1 else CERTAINTY.get(ranking.why, "a guess")
            found.append(f"Suspect: {held_versions.describe(ranking.likeliest)} ({why}).")
    if spec.follows:
        found.append(f"This patch is a try after {spec.follows}; the tries that have passed stay installed.")
    return [*found, *overwritten(tx, patch)]


def _of_try(tx: Tx, patch: StoredOrder, spec: PatchSpec) -> list[str]:
    """Return the failure that a try has followed, and its cause; a guest's last patch is often such a try."""
    first = order_store.find(tx, spec.follows)
    breakage = without_suspect(patch_verdict.of(first)).breakage if first else None
    lines = [f"This patch is a try after {spec.follows}."]
    if broken := breakage.lines() if breakage else []:
        lines += [f"After that patch: {broken[0]}", *broken[1:]]
    if spec.guilty:
        broke_clone = first is not None and first.outcome == Outcome.REHEARSAL_FAILED
        return [*lines, held_versions.proof(spec.guilty, broke_clone=broke_clone)]
    own = failure_history.of_target(tx, patch)
    tried = [(one.name, one.version) for one in failure_history.tried(tx, first)] if first else []
    blamed = {*own.search.blamed, *own.proven_by_tries}
    return [*lines, *held_versions.causes({one: own.proof_of(one) for one in tried if one in blamed})]


def outlook(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> list[str]:
    """Return what happens next after a patch that has broken its target."""
    found: list[str] = []
    if (
        verdict.breakage is None
        or not failure_history.may_have_suspects(patch)
        or patch.request_as(PatchSpec).clone_only
    ):
        return found
    own = failure_history.of_target(tx, patch)
    if own.order_id == patch.id and _has_only_stopped(patch, own):
        found += _after_stop(own, is_scheduled=goes_on(tx, patch))
    elif own.order_id == patch.id:
        if own.search.clones and own.search.clones.ended:
            found.append(f"The search on clones has ended early. {own.search.clones.ended}")
        ranking = failure_history.rank(tx, patch, failure_history.tried(tx, patch))
        others = len(set(ranking.versions) - set(own.search.held))
        terms = reading.terms_of(tx, patch)
        if terms is None or not terms.continues:
            found += _by_hand(tx, patch, own, others)
        else:
            has_try = terms.tries_on_guest and (others > 0 or own.search.has_next_try)
            found.append(_of_schedule(own, others, "try" if has_try else "run"))
    return found


def remainder(tx: Tx, patch: StoredOrder) -> Remainder | None:
    """Return the patch without the suspects of a failed one; None if there is none, or a later patch has followed."""
    own = failure_history.of_target(tx, patch)
    if own.order_id != patch.id or not own.has_failed or _has_only_stopped(patch, own):
        return None
    ranking = failure_history.rank(tx, patch, failure_history.tried(tx, patch))
    return _remainder(patch, own, len(set(ranking.versions) - set(own.search.held)))


def is_superseded(tx: Tx, patch: StoredOrder) -> bool:
    """Return whether a failed patch no longer tells how its target is, since a later one has followed."""
    return failure_history.of_target(tx, patch).order_id != patch.id


def goes_on(tx: Tx, patch: StoredOrder) -> bool:
    """Return whether a patch is part of work whose later runs go on by themselves after a failure."""
    terms = reading.terms_of(tx, patch)
    return terms is not None and terms.continues


def _guess(tx: Tx, patch: StoredOrder) -> str:
    """Return the sentence on the suspects of a patch that has left its target broken, if none of them stands out."""
    own = failure_history.of_target(tx, patch)
    return held_versions.guess(own) if own.damage and own.damage.order_id == patch.id else ""


def _guilty(tx: Tx, patch: StoredOrder) -> list[Version]:
    """Return the versions of a failed patch that clones have proven guilty, as long as these are held back."""
    own = failure_history.of_target(tx, patch)
    tried = {(change.name, change.version) for change in failure_history.tried(tx, patch)} if own.guilty else set()
    return [version for version in own.guilty if version in tried]


def _proven(tx: Tx, patch: StoredOrder) -> dict[Version, Proof]:
    """Return the versions of a failed patch that tries have proven guilty; a single update has had no tries."""
    own = failure_history.of_target(tx, patch)
    tried = [(one.name, one.version) for one in failure_history.tried(tx, patch)] if own.proven_by_tries else []
    proven = {version: own.proof_of(version) for version in tried if version in own.proven_by_tries}
    return {} if len(tried) == 1 else proven


def overwritten(tx: Tx, patch: StoredOrder) -> list[str]:
    """Return a sentence on the owner's changes that a patch has replaced, which may be what broke the target."""
    cautions = restored(patch_store.report_of(tx, patch.id) or {}).cautions_of(OVERWRITTEN)
    if not cautions:
        return []
    files = first_of([f"{caution.subject} (of {caution.package})" for caution in cautions], MAX_NAMED)
    sentence = (
        f"The update overwrites local changes to {files}. If that is the cause, holding a version back does not fix "
        "it, since each later one does the same: move the change to /etc, or use dpkg-divert."
    )
    return [sentence]


def _has_only_stopped(patch: StoredOrder, own: FailureHistory) -> bool:
    """Return whether dpkg has failed for a package, while the target works on with its other updates."""
    return patch.outcome == Outcome.SCRIPT_FAILED and not own.damage


def _after_stop(own: FailureHistory, *, is_scheduled: bool) -> list[str]:
    steps = []
    if is_scheduled and own.search.held:
        held = held_versions.describe(own.search.held)
        steps.append(f"Next: the next run holds back {held} until there is a newer version, and installs the rest.")
    if own.is_half_installed:
        repair = "remove the cause; a patch with '--repair' then finishes the installation."
        steps.append(f"It is not rebooted meanwhile. To end that, {repair}" if steps else f"Next: {repair}")
    return steps


def _of_schedule(own: FailureHistory, others: int, step: str) -> str:
    if own.is_hopeless:
        last = counted(own.in_a_row, "patch was", "patches were")
        return f"Next: each later run leaves it out, since its last {last} rolled back."
    if own.damage:
        return "Next: each later run leaves it out until it is repaired."
    if not own.search.held:
        return "Next: the next run tries again." if step == "run" else "Next: its updates are tried once more."
    if not others and own.search.has_next_try:
        return f"Next: the next {step} holds back {held_versions.describe(own.search.held)}, and the search goes on."
    if all(is_application(name) for name, _ in own.search.held):
        held = held_versions.describe(own.search.held)
        rest = f", and installs the {counted(others, 'package')}" if others else ""
        until = held_versions.until(name for name, _ in own.search.held)
        return f"Next: the next {step} holds back {held} {until}{rest}."
    rest = f", and installs the {counted(others, 'other update')}" if others else " until there is a newer version"
    return f"Next: the next {step} holds back {held_versions.describe(own.search.held)}{rest}."


def _remainder(patch: StoredOrder, own: FailureHistory, others: int) -> Remainder | None:
    held = own.search.held
    spec = patch.request_as(PatchSpec)
    # The command that is advised cannot select packages, and must not install more than the failed one would have.
    is_selective = bool(spec.only or spec.cves or spec.script_id)
    if own.damage or is_selective or not (others and patch.vmid and 0 < len(held) <= MAX_NAMED):
        return None
    names = dict.fromkeys([*spec.exclude, *(bare_name(name) for name, _ in held)])
    return Remainder(others, list(names), [name for name in _FLAGS if getattr(spec, name)])


def _by_hand(tx: Tx, patch: StoredOrder, own: FailureHistory, others: int) -> list[str]:
    if (rest := _remainder(patch, own, others)) is None:
        return ["Next: nothing more is done to it until you act."] if own.damage else []
    skipped = (word for name in rest.exclude for word in ("--exclude", name))
    flags = [_FLAGS[name] for name in rest.options]
    command = printed_command.join(["nanny-ops", "patch", status_update.guest_in_command(tx, patch), *skipped, *flags])
    return [f"Next: '{command}' installs the {counted(others, 'other update')}."]
