"""The patches of a rollout after a failure: the check that comes first, and the services that they restart."""

from dataclasses import replace

from nanny_ops.control.failures import condition, repair_check
from nanny_ops.control.failures.interface import may_be_undone
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.gate import patch_gate
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.gate.patch_gate import PatchGate
from nanny_ops.control.holds.interface import Suspects
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import image
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patching import script_support
from nanny_ops.control.rollouts import backup_check
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.scripts import scripts
from nanny_ops.control.update_status.package_pattern import first_match
from nanny_ops.control.update_status.store import package_store
from nanny_ops.errors import Conflict
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_order import VersionLimit
from nanny_ops.protocol.text.clock import EPOCH


def as_check(child: StoredOrder) -> StoredOrder:
    """Return the draft of a patch as a dry run of all packages."""
    spec = replace(child.request_as(PatchSpec), mode="dry-run", protect="none", only=[], security_only=False)
    return child.with_request(replace(spec, held_back=[]))


def ask_gate(run: Run, machine: Candidate) -> None:
    """Raise Conflict, with the ``outcome`` in its details, if the gate leaves a target out after an earlier failure."""
    if run.request.policy.mode != "apply" or not suspects_of(run).histories:
        return
    team_id = run.progress.team_id
    fleet = Availability(run.tx, team_id, patch_gate.service_tags(run.tx, team_id, run.request), run.now)
    # A ring that accepts failures was told to go on after them.
    ordered_at = None if run.ring.accept else run.order.created_at
    if reason := PatchGate.for_rollout(fleet, run.request).refusal(machine, ordered_at):
        raise Conflict(reason, outcome=Outcome.EARLIER_FAILURE)


def check_before(
    run: Run, target: Target, machine: Candidate, child: StoredOrder, check: StoredOrder | None
) -> StoredOrder | None:
    """Return the dry run that has to precede a patch, unless ``check`` was that. Raises Conflict to leave it out.

    It shows whether a target that needed repair is healthy again, and which versions the patch would get.
    """
    if run.request.policy.mode != "apply":
        return None
    own = suspects_of(run).of(target.place)
    if condition.needs_repair_check(own):
        if check is None:
            spec = repair_check.with_probes(run.tx, own, child.request_as(PatchSpec), machine.agent)
            # Without probes, the patch that follows in any case shows as much.
            if spec.dry_run_probes or run.request.continues:
                return as_check(child.with_request(spec))
        elif repair_check.record(run.tx, target.place, check, child, run.now):
            run.suspects = None
    ask_gate(run, machine)
    if check is None and _may_be_outdated(run, target, child):
        return as_check(child)
    return None


def _may_be_outdated(run: Run, target: Target, child: StoredOrder) -> bool:
    """Return whether a check could change what a patch leaves."""
    suspects = suspects_of(run)
    if child.request_as(PatchSpec).held_back or suspects.of(target.place).held:  # a newer version may have appeared
        return True
    status = patch_status_store.find(run.tx, *target.place)
    if child.vmid is not None and may_be_undone(status):
        return True
    return ((status and status.looked_at) or EPOCH) < suspects.since


def without_needless_work(run: Run, target: Target, child: StoredOrder) -> StoredOrder:
    """Return a patch that names no suspect that it leaves, and makes no backup if nothing else is pending."""
    spec = child.request_as(PatchSpec)
    if not spec.held_back:
        return child
    others = _selected(run, child, [hold.name for hold in spec.held_back])
    child = child.with_request(replace(spec, only=others if spec.only else []))
    if not others and (spec.only or backup_check.applies(run, target, child)):  # an empty list would mean all
        child = replace(child, request=image.without_packages(child.request))
    return child


def with_restarts(run: Run, target: Target, machine: Candidate, child: StoredOrder) -> StoredOrder:
    """Return a patch that restarts the services which an earlier one broke, if it may install the cause.

    An update of data or of a module breaks a service only at its next start. The package that restarted it then may be
    held back now, and the guilty one would pass. That holds for an admin's own rollout too.
    """
    spec = child.request_as(PatchSpec)
    if not (spec.restart_services and spec.mode == "apply") or machine.agent is None:
        return child
    if not (own := suspects_of(run).of(target.place)).units:
        return child
    if not own.is_tried_by(_selected(run, child, spec.excluded)):
        return child
    script = scripts.named(run.tx, child.script_id or "", [child.team_id])
    if script_support.obstacle(machine.agent, script, script_support.RESTART_ALSO):
        return child
    return child.with_request(replace(spec, restart_also=own.units))


def without_suspects(run: Run, target: Target, limit: VersionLimit) -> VersionLimit:
    """Return a limit without the versions that the target leaves; a canary may have one although there is a newer."""
    listed = [(name, version) for name, _, version in (entry.partition("=") for entry in limit.versions)]
    held = suspects_of(run).on(target.place, listed)
    return replace(limit, versions=[f"{name}={version}" for name, version in listed if (name, version) not in held])


def _selected(run: Run, child: StoredOrder, excluded: list[str]) -> list[str]:
    """Return the packages that a patch names, or else all pending ones, without those that are excluded."""
    names = child.request_as(PatchSpec).only or [
        row.name for row in package_store.pending_of(run.tx, child.agent_id, child.target)
    ]
    return [name for name in names if not first_match(name, excluded)]


def suspects_of(run: Run) -> Suspects:
    """Return the suspects for the patches of a rollout; they are read once in each step."""
    if run.suspects is None:
        run.suspects = Suspects(run.tx, run.progress.team_id, run.request.policy.include_held)
    return run.suspects
