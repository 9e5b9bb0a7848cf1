"""The dry run that reads a stopped guest, before a rollout applies its selection and chooses the script.

Proxmox VE names the system of a container, but that of a VM is known only once it has run. So are the updates of both.
"""

from dataclasses import replace

from nanny_ops.control.fleet import guest_system, selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import evidence_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.rollouts import version_limit
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.patch_scripts.distribution import named
from nanny_ops.protocol.operation import GOOD


def is_due(run: Run, target: Target, machine: Candidate, patch: StoredOrder) -> bool:
    """Return whether a dry run comes first; a second one lists the updates if the guessed script has failed."""
    if patch.request_as(PatchSpec).guesses_system or _has_guess_failed(run, target):
        return True
    return _lacks_wanted_updates(run, target, machine) and not version_limit.was_checked(run, target)


def failure(run: Run, target: Target, machine: Candidate) -> str:
    """Return why the dry run has not found the system or the updates; empty if it has, or is still to come."""
    guess = _guess(run, target)
    if guess is not None and not _system(run, machine):
        return (
            f"The operating system could not be detected. {guess.reason} Make sure that the QEMU guest agent is "
            "running in the VM, or exclude the VM."
        )
    check = _check_without_updates(run, target, machine)
    if check is not None and check.outcome not in GOOD:
        return f"The update check failed. {check.reason}"
    return ""


def mismatch(run: Run, target: Target, machine: Candidate) -> str:
    """Return why the selection leaves a guest out, now that it was read; empty if it does not.

    That waits for the second dry run, since the VM would otherwise be listed with a failed check for good.
    """
    request = run.request
    check = _check_without_updates(run, target, machine)
    if check is not None and check.outcome in GOOD:
        return (
            "The guest has no security updates."
            if request.select.updates == "security"
            else "The guest has no updates."
        )
    if (
        not _may_start_vm(run, target)
        or not (request.select.os or request.exclude.os)
        or _has_guess_failed(run, target)
    ):
        return ""
    system = _system(run, machine)
    if not system or selection.fits_by_os(replace(machine, system=system), request.select, request.exclude):
        return ""
    return f"The guest runs {system}, which the selection does not include."


def _lacks_wanted_updates(run: Run, target: Target, machine: Candidate) -> bool:
    """Return whether a guest that is still unpatched has no known updates for which the selection would take it."""
    request = run.request
    if not (request.continues and request.policy.start_stopped and request.select.updates in selection.PENDING_UPDATES):
        return False
    is_unpatched = target.orders.patch in {"", target.orders.check} and not target.orders.rounds
    if machine.guest is None or not is_unpatched:
        return False
    return not selection.fits_by_updates(run.tx, target.team_id, machine, request.select)


def _check_without_updates(run: Run, target: Target, machine: Candidate) -> StoredOrder | None:
    """Return the dry run of a guest if that had the right script, and has not shown the wanted updates."""
    if not _lacks_wanted_updates(run, target, machine) or _has_guess_failed(run, target):
        return None
    return order_store.find(run.tx, target.orders.check) if version_limit.was_checked(run, target) else None


def _may_start_vm(run: Run, target: Target) -> bool:
    return run.request.policy.start_stopped and target.target.startswith("qemu:") and target.step == "patch"


def _guess(run: Run, target: Target) -> StoredOrder | None:
    """Return the last dry run of a target if that has run with a guessed script."""
    if not _may_start_vm(run, target) or not version_limit.was_checked(run, target):
        return None
    check = order_store.find(run.tx, target.orders.check)
    return check if check is not None and check.request_as(PatchSpec).guesses_system else None


def _has_guess_failed(run: Run, target: Target) -> bool:
    guess = _guess(run, target)
    return guess is not None and guess.outcome not in GOOD


def _system(run: Run, machine: Candidate) -> str:
    """Return the name of a guest's system without its version; empty if it is unknown."""
    found = evidence_store.of_guests(run.tx, [machine.guest.id] if machine.guest else [])
    names = named(name for evidence in found.values() for name in guest_system.system_names(evidence))
    return names[0].partition(":")[0] if names else ""
