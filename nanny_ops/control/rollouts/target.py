"""The steps of a rollout's target: patch, reboot by the rule, and a probe after a reboot or the bake time."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.orders import lifecycle, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import estimate, kernel
from nanny_ops.control.patching.options import UNIT
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.patching.store import patch_store
from nanny_ops.control.rollouts import backup_check, clone_search, lock, verification, version_limit
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.availability import Availability, Obstacle
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.errors import Conflict, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import GOOD, OPEN, Outcome, Status
from nanny_ops.protocol.probe import MAX_PROBES
from nanny_ops.protocol.text.clock import EPOCH, SECOND

#: The reason of an order that its rollout has withdrawn before it started.
WITHDRAWN = "Withdrawn by its rollout before it began."
#: Services need time to start: a probe that fails this soon after a reboot is repeated afterwards.
STARTUP = timedelta(minutes=2)
#: A guest that was started is reported as running by then.
REPORTED = timedelta(minutes=5)
GONE = "It is gone, or no longer in the team."


def update(run: Run, target: Target, **values: Any) -> None:
    """Change a target, and judge and write it if anything differs; another reason ends its wait for a lock."""
    if "reason" in values:
        values.setdefault("awaited_lock", None)
    if values.get("state") in {"failed", "missed", "skipped"} and clone_search.is_open(run, target):
        end_search(run, target, values.get("reason", ""))
    elif any(getattr(target, name) != value for name, value in values.items()):
        vars(target).update(values)
        rollout_verdict.save(run.tx, run.request, target, run.progress.rings[target.ring].accept)


def end_search(run: Run, target: Target, reason: str) -> None:
    """End the search on clones early: the target has failed as it had before, and later runs go on with the search."""
    target.orders, target.step = clone_search.end(run, target, reason)
    last = order_store.find(run.tx, target.orders.get(verification.PROOF, target.orders["patch"]))
    failure = _after(run, target, last) if last else {"state": "failed", "reason": GONE}
    update(run, target, **{"waiting_since": None} | failure)


def needs(target: Target) -> timedelta:
    """Return the time that a target's next step needs; a patch includes the reboot that it may require."""
    seconds = {
        "patch": target.patch_seconds + target.reboot_seconds,
        "reboot": target.reboot_seconds,
        "probe": min(target.patch_seconds, estimate.DEFAULT_PATCH["dry-run"]),
    }
    return timedelta(seconds=seconds[target.step])


def order_needs(run: Run, target: Target) -> timedelta:
    """Return the time that a target's next order needs, which may be a try on a clone."""
    return max(needs(target), clone_search.TRY) if clone_search.is_trying(run, target) else needs(target)


def collect(run: Run) -> list[tuple[Target, StoredOrder]]:
    """Collect the results of ended orders; return the targets whose orders are open."""
    apply_late_results(run)
    running = rollout_store.in_state(run.tx, run.progress, "running")
    children = order_store.get_many(run.tx, [target.orders[target.step] for target in running])
    still_open = []
    for target in running:
        child = children.get(target.orders[target.step])
        if child is None or child.team_id != target.team_id:
            update(run, target, state="failed", outcome=Outcome.UNKNOWN.value, reason=GONE)
        elif child.status in OPEN:
            still_open.append((target, child))
        else:
            update(run, target, **{"waiting_since": None} | _after(run, target, child))
            if target.state == "failed" and (search := clone_search.begin(run, target)):
                update(run, target, **search)
    return still_open


def apply_late_results(run: Run) -> None:
    """Correct the ring's targets that failed for lack of a result which has arrived since."""
    for target in rollout_store.in_state(run.tx, run.progress, "failed"):
        if target.outcome in {Outcome.EXPIRED, Outcome.UNKNOWN}:
            child = order_store.find(run.tx, target.orders[target.step])
            if child is not None and child.team_id == target.team_id and child.result is not None:
                update(run, target, **_after(run, target, child))


def withdraw(run: Run, target: Target, order_id: str) -> None:
    """Withdraw a target's order unless it has started."""
    if cancel_unless_begun(run, target, order_id):
        update(run, target, state="pending", reason="", waiting_since=None)


def end_hopeless_searches(run: Run) -> None:
    """End the searches on clones that have no order, and cannot go on tonight."""
    for target in rollout_store.in_state(run.tx, run.progress, "pending") if run.ring.searched else ():
        if clone_search.is_open(run, target) and (reason := clone_search.obstacle(run, target, needs(target))):
            end_search(run, target, reason)


def cancel_unless_begun(run: Run, target: Target, order_id: str) -> bool:
    """Cancel an order that has not started; return whether it had not."""
    child = order_store.get(run.tx, order_id, None, [target.team_id])  # locked: its agent may be asking to begin
    if child is None or child.status not in {Status.PENDING, Status.DELIVERED}:
        return False
    lifecycle.cancel(run.tx, child, WITHDRAWN, run.now)
    return True


def verify(run: Run, fleet: Availability, target: Target) -> bool:
    """Check that a target still runs, which needs no window; return whether its probes are to be ordered now."""
    machine = fleet.find(target.place)
    if machine is None:
        update(run, target, state="failed", outcome=Outcome.TARGET_LOST.value, reason=GONE)
        return False
    down, rebooted_at = fleet.down_reason(machine), _rebooted_at(run, target)
    heard_at = fleet.scope(target.scope).heard_at.get(target_key.parse(target.target).agent_id)
    booted, problem = _kernel(run, target, machine)
    if verification.FAILED in target.orders:  # its rollback, or the check after it, does not wait for a report
        return True
    if down == "stopped" and run.request.policy.start_stopped and rebooted_at == EPOCH:
        update(run, target, state="succeeded", reason="")
    elif down:
        _wait(run, target, Obstacle("fault", f"It is {down} after its patch."))
    elif heard_at is not None and heard_at < rebooted_at:
        _wait(run, target, Obstacle("fault", "The node has not reported its guests since the reboot."))
    elif booted == "unknown":
        _wait(run, target, Obstacle("fault", problem))
    elif booted == "failed":
        update(run, target, state="failed", outcome=Outcome.PARTIAL.value, reason=problem)
    elif not (
        rollout_order.can_probe(run.request, machine)
        or _boot_probes(run, target)
        or verification.applies(run, target, machine)
    ):
        update(run, target, state="succeeded", reason="")
    else:
        return "probe" not in target.orders or run.now - STARTUP >= rebooted_at
    return False


def start(run: Run, fleet: Availability, target: Target, latest: datetime) -> None:
    """Place the order for a target's next step, which may begin until ``latest``, or record why not."""
    machine = fleet.find(target.place)
    if machine is None:
        update(run, target, state="skipped", reason=GONE)
    elif target.step == "patch" and not run.request.policy.start_stopped and fleet.is_off(machine):
        update(run, target, **_when_stopped(run, target))
    elif locked := lock.find(run, target, machine):
        update(run, target, **_await_lock(run, target, locked))
    elif obstacle := _obstacle(run, fleet, target, machine):
        _wait(run, target, obstacle)
    else:
        try:
            _place(run, target, machine, latest)
        except (Conflict, NoScriptForTarget, NotFound, ValidationFailed) as error:
            update(run, target, **not_started(target, Outcome.REFUSED, error.message))
        else:
            fleet.reserve(target.place, target.step)


def not_started(target: Target, outcome: Outcome, reason: str) -> dict[str, Any]:
    """Return the end of a target whose step cannot start; one that cannot be verified after its patch has failed."""
    if target.step == "probe":
        return {"state": "failed", "outcome": Outcome.UNHEALTHY.value, "reason": reason}
    done = "Patched, but not rebooted. " if target.step == "reboot" else ""
    return {"state": "missed", "outcome": outcome.value, "reason": done + reason}


def _obstacle(run: Run, fleet: Availability, target: Target, machine: Candidate) -> Obstacle | None:
    changes = run.request.policy.mode == "apply" and target.step != "probe"
    if changes and (found := fleet.obstacle(machine, target.step)):
        return found
    if machine.agent is None or (machine.agent.last_seen is not None and is_silent(machine.agent, run.now)):
        return Obstacle("fault", f"No agent is online on {machine.node}.")
    reason = version_limit.wait_reason(run, target) or clone_search.wait_reason(run, target, machine)
    return Obstacle("busy", reason) if reason else None


def _when_stopped(run: Run, target: Target) -> dict[str, Any]:
    """Skip a stopped guest, unless the report of its node may still be from the midst of its rollback."""
    since = (None if lock.is_waiting(target) else target.waiting_since) or run.now
    if clone_search.is_open(run, target) and run.now < since + REPORTED:
        return {"reason": "It has not been reported running since its rollback.", "waiting_since": since}
    return {"state": "skipped", "reason": "It is stopped."}


def _await_lock(run: Run, target: Target, wait: lock.Wait) -> dict[str, Any]:
    since = target.waiting_since or run.now
    if not lock.is_overdue(run, wait.lock, since):
        return {"state": "pending", "reason": wait.reason, "awaited_lock": wait.lock, "waiting_since": since}
    advice = "If no task runs, remove the lock with 'pct unlock' or 'qm unlock'."
    return not_started(target, Outcome.BLOCKED, f"Locked ({wait.lock}) for too long. {advice}")


def _wait(run: Run, target: Target, obstacle: Obstacle) -> None:
    since = (None if lock.is_waiting(target) else target.waiting_since) or run.now
    if obstacle.kind == "busy":
        update(run, target, reason=obstacle.reason, waiting_since=None)
    elif obstacle.kind == "permanent" or since <= run.now - timedelta(seconds=run.request.wait_seconds):
        update(run, target, **not_started(target, Outcome.BLOCKED, obstacle.reason))
    else:
        update(run, target, reason=obstacle.reason, waiting_since=since)


def _place(run: Run, target: Target, machine: Candidate, latest: datetime) -> None:
    request = run.request
    if verification.is_rollback_due(target):
        child = verification.draft_rollback(run, target, machine)
    else:
        child = rollout_order.draft(run.tx, request, machine, target.step, run.order.created_by, run.now)
    bound = (request.approvers or request.plan_hash) and request.policy.mode == "apply" and not request.policy.script_id
    if bound and target.step == "patch":
        child = rollout_order.restrict(run.tx, child, rollout_store.plan_of(run.tx, target)["packages"])
    is_check, second = False, clone_search.second_patch(run, target)
    if clone_search.is_open(run, target):
        child = clone_search.next_order(run, target, machine, child)
        if not child.request_as(PatchSpec).clone_only:
            child = version_limit.with_images(run, target, child, is_bound=bool(bound))
            child = replace(child, request=child.request | _reboot_rule(run, machine))
    elif (
        target.step == "patch"
        and backup_check.applies(run, target, child)
        and not version_limit.was_checked(run, target)
    ):
        child, is_check = replace(child, request=child.request | {"mode": "dry-run", "protect": "none"}), True
    elif target.step == "patch":
        child, is_check = version_limit.apply(run, target, machine, child)
        child = version_limit.with_images(run, target, child, is_bound=bool(bound))
        child = replace(child, request=child.request | _reboot_rule(run, machine))
    elif target.step == "probe" and child.kind == "patch" and verification.applies(run, target, machine):
        child = replace(child, request=child.request | {"verifies": target.orders["patch"]})
    elif target.step == "probe" and child.kind == "patch" and (units := _boot_probes(run, target)):
        child = replace(child, request=child.request | {"probes": [*child.request.get("probes", []), *units]})
    child = clone_search.in_place_of(second, child) if second and not is_check else child
    # No lease is given after the expiry, so an agent that comes back late begins nothing that would overrun.
    expires_at = min(latest, run.now + timedelta(seconds=request.wait_seconds))
    spec = child.request | {"estimate_seconds": int(order_needs(run, target).total_seconds())}
    child = replace(child, parent_id=run.order.id, expires_at=expires_at, request=spec)
    if target.step == "probe" or is_check:
        lifecycle.create(run.tx, child)
    else:
        child = order_service.place_step(run.tx, child, "/".join(target.place), run.now)
    earlier = {step: key for step, key in target.orders.items() if step != rollout_store.RECHECK}  # of before a retry
    placed = earlier | {target.step: child.id} | ({version_limit.CHECK: child.id} if is_check else {})
    placed = {rollout_store.SECOND_PATCH: second.id} | placed if second else placed  # the CLI shows the last one
    since = target.waiting_since if lock.is_waiting(target) else None  # the order may meet the lock again
    update(run, target, state="running", node=machine.node, reason="", orders=placed, waiting_since=since)


def _reboot_rule(run: Run, machine: Candidate) -> dict[str, str]:
    """Tell the patch of a guest that a reboot may follow; that of a node may be left out as futile."""
    return {"reboot": run.request.reboot} if machine.guest is not None and run.request.reboot != "never" else {}


def _after(run: Run, target: Target, child: StoredOrder) -> dict[str, Any]:
    """Return the new state of a target whose order has ended."""
    if child.started_at is None and child.status == Status.CANCELLED:
        return {"state": "skipped", "outcome": child.outcome, "reason": child.reason}
    if child.started_at is None and child.status == Status.EXPIRED:
        cut_short = child.expires_at - child.created_at < run.request.wait_seconds * SECOND
        if cut_short or child.asked_at is not None:  # by the window, or its agent had to wait
            return {"state": "pending"}
        return not_started(target, Outcome.EXPIRED, child.reason)
    if target.step == "probe":
        return verification.after(run, target, child) or _after_probe(run, target, child)
    if child.kind == "patch" and child.request_as(PatchSpec).clone_only:
        clone_search.record(run, target, child)
        return {"state": "pending", "reason": ""}
    if child.id == target.orders.get(version_limit.CHECK):
        return _after_check(run, target, child)
    ended = {"outcome": child.outcome, "reason": child.reason}
    if child.outcome not in GOOD and not (target.step == "patch" and child.outcome in run.ring.accept):
        locked = lock.met_by(child)
        return _await_lock(run, target, locked) if locked else ended | {"state": "failed"}
    if target.step == "reboot":
        return {"state": "pending", "step": "probe", "reason": ""}
    version_limit.record(run, target, child)
    return ended | _after_patch(run, child)


def _after_check(run: Run, target: Target, child: StoredOrder) -> dict[str, Any]:
    """Go on to the patch, unless that would only make a backup; if the check has failed, the patch will say why."""
    is_needless = child.outcome == Outcome.NOTHING_TO_DO and backup_check.applies(run, target, child)
    if is_needless and _after_patch(run, child)["state"] == "succeeded":  # a reboot gets its backup
        return {"state": "succeeded", "outcome": child.outcome, "reason": child.reason}
    return {"state": "pending", "reason": ""}


def _after_patch(run: Run, child: StoredOrder) -> dict[str, Any]:
    if run.request.reboot == "never" or child.outcome not in {*GOOD, Outcome.PARTIAL}:
        return {"state": "succeeded"}
    report = patch_store.report_of(run.tx, child.id) or {}
    required = run.request.reboot == "always" or report.get("reboot_required")
    if required and run.request.reboot != "always" and (futile := kernel.futile_reason(run.tx, child, report)):
        return {"state": "missed", "outcome": Outcome.PARTIAL.value, "reason": futile}
    if required and (jobs := (report.get("watch") or {}).get("jobs")):
        return {"state": "succeeded", "reason": f"Not rebooted, since a job is in progress: {', '.join(jobs[:5])}."}
    if required and report.get("found") != "stopped":
        return {"state": "pending", "step": "reboot", "reason": ""}
    if required is None:
        return {"state": "succeeded", "reason": "Not rebooted: the target does not report whether that is required."}
    return {"state": "succeeded"}


def _after_probe(run: Run, target: Target, child: StoredOrder) -> dict[str, Any]:
    """Evaluate the probes of a dry run; those that failed before the patch are ignored."""
    report = patch_store.report_of(run.tx, child.id) or {}
    results = report.get("probes", [])
    earlier = (patch_store.report_of(run.tx, target.orders["patch"]) or {}).get("probes", [])
    excused = {probe["name"] for probe in earlier if probe["stage"] == "before" and not probe["healthy"]}
    if report.get("watch"):  # its result is part of the verdict
        excused.add("services")
    failing = [probe for probe in results if not probe["healthy"] and probe["name"] not in excused]
    if results and not failing:
        return {"state": "succeeded", "reason": ""}
    reason = (
        f"The probe {failing[0]['name']} fails. {failing[0]['reason']}" if failing else f"No probe ran. {child.reason}"
    )
    if child.created_at < _rebooted_at(run, target) + STARTUP:
        return {"state": "pending", "reason": reason.strip()}
    return {"state": "failed", "outcome": Outcome.UNHEALTHY.value, "reason": reason.strip()}


def _boot_probes(run: Run, target: Target) -> list[dict[str, str]]:
    """Return a probe for each service that ran before the patch, and that the reboot should have started again.

    Only for a policy that restarts services, so that a schedule from before that option does not begin to halt.
    """
    policy = run.request.policy
    if "reboot" not in target.orders or not policy.restart_services:
        return []
    names = (patch_store.report_of(run.tx, target.orders["patch"]) or {}).get("boot_services", [])
    probes = [{"kind": "unit", "unit": name} for name in names if UNIT.fullmatch(name)]
    return probes[: MAX_PROBES - len(policy.probes)]


def _kernel(run: Run, target: Target, machine: Candidate) -> tuple[str, str]:
    if machine.guest is not None or machine.agent is None or "reboot" not in target.orders:
        return "ok", ""
    return kernel.verify(machine.agent, order_store.find(run.tx, target.orders["reboot"]))


def _rebooted_at(run: Run, target: Target) -> datetime:
    reboot = order_store.find(run.tx, target.orders["reboot"]) if "reboot" in target.orders else None
    return (reboot.finished_at or EPOCH) if reboot else EPOCH
