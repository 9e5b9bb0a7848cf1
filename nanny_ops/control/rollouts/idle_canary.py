"""A canary that had nothing to install, or failed by itself, proves nothing: the next target takes its place."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.spec import PatchSummary
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import retry, transition
from nanny_ops.control.rollouts import tested as rollout_tested
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.canary import PRODUCTION
from nanny_ops.control.rollouts.ring import OWN_RING
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol import updater
from nanny_ops.protocol.image_name import as_package
from nanny_ops.protocol.logic.step_end import Next
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.rollout import MAX_TARGETS
from nanny_ops.protocol.verdict import DOWN

#: Canaries that may step aside in one run. If the next one is hindered too, all probably have the same trouble.
MAX_STEPPED_ASIDE = 3


def replace_one(run: Run, fleet: Availability) -> bool:
    """Move a target into the first ring if no canary of its release has installed anything; return whether one was."""
    request, progress = run.request, run.progress
    if run.ring.has_spare and has_done_harm(run) and not run.ring.skipped:
        _replace_failed(run, fleet)
        return True
    if request.versions != "tested" or request.policy.mode != "apply" or progress.ring or run.ring.skipped:
        return False
    canaries = rollout_store.in_state(run.tx, progress, "succeeded")
    orders = order_store.get_many(run.tx, [canary.orders.patch for canary in canaries])
    busy = {
        key
        for key, order in orders.items()
        if order.spec.mode == "apply"
        and ((result := order.result_as(PatchSummary)).package_count or result.image_count)
    }
    busy |= {canary.orders.patch for canary in canaries if canary.search and canary.search.kept}
    platforms = _platforms(run, canaries)
    proved = {platforms[canary.position] for canary in canaries if canary.orders.patch in busy}
    idle = {platforms[canary.position]: canary for canary in canaries if platforms[canary.position] not in proved}
    if not idle or run.ring.baked:
        return False
    waiting = _waiting(run)
    others = _platforms(run, waiting)
    # An unknown release may be any, as long as nothing is proved.
    pairs = [
        (other, canary)
        for other in waiting
        for platform, canary in idle.items()
        if (platform == others[other.position] if platform and others[other.position] else not proved)
    ]
    if not pairs:
        return False
    successor, canary = min(pairs, key=lambda pair: _matters(run, fleet, pair[0]))
    _promote(run, successor)
    reason = f"The canary had nothing to install, so {successor.name} became the canary."
    transition.change(run, canary, replace(canary, reason=reason))
    return True


def replace_hindered(run: Run, fleet: Availability) -> bool:
    """Move a canary that has troubles of its own to the next ring, where its tries go on; return whether one was."""
    ring = run.ring
    if not run.request.continues or run.progress.ring or run.is_last_ring or ring.skipped or ring.baked:
        return False
    if ring.stepped_aside >= MAX_STEPPED_ASIDE:
        return False
    canaries, size = rollout_store.target_page(run.tx, run.order.id, MAX_TARGETS, 0, ring=0)
    hindered = next((canary for canary in canaries if _is_hindered(run, canary)), None)
    if hindered is None:
        return False
    needs_successor = size == 1 + len(run.failures())
    if needs_successor and not _promote_best(run, fleet, _waiting(run)):
        return False
    ring.stepped_aside += 1
    _move(run, hindered, 1)
    return True


def _was_left_out(target: Target) -> bool:
    """Return whether a target has ended before its patch could begin."""
    is_unpatched = target.state in {"missed", "skipped"} and target.step == "patch"
    return is_unpatched and rollout_verdict.of(target).level not in DOWN


def _is_hindered(run: Run, canary: Target) -> bool:
    """Return whether a canary has not got all its updates, although none has harmed it.

    It keeps its place for one repetition, since it was chosen as the target whose failure hurts least.
    """
    record = canary.search
    if canary.state == "succeeded":
        return record is not None and any(held.proof == "installation" for held in record.held) and not record.rollbacks
    if canary.state != "pending" or canary.step != "patch":
        return _was_left_out(canary) or (canary.is_incomplete and not (record and record.is_search))
    if record is not None:
        return not record.is_search and len(record.tries) > 1
    last = retry.last_attempt(run, canary, canary.orders.patch)
    return last is not None and last[1] is Next.RETRY and last[0].spec.attempt > 0


def has_done_harm(run: Run) -> bool:
    """Return whether a target of the ring has failed by its updates, or could not be rebooted with them."""
    missed = rollout_store.in_state(run.tx, run.progress, "missed")
    return bool(run.failures()) or not all(map(_was_left_out, missed))


def replace_appliances(run: Run, fleet: Availability) -> bool:
    """Move the guests that have turned out to be left alone into the last ring; return whether there were any.

    So they neither halt their ring nor use up its spare canary. If the first ring is empty then, it gets a new canary.
    """
    if run.is_last_ring or run.ring.skipped or not run.ring_counts()["skipped"]:
        return False
    skipped = {}
    for target in rollout_store.in_state(run.tx, run.progress, "skipped"):
        machine = fleet.find(target.place)
        if machine is not None and machine.guest is not None:
            skipped[machine.guest.id] = target
    alone = left_alone.of_guests(run.tx, skipped).keys() | left_alone.excluded(run.tx, [run.progress.team_id], run.now)
    appliances = [target for key, target in skipped.items() if key in alone]
    if not appliances:
        return False
    needs_canary = run.progress.ring == 0 and run.ring_counts().total() == len(appliances)
    for target in appliances:
        _move(run, target, len(run.progress.rings) - 1)
    if needs_canary:
        _promote_best(run, fleet, _waiting(run))
    return True


def _replace_failed(run: Run, fleet: Availability) -> None:
    """Try one more canary if the failure of the first says nothing about the others; else let the ring halt."""
    run.ring.has_spare = False
    waiting = _waiting(run)
    plans = [rollout_store.plan_of(run.tx, target) for target in waiting]
    wanted = {package["name"] for plan in plans for package in plan["packages"] or ({"name": "*"},)}
    wanted |= {as_package(item["image"]) for plan in plans for item in plan.get("images", ())}
    wanted |= {updater.as_package(item["name"]) for plan in plans for item in plan.get("applications", ())}
    if not all(_is_isolated(run, target, wanted) for target in run.failures()):
        run.ring.accepted_failed = 0
    else:
        _promote_best(run, fleet, waiting)


def _is_isolated(run: Run, canary: Target, wanted: Collection[str]) -> bool:
    """Return whether a canary was rolled back for a cause that is held back now, or that no other target has."""
    verdict, versions = rollout_verdict.of(canary), failure_history.at(run.tx, canary.place).versions
    if verdict.level != "failed" or not verdict.reason(Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED):
        return False
    if not versions.undecided:  # without any suspect, its own pending changes are the likely cause
        return bool(versions.blamed) or verdict.reason("pending_discarded") is not None
    return "*" not in wanted and not any(name in wanted for name, _ in versions.undecided)


def _promote_best(run: Run, fleet: Availability, waiting: Sequence[Target]) -> bool:
    """Make the best suited of some targets a canary; return whether there was any."""
    if waiting:
        _promote(run, min(waiting, key=lambda target: (_is_away(run, fleet, target), _matters(run, fleet, target))))
    return bool(waiting)


def _promote(run: Run, successor: Target) -> None:
    _move(run, successor, 0)


def _move(run: Run, target: Target, ring: int) -> None:
    transition.change(run, target, replace(target, ring=ring))
    # The hash covers the rings of the targets, and this move must not cost the approvals.
    run.progress.plan_hash = rollout_plan.load(run.tx, run.progress, run.request).digest()


def _waiting(run: Run) -> list[Target]:
    """Return the targets of later rings that may have updates, but not those in doubt, tried or our own."""
    return [
        row
        for row, planned in rollout_plan.load(run.tx, run.progress, run.request).entries
        if row.ring and row.state == "pending" and planned.may_have_work and not planned.doubt
        if run.progress.rings[row.ring].name != OWN_RING and not row.orders.ids() and not planned.awaits_window
    ]


def _platforms(run: Run, targets: Sequence[Target]) -> dict[int, str]:
    kept = patch_status_store.get_many(run.tx, [run.progress.team_id], [target.place for target in targets])
    return {
        target.position: rollout_tested.platform_of(fleet_installed.of(kept.get(target.place))) for target in targets
    }


def _is_away(run: Run, fleet: Availability, target: Target) -> bool:
    machine = fleet.find(target.place)
    return machine is None or bool(fleet.down_reason(machine)) or is_silent(machine.agent, run.now)


def _matters(run: Run, fleet: Availability, target: Target) -> tuple[bool, ...]:
    """Return how much the failure of a target matters, in the order of ``canary.choose``."""
    machine, plan = fleet.find(target.place), rollout_store.plan_of(run.tx, target)
    if machine is None or machine.guest is None:
        return True, True, True, True
    is_needed, has_window = bool(plan.get("is_needed_by_others")), bool(plan.get("windows"))
    return bool(fleet.shared_service(machine)), is_needed, has_window, not PRODUCTION.isdisjoint(machine.tags)
