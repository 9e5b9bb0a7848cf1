"""The dry run that finds the system of a stopped virtual machine, before a rollout chooses its script.

Proxmox VE names the system of a container, but that of a VM is known only once it has run.
"""

from dataclasses import replace

from nanny_ops.control.fleet import guest_system, selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import evidence_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.rollouts import version_limit
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.patch_scripts.distribution import named
from nanny_ops.protocol.operation import GOOD


def is_due(run: Run, target: Target, patch: StoredOrder) -> bool:
    """Return whether a dry run comes first; a second one lists the updates if the guessed script has failed."""
    return patch.request_as(PatchSpec).guesses_system or _has_guess_failed(run, target)


def failure(run: Run, target: Target, machine: Candidate) -> str:
    """Return why the dry run has not found the system; empty if it has, or is still to come."""
    guess = _guess(run, target)
    if guess is None or _system(run, machine):
        return ""
    return f"Its operating system could not be read. {guess.reason} See that it runs a guest agent, or exclude it."


def mismatch(run: Run, target: Target, machine: Candidate) -> str:
    """Return why the selection leaves a VM out, now that its system is known; empty if it does not.

    That waits for the second dry run, since the VM would otherwise be listed with a failed check for good.
    """
    request = run.request
    if (
        not _may_start_vm(run, target)
        or not (request.select.os or request.exclude.os)
        or _has_guess_failed(run, target)
    ):
        return ""
    system = _system(run, machine)
    if not system or selection.fits_by_os(replace(machine, system=system), request.select, request.exclude):
        return ""
    return f"It runs {system}, which the selection leaves out."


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
