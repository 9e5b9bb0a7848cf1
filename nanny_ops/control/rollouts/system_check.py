"""The dry run that finds the system of a stopped virtual machine, before a rollout chooses its script.

Proxmox VE names the system of a container, but that of a VM is known only once it has run.
"""

from dataclasses import replace

from nanny_ops.control.fleet import guest_system, selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import evidence_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.rollouts import version_limit
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.patch_scripts.distribution import named
from nanny_ops.protocol.operation import GOOD


def is_due(run: Run, target: Target, machine: Candidate, patch: StoredOrder) -> bool:
    """Return whether a dry run comes first; a second one lists the updates if the first had the wrong script."""
    if not _applies(run, target, machine):
        return False
    check = order_store.find(run.tx, target.orders.check)
    had_wrong_script = check is not None and check.outcome not in GOOD and check.script_id != patch.script_id
    return had_wrong_script or not _system(run, machine)


def failure(run: Run, target: Target, machine: Candidate) -> str:
    """Return why the dry run has not found the system; empty if it has, or is still to come."""
    if not _applies(run, target, machine) or not version_limit.was_checked(run, target) or _system(run, machine):
        return ""
    check = order_store.find(run.tx, target.orders.check)
    cause = check.reason if check else ""
    return f"Its operating system could not be read. {cause} See that it boots and runs a guest agent, or exclude it."


def mismatch(run: Run, target: Target, machine: Candidate) -> str:
    """Return why the selection leaves a VM out, now that its system is known; empty if it does not."""
    system = _system(run, machine) if _applies(run, target, machine) else ""
    if not system or selection.fits_by_os(replace(machine, system=system), run.request.select, run.request.exclude):
        return ""
    return f"It runs {system}, which the selection leaves out."


def _applies(run: Run, target: Target, machine: Candidate) -> bool:
    policy = run.request.policy
    return policy.start_stopped and not policy.script_id and machine.kind == "qemu" and target.step == "patch"


def _system(run: Run, machine: Candidate) -> str:
    """Return the name of a guest's system without its version; empty if it is unknown."""
    found = evidence_store.of_guests(run.tx, [machine.guest.id] if machine.guest else [])
    names = named(name for evidence in found.values() for name in guest_system.system_names(evidence))
    return names[0].partition(":")[0] if names else ""
