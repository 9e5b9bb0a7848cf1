"""What follows a patch that has broken its target, as values of its result record."""

from dataclasses import dataclass, replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history, held_versions
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.guests import naming
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.support.name_list import MAX_NAMED
from nanny_ops.control.update_status import status_update
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol import held_text, record_text, result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.operation import OPEN, Outcome
from nanny_ops.protocol.patch_report import OVERWRITTEN
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.rollout import RolloutRequest
from nanny_ops.protocol.search import Proof, SearchRecord
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.verdict import CERTAINTY, TargetVerdict

_FLAGS = {
    "security_only": "--security-only",
    "rehearse": "--rehearse",
    "update_images": "--images",
    "run_updaters": "--updaters",
}
#: Which updates depend on a held version shows only when the package manager is asked to install them.
_OTHERS = "the other updates, except those that depend on a held version"


@dataclass(frozen=True)
class Remainder:
    """The patch that installs the other ``updates`` of a failed one; ``options`` are those that it had on."""

    updates: int
    exclude: list[str]
    options: list[str]


def corrected_verdict(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> TargetVerdict:
    """Return a verdict without the node's suspect if the faulty version is confirmed, or it is one of several."""
    is_outdated = verdict.breakage and (_proven(tx, patch) or _guess(tx, patch))
    return without_suspect(verdict) if is_outdated else verdict


def without_suspect(verdict: TargetVerdict) -> TargetVerdict:
    """Return a verdict that says what broke, and names no package."""
    return replace(verdict, breakage=verdict.breakage and replace(verdict.breakage, package=""))


def next_step_advice(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> list[str]:
    """Return :func:`record` as labelled lines, for the released field of a patch."""
    return record_text.labelled(record(tx, patch, verdict))


def record(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> ResultRecord:
    """Return what is known of the cause beyond the node's suspect, and what follows unless a later patch has run."""
    spec = patch.request_as(PatchSpec)
    if verdict.breakage is None and spec.follows and verdict.search is None:
        return _of_sequel(tx, patch, spec)
    if verdict.breakage is None or not failure_history.may_have_suspects(patch):
        return ResultRecord()
    notes = [f"this patch followed the failed patch {spec.follows}, without its suspects"]
    found = result_record.of(cause=_causes(tx, patch, verdict), note=notes if spec.follows else None)
    return result_record.merged(found.adding(note=overwritten(tx, patch)), _outlook(tx, patch, verdict))


def _causes(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> list[str]:
    if proven := _proven(tx, patch):
        return held_text.causes(proven)
    if guess := _guess(tx, patch):
        return [guess]
    ranking = failure_history.rank(tx, patch, failure_history.tried(tx, patch))
    if (verdict.breakage and verdict.breakage.package) or not ranking.versions:
        return []
    if ranking.count == len(ranking.versions) > MAX_NAMED:
        return [f"not found yet; none of the {counted(ranking.count, 'update')} stands out"]
    why = "suspected: the only update" if len(ranking.versions) == 1 else CERTAINTY.get(ranking.why, "a guess")
    return [f"{held_text.describe(ranking.likeliest)} ({why})"]


def _of_sequel(tx: Tx, patch: StoredOrder, spec: PatchSpec) -> ResultRecord:
    """Return the failure that a patch without the suspects has followed, and its cause."""
    first = order_store.find(tx, spec.follows)
    found = result_record.of(note=f"this patch followed the failed patch {spec.follows}, without its suspects")
    if first is not None and (earlier := without_suspect(patch_verdict.of(first))).breakage:
        found = result_record.merged(found, earlier.breakage.record(is_restored=earlier.is_restored))
    own = failure_history.of_target(tx, patch)
    tried = [(one.name, one.version) for one in failure_history.tried(tx, first)] if first else []
    blamed = {*own.versions.blamed, *own.versions.confirmed}
    return found.adding(cause=held_text.causes({one: own.proof_of(one) for one in tried if one in blamed}))


def _outlook(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> ResultRecord:
    """Return what is held, and what happens next, after a patch that has broken its target."""
    own = failure_history.of_target(tx, patch)
    if own.order_id != patch.id:
        return ResultRecord()
    found = result_record.of(held=held_versions.held(own, held_after(tx, patch, own)))
    run = installing_run(tx, patch, verdict.search)
    if _has_only_stopped(patch, own):
        planned = f"{run} installs {_OTHERS}" if goes_on(tx, patch) and own.versions.held_suspects else ""
        return result_record.merged(found, _after_stop(own, in_command(tx, patch), planned))
    if own.damage and own.versions.held_suspects:
        found = found.adding(note="a hold only prevents new installations, and does not remove an installed version")
    ranking = failure_history.rank(tx, patch, failure_history.tried(tx, patch))
    others = len(set(ranking.versions) - set(own.versions.held_suspects))
    if own.versions.needs_admin and not (own.damage or own.is_hopeless):
        return found.adding(action=held_versions.search_by_hand(in_command(tx, patch)))
    if not goes_on(tx, patch):
        return result_record.merged(found, _by_hand(tx, patch, own, others))
    return found.adding(planned=_of_schedule(own, others, run))


def held_after(tx: Tx, patch: StoredOrder, own: FailureHistory) -> list[Version]:
    """Return the held suspects of a patch's target, without those of which the patch has tried another version.

    The history keeps such a version for the other targets, but this target is no longer offered it.
    """
    tried = {(one.name, one.version) for one in failure_history.tried(tx, patch)}
    names = {name for name, _ in tried}
    return [one for one in own.versions.held_suspects if one in tried or one[0] not in names]


def installing_run(tx: Tx, patch: StoredOrder, search: SearchRecord | None) -> str:
    """Return the words for the run that installs the updates that a failed patch has left.

    The e-mail about a failure is written before its run decides whether the guest gets another patch.
    """
    parent = order_store.find(tx, patch.parent_id) if patch.parent_id else None
    is_undecided = parent is not None and parent.status in OPEN and not (search and search.stop)
    return "this run or the next one" if is_undecided else "the next run"


def remainder_of_patch(tx: Tx, patch: StoredOrder) -> Remainder | None:
    """Return the patch without the suspects of a failed one; None if there is none, or a later patch has followed."""
    own = failure_history.of_target(tx, patch)
    if own.order_id != patch.id or not own.has_failed or _has_only_stopped(patch, own):
        return None
    ranking = failure_history.rank(tx, patch, failure_history.tried(tx, patch))
    return _remainder(patch, own, len(set(ranking.versions) - set(own.versions.held_suspects)))


def is_superseded(tx: Tx, patch: StoredOrder) -> bool:
    """Return whether a failed patch no longer tells how its target is, since a later one has followed."""
    return failure_history.of_target(tx, patch).order_id != patch.id


def goes_on(tx: Tx, patch: StoredOrder) -> bool:
    """Return whether a patch is part of work that goes on by itself after a failure.

    No further run follows a run that was started by hand.
    """
    parent = order_store.find(tx, patch.parent_id) if patch.parent_id else None
    if parent is None or parent.kind != "rollout":
        return False
    request = parent.request_as(RolloutRequest)
    return request.is_unattended or (request.continues and parent.status in OPEN)


def in_command(tx: Tx, patch: StoredOrder) -> str:
    """Return the word for the guest or the host of a patch in a command."""
    if patch.vmid:
        return status_update.guest_in_command(tx, patch)
    return naming.of_target(tx, patch.team_id, status_update.place(tx, patch), failure_history.name_of(tx, patch))


def _guess(tx: Tx, patch: StoredOrder) -> str:
    """Return the Cause value of a patch that has left its target broken, if no suspect stands out."""
    own = failure_history.of_target(tx, patch)
    return held_versions.guess(own) if own.damage and own.damage.order_id == patch.id else ""


def _proven(tx: Tx, patch: StoredOrder) -> dict[Version, Proof]:
    """Return the versions of a failed patch that are confirmed as faulty."""
    own = failure_history.of_target(tx, patch)
    proven = own.versions.confirmed
    tried = [(one.name, one.version) for one in failure_history.tried(tx, patch)] if proven else []
    return {one: own.proof_of(one) for one in tried if one in proven}


def overwritten(tx: Tx, patch: StoredOrder) -> list[str]:
    """Return notes on the owner's changes that a patch has replaced, which may be what broke the target."""
    cautions = patch_store.read_report(tx, patch.id).cautions_of(OVERWRITTEN)
    if not cautions:
        return []
    files = first_of([f"{caution.subject} (of {caution.package})" for caution in cautions], MAX_NAMED)
    return [
        f"the update overwrites local changes to {files}",
        "a hold does not fix overwritten changes: move the changes to /etc, or on Debian use dpkg-divert",
    ]


def _has_only_stopped(patch: StoredOrder, own: FailureHistory) -> bool:
    """Return whether dpkg has failed for a package, while the target works on with its other updates."""
    return patch.outcome == Outcome.SCRIPT_FAILED and not own.damage


def _after_stop(own: FailureHistory, named: str, planned: str) -> ResultRecord:
    found = result_record.of(planned=planned or None)
    if not own.is_half_installed:
        return found
    return found.adding(
        planned="no reboot until the installation is finished" if found else None,
        action=repair_action(named),
    )


def repair_action(named: str) -> Advice:
    """Return the action for a target with a half-installed package; ``named`` stands for the target in a command."""
    return Advice.of("fix the cause, then run ", Action.REPAIR(named), " to finish the installation")


def _of_schedule(own: FailureHistory, others: int, run: str) -> str:
    if own.is_hopeless:
        return suspension(own)
    if own.damage:
        return "later runs skip this system until it is repaired"
    if not own.versions.held_suspects:
        return "the next run retries the updates"
    return f"{run} installs {_OTHERS}" if others else ""


def suspension(own: FailureHistory) -> str:
    """Return why schedules skip a guest that was rolled back too often."""
    last = counted(own.in_a_row, "patch was", "patches were")
    return f"scheduled runs skip this guest, because its last {last} rolled back"


def _remainder(patch: StoredOrder, own: FailureHistory, others: int) -> Remainder | None:
    held = own.versions.held_suspects
    spec = patch.request_as(PatchSpec)
    # The command that is advised cannot select packages, and must not install more than the failed one would have.
    is_selective = bool(spec.only or spec.cves or spec.script_id)
    if own.damage or is_selective or not (others and patch.vmid and 0 < len(held) <= MAX_NAMED):
        return None
    names = dict.fromkeys([*spec.exclude, *(bare_name(name) for name, _ in held)])
    return Remainder(others, list(names), [name for name in _FLAGS if getattr(spec, name)])


def _by_hand(tx: Tx, patch: StoredOrder, own: FailureHistory, others: int) -> ResultRecord:
    if (rest := _remainder(patch, own, others)) is None:
        return result_record.of(planned="nanny-ops changes nothing more until you act" if own.damage else None)
    skipped = (word for name in rest.exclude for word in ("--exclude", name))
    flags = [_FLAGS[name] for name in rest.options]
    command = Action.PATCH_WITH_OPTIONS(status_update.guest_in_command(tx, patch), *skipped, *flags)
    return result_record.of(action=Advice.of("run ", command, f" to install {_OTHERS}"))
