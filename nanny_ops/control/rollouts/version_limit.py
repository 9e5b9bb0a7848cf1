"""Which versions the targets of a running rollout may install: those of its canaries, and those that are old enough."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from itertools import islice

from nanny_ops.control.applications.status import Guest
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.installed import Installed
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patching import script_support
from nanny_ops.control.rollouts import after_failure, image_limit, repair_result, updater_limit
from nanny_ops.control.rollouts import tested as rollout_tested
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store, tested_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.store.tested_store import Proof
from nanny_ops.control.rollouts.tested import Offer, Tested
from nanny_ops.control.scripts import scripts
from nanny_ops.control.update_status import cve
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.control.update_status.store import offered_store, package_store
from nanny_ops.control.update_status.store.package_store import Package
from nanny_ops.protocol.downgrade import LEFT
from nanny_ops.protocol.installed import InstalledPackage
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.waiting_updates import KEPT_BACK
from nanny_ops.protocol.patch_order import VersionLimit
from nanny_ops.protocol.patch_report import LEFT_BY_LIMIT

#: Reasons to leave an update that hold for all targets of a rollout. With any other, the old version proves nothing.
LEFT_BY_ALL = frozenset({"not_security", "security_unknown", "not_selected", *LEFT_BY_LIMIT})
#: The newest versions of a package that are old enough, of all distributions, among which a target may choose.
MAX_AGED = 12


def apply(run: Run, target: Target, machine: Candidate, child: StoredOrder) -> tuple[StoredOrder, bool]:
    """Return a patch with its limits, or in its place a check that has to precede it, and which it is.

    Raises Conflict for a target that is left out after an earlier failure.
    """
    if check := after_failure.check_before(run, target, machine, child, _check(run, target)):
        return check, True
    return with_limits(run, target, machine, child)


def with_limits(run: Run, target: Target, machine: Candidate, child: StoredOrder) -> tuple[StoredOrder, bool]:
    """Return the same as :func:`apply` for a target whose last order has just shown its health and its updates."""
    child, is_check = _limit(run, target, machine, child)
    if is_check:
        return child, True
    child = after_failure.without_needless_work(run, target, child)
    return after_failure.with_restarts(run, target, machine, child), False


def _limit(run: Run, target: Target, machine: Candidate, child: StoredOrder) -> tuple[StoredOrder, bool]:
    request, follows = run.request, _follows_canary(run)
    if child.request_as(PatchSpec).mode != "apply" or not (follows or request.min_age_hours) or machine.agent is None:
        return child, False
    script = scripts.named(run.tx, child.script_id or "", [child.team_id])
    if script_support.obstacle(machine.agent, script, script_support.VERSIONS):
        return child, False  # the plan has said so
    found = _installed(run, target)
    if found is None and not was_checked(run, target) and (request.min_age_hours or _tested(run)):
        return after_failure.as_check(child), True
    pending = package_store.pending_of(run.tx, child.agent_id, child.target)
    limit = (
        _of_canaries(run, target, found, pending) if follows else VersionLimit(untested=["*"], if_untested="install")
    )
    if limit is None:
        return after_failure.as_check(child), True
    if request.min_age_hours:
        limit = _old_enough(run, target, limit, {row.name for row in pending})
    limit = after_failure.without_suspects(run, target, limit)
    spec = replace(
        child.request_as(PatchSpec), limit=limit, min_age_hours=request.min_age_hours, follows_canary=follows
    )
    return child.with_request(spec), False


def with_images(run: Run, target: Target, child: StoredOrder, *, is_bound: bool) -> StoredOrder:
    """Return a patch with the digests that it may give to images; ``is_bound`` by a plan that was approved."""
    spec = child.request_as(PatchSpec)
    if spec.images is None or not spec.update_images or spec.mode != "apply":
        return child
    tested = None
    if _follows_canary(run):
        proofs = reversed(tested_store.of_succeeded(run.tx, run.order.id))
        tested = {image: digest for proof in proofs for image, digest in (proof.images or {}).items()}
    guest = Guest.of(run.tx, patch_status_store.find(run.tx, *target.place))
    plan = image_limit.narrow(spec.images, run.request, guest, run.now, tested)
    if is_bound and (planned := rollout_store.plan_of(run.tx, target))["packages"] is not None:
        plan = image_limit.within_plan(plan, planned.get("images", []))
    return child.with_request(replace(spec, images=plan))


def with_updaters(run: Run, target: Target, child: StoredOrder, *, is_bound: bool) -> StoredOrder:
    """Return a patch that leaves the applications which the rollout may not update."""
    spec = child.request_as(PatchSpec)
    if spec.updaters is None or not spec.run_updaters or spec.mode != "apply":
        return child
    plan, status = spec.updaters, patch_status_store.find(run.tx, *target.place)
    plan = updater_limit.narrow(plan, run.request, status, run.now, follows_canary=_follows_canary(run))
    if is_bound and (planned := rollout_store.plan_of(run.tx, target))["packages"] is not None:
        approved = [item["name"] for item in planned.get("applications", ()) if not item["why"]]
        plan = updater_limit.within_plan(plan, approved)
    return child.with_request(replace(spec, updaters=plan))


def wait_reason(run: Run, target: Target) -> str:
    """Return why a target waits: no canary had its release, and another target is just trying the updates for it."""
    if target.step != "patch" or not _follows_canary(run) or run.request.if_untested != "install":
        return ""
    platform = rollout_tested.platform_of(_installed(run, target))
    if not platform or platform in _tested(run):
        return ""
    for other in rollout_store.in_state(run.tx, run.progress, "running"):
        if rollout_tested.platform_of(_installed(run, other)) == platform:
            return f"No canary runs {platform}, so {other.name} goes first."
    return ""


def record(run: Run, target: Target, child: StoredOrder) -> None:
    """Keep what a canary has after its patch, or a later target that has installed what no canary had."""
    if run.request.versions != "tested" or child.request_as(PatchSpec).mode != "apply":
        return
    report, found = repair_result.report_of(run.tx, target.orders), _installed(run, target)
    images = image_limit.proved(report) or None
    if found is None or not report.installed or (target.ring and not report.untested):
        if images:
            tested_store.put(
                run.tx, target, Proof("", "", [], [], images, child.created_at, {}, [], is_canary=not target.ring)
            )
        return
    left = [replace(item, name=bare_name(item.name)) for item in report.left if item.version]
    held = {item.name for item in left if item.why not in LEFT_BY_ALL}
    if not target.ring:
        # One of these is faulty, and a hold may not keep it from the others. So the old versions count as tested.
        waiting = {item.name for item in left if item.why == KEPT_BACK}  # these may not need the suspect elsewhere
        held -= (_undone(run, target) - waiting) | {item.name for item in left if item.why == LEFT}
    changes, limit = repair_result.changes(run.tx, target.orders), child.request_as(PatchSpec).limit or VersionLimit()
    own = {item.name for item in left if item.why == "pinned"} | (set(limit.untested) - held)
    proof = Proof(
        platform=rollout_tested.platform_of(found),
        set_id=found.set_id,
        held=sorted(held),
        added=[bare_name(item.name) for item in changes if item.action == "install"],
        images=images,
        ordered_at=child.created_at,
        deferred={item.name: item.version for item in left if item.name not in held},
        own=sorted(own & {bare_name(item.name) for item in changes}),
        is_canary=not target.ring,
    )
    if target.ring:
        # Not ``run.tested``: it would then lack the targets that succeed in this step.
        earlier = rollout_tested.combine(run.tx, tested_store.of_succeeded(run.tx, run.order.id))
        proof = rollout_tested.narrowed(run.tx, proof, earlier.get(proof.platform), run.now)
    tested_store.put(run.tx, target, proof)


def _undone(run: Run, target: Target) -> set[str]:
    """Return the packages of a target's tries that have failed."""
    tries = target.search.tries if target.search else []
    patches = order_store.get_many(run.tx, [one.order_id for one in tries if one.result == "failed"]).values()
    return {bare_name(one.name) for patch in patches for one in failure_history.tried(run.tx, patch)}


def _follows_canary(run: Run) -> bool:
    return run.request.versions == "tested" and run.request.policy.mode == "apply" and run.progress.ring > 0


def was_checked(run: Run, target: Target) -> bool:
    """Return whether a dry run has preceded the target's patch."""
    return _check(run, target) is not None


def _check(run: Run, target: Target) -> StoredOrder | None:
    """Return the dry run that has preceded the target's patch; one that was withdrawn or prevented is ordered again."""
    check = order_store.find(run.tx, target.orders.check) if target.orders.check else None
    if check is None or check.started_at is None or step_end.was_prevented(patch_verdict.end_of(run.tx, check)):
        return None
    return check


def _installed(run: Run, target: Target) -> Installed | None:
    return fleet_installed.of(patch_status_store.find(run.tx, *target.place))


def _tested(run: Run) -> dict[str, Tested]:
    if run.tested is None:
        run.tested = rollout_tested.combine(run.tx, tested_store.of_succeeded(run.tx, run.order.id))
    return run.tested


def _of_canaries(run: Run, target: Target, found: Installed | None, pending: Sequence[Package]) -> VersionLimit | None:
    """Return the limit of a later ring; it names only what differs from the canaries, to keep the order small.

    None means that a check has to show whether the target is offered other versions, or its last check is outdated.
    """
    limit = VersionLimit(untested=["*"], if_gone=run.request.if_gone, if_untested=run.request.if_untested)
    if found is None or (tested := _tested(run).get(rollout_tested.platform_of(found))) is None:
        return limit
    packages = rollout_tested.packages_of(run.tx, found.set_id)
    chosen = {bare_name(row.name): row for row in pending if row.left_because != "pinned"}
    offers = _offers(run, target, list(chosen.values()))
    if offers is None and not tested.agrees_with(packages, {name: row.candidate for name, row in chosen.items()}):
        return None
    may_replace = run.request.policy.replace_packages and any(row.left_because == KEPT_BACK for row in pending)
    if offers is None and may_replace and limit.if_untested != "install":
        return None  # a plain check does not list the successors, which would so count as untested
    new = {*chosen, *tested.added} - {package.name for package in packages}
    versions: set[str] = set()
    untested = {package.name for package in packages if not tested.has(package)}
    # The list of packages is outdated if the last checks could not read it.
    untested |= {name for name, row in chosen.items() if row.installed and name not in tested.samples}
    for package in filter(tested.has, [*packages, *(InstalledPackage(name, "") for name in new)]):
        offer = offers.get(package.name) if offers else None
        if offer and not tested.speaks_for(package, offer):
            untested.add(package.name)
            if limit.if_untested == "install":  # under the other rules, a tested version is better than none
                continue
        versions.update(f"{package.name}={version}" for version in tested.upgrades(package, offer))
    return replace(limit, versions=sorted(versions), untested=sorted(untested))


def _offers(run: Run, target: Target, pending: Sequence[Package]) -> dict[str, Offer] | None:
    """Return by name what the check before a patch, or an earlier try, has found; None if there was neither."""
    check = _check(run, target)
    if check is None and not target.orders.rounds:
        return None
    fresh = [row for row in pending if row.seen_at >= (check or run.order).created_at]  # the check may have failed
    seen = offered_store.first_seen(run.tx, target.team_id, {row.name for row in fresh})
    return {
        bare_name(row.name): Offer(row.installed, row.candidate, seen[row.name].get(row.candidate, row.seen_at))
        for row in fresh
    }


def _old_enough(run: Run, target: Target, limit: VersionLimit, pending: set[str]) -> VersionLimit:
    """Narrow what a limit lets a target install without a test to old versions, and to fixes of exploited CVEs."""
    limit = replace(limit, if_gone="skip") if limit.if_gone == "install" else limit  # its successor is younger still
    if limit.if_untested != "install":
        return limit
    urgent = _untested(limit, cve.security_fixes(run.tx, target.place, exploited=True))
    names, before = (
        set(_untested(limit, sorted(pending))) - set(urgent),
        run.now - timedelta(hours=run.request.min_age_hours),
    )
    aged = [
        f"{bare_name(name)}={version}"
        for name, seen in offered_store.first_seen(run.tx, target.team_id, names).items()
        if bare_name(name) not in urgent
        for version in islice((version for version, at in seen.items() if at <= before), MAX_AGED)
    ]
    return replace(limit, versions=sorted({*limit.versions, *aged}), untested=urgent)


def _untested(limit: VersionLimit, names: Sequence[str]) -> list[str]:
    untested = set(limit.untested)
    return [name for name in names if "*" in untested or bare_name(name) in untested]
