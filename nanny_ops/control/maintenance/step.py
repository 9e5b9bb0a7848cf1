"""The state machine of a maintenance: handle the result of one step and order the next, in one transaction.

    plan (all nodes), [restore] (those that an earlier maintenance has left changed), then for each node:
    scan, check, evacuate, confirm, patch, [confirm, reboot], settle, restore, verify

The steps plan, check, confirm, settle and verify read the cluster and evaluate the gates. If snapshots have to be
removed, the step check orders that once its gates are open, and then reads the cluster again.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.failures import condition, repair_check
from nanny_ops.control.fleet import patch_status, shared_services
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.maintenance import allowed_time, guest, member, own_snapshots, trial
from nanny_ops.control.maintenance import order as maintenance_order
from nanny_ops.control.maintenance import plan as maintenance_plan
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.maintenance.drain import reading_of
from nanny_ops.control.maintenance.run import ACTIVITY, MaintenanceRun
from nanny_ops.control.orders import lifecycle, order_kind, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSummary, RebootProof
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.reboots import kernel
from nanny_ops.control.reboots.interface import LATE_REBOOT_REPORT
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.update_status import package
from nanny_ops.errors import Conflict, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol.drain import ClusterReading, Gate
from nanny_ops.protocol.logic import not_running, trial_text
from nanny_ops.protocol.logic.drain_changes import NOOUT
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.maintenance import MaintenanceNode, NodeStep
from nanny_ops.protocol.operation import GOOD, OPEN, Outcome
from nanny_ops.protocol.patch_report import NEXT_BOOT, SOURCE_FAULTS, restored
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.verdict import DOWN

#: Steps that must start within MAX_READING_AGE after their gates have passed, and the step that evaluates these gates.
GUARDS: dict[NodeStep, NodeStep] = {"evacuate": "check", "patch": "confirm", "reboot": "confirm"}
MAX_READING_AGE = timedelta(minutes=2)
RETURNING = ("settle", "restore", "verify")
#: Minimum and maximum time between two readings of a closed gate.
MIN_RETRY, MAX_RETRY = timedelta(seconds=5), timedelta(minutes=1)
#: A child's end wakes its parent, unless the child has moved to another team.
FALLBACK = timedelta(minutes=10)
#: How long the order that starts guests waits for a node that is late from its reboot.
LATE_BOOT = timedelta(days=1)
NO_TIME = "The maintenance of the node was not expected to finish within the time limit."
BROKEN = "The node needs repair after an earlier patch; 'nanny-ops status' shows why."
UNDOING = "undoing the settings of an earlier maintenance"
REFUSALS = (Conflict, NotFound, ValidationFailed, NoScriptForTarget)


def advance(run: MaintenanceRun) -> datetime | None:
    """Advance until a step must wait; return the latest time for the next call."""
    _handle_window_end(run)
    if run.progress.state in ("halted", "paused") and run.node is not None:
        guest.locate(run.tx, run.node)
    next_at = None
    while next_at is None and run.progress.state in ("running", "aborting"):
        node = run.node
        if node is None or (run.progress.aborted_by and not node.drained):
            _end(run)
            break
        try:
            next_at = _step(run, node)
        except REFUSALS as error:
            run.halt(node, error.message)
    if run.progress.state in ("halted", "paused") and run.node is not None:
        with suppress(*REFUSALS):  # a resume or an abort reports it
            _start_at_rest(run, run.node)
    if run.order.status in OPEN and run.until is not None and run.now < run.until:
        return min(next_at or run.until, run.until)
    return next_at


def rewind(run: MaintenanceRun) -> None:
    """Prepare a paused or halted maintenance to continue: old readings are dropped, and a failed step is repeated."""
    node, child = run.node, run.child()
    run.progress.removals, run.progress.failed_removals = [], {}
    if node is None or (child is not None and child.status in OPEN):
        return
    # A late result may show success; a failure during a pause has not been reported yet.
    counts = child is not None and (child.outcome in GOOD or run.progress.state == "paused")
    # A late result of a failed trial must be read too, or the node would boot the same kernel again.
    is_unread = kernel.has_returned(child) and node.unconfirmed_trial is None
    if (counts or is_unread) and node.step in ("patch", "reboot"):
        return
    if (node.step in RETURNING or node.unconfirmed_trial) and node.drained:
        run.go(node, "settle")
    else:
        run.go(node, node.step if node.step in ("plan", "scan", "restore") else "check")


def _step(run: MaintenanceRun, node: MaintenanceNode) -> datetime | None:
    """Make one transition; return a time if there is nothing more to do now."""
    if (child := run.child()) is not None:
        if child.status in OPEN:
            return _await_result(run, node, child)
        _handle_result(run, node, child)
        return None
    if run.progress.aborted_by and node.step not in RETURNING:
        run.go(node, "settle")
    if (not_before := max(run.progress.retry_at, run.evacuating_until(node))) > run.now:
        return min(not_before, run.now + MAX_RETRY)
    latest = maintenance_order.latest_start(run, node)
    if latest is not None and latest <= run.now:
        _wind_down(run, node, "")
        return None
    if node.step in allowed_time.CHANGING and (found := allowed_time.obstacle(run, node)):
        if found.until is None:
            _wind_down(run, node, found.reason)
            return None
        run.reason = f"{node.name}: waiting. {found.reason}"
        return min(found.until, run.now + FALLBACK)
    begins_changes = node.step == "check" or (node.step == "restore" and not node.drained)
    if begins_changes and (reason := member.busy_reason(run, node) or _hold_cluster(run, node)):
        run.reason = f"{node.name}: waiting. {reason}"
        return run.now + 3 * MIN_RETRY
    if run.progress.removals:
        _place_removal(run, node)
    else:
        _place(run, node, latest)
    return None


def _wind_down(run: MaintenanceRun, node: MaintenanceNode, reason: str) -> None:
    """Make no further change on a node, and bring its guests back; without a reason, the time has run out."""
    if node.drained:
        run.progress.stopped_by = reason
        run.go(node, "settle")
    else:
        run.finish_node(node, "skipped", reason or NO_TIME)


def _await_result(run: MaintenanceRun, node: MaintenanceNode, child: StoredOrder) -> datetime | None:
    """Halt at an overdue reboot: a node that is down cannot report the timeout, and its order expires an hour later."""
    if child.kind != "reboot":
        return run.now + FALLBACK
    progress = run.progress
    due = (child.started_at or run.now) + timedelta(seconds=order_kind.find("reboot").longest_seconds(child))
    if run.now < due:
        return min(due, run.now + FALLBACK)
    if progress.waiting_since is None or progress.waiting_since < due:
        progress.waiting_since = run.now
    if run.now < progress.waiting_since + LATE_REBOOT_REPORT:
        return progress.waiting_since + LATE_REBOOT_REPORT
    run.halt(
        node,
        "The node did not come back from its reboot in time. Check its console, and resume the maintenance when the "
        "node is running.",
    )
    return None


def _hold_cluster(run: MaintenanceRun, node: MaintenanceNode) -> str:
    """Keep other maintenance runs and rollouts out of a node's cluster; return why that is not possible now."""
    agent, parent = maintenance_order.agent_of(run, node), run.order
    scope = agent.cluster_pk or agent.id
    if scope in maintenance_store.busy_scopes(run.tx, parent.team_id, parent.id) or rollout_store.is_busy(
        run.tx, scope
    ):
        return "Another maintenance or a rollout is working in its cluster."
    run.progress.scope = scope
    return ""


def _place(run: MaintenanceRun, node: MaintenanceNode, latest: datetime | None) -> None:
    wait = (
        MAX_READING_AGE
        if node.step in GUARDS or run.dry
        else max(MAX_READING_AGE, timedelta(seconds=run.request.wait_seconds))
    )
    expires = min(run.now + wait, latest or run.now + wait)
    task: maintenance_order.Task = "start" if run.progress.start == "due" else node.step
    child = replace(maintenance_order.draft(run, node, task), expires_at=expires)
    once = node.step in ("patch", "reboot")  # the other steps read, or do only what is still to be done
    child = order_service.place_step(run.tx, child, node.agent_id, run.now) if once else lifecycle.create(run.tx, child)
    run.progress.child_id = node.orders[node.step] = child.id
    node.state, node.drained = "running", node.drained or node.step == "evacuate"
    if run.progress.retry_at == EPOCH:
        activity = UNDOING if node.step == "restore" and not node.drained else ACTIVITY[node.step]
        run.reason = f"{node.name}: {activity}."
        run.emit("step", node, operation_id=child.id)


def _place_removal(run: MaintenanceRun, node: MaintenanceNode) -> None:
    vmid = run.progress.removals.pop(0)
    placement = next(guest for guest in node.guests if guest.vmid == vmid)
    if child := own_snapshots.draft(run, node, placement, run.now + MAX_READING_AGE):
        run.progress.child_id = lifecycle.create(run.tx, child).id
        run.reason = f"{node.name}: removing the snapshots of guest {vmid}."
    else:
        run.go(node, "check")
        _wait(run, node, f"The snapshots of guest {vmid} cannot be removed at the moment.")


def _handle_removal(run: MaintenanceRun, node: MaintenanceNode, child: StoredOrder) -> None:
    """Go on with the next guest; after a failure the other snapshots stay until a new plan has passed the gates."""
    run.progress.child_id, run.progress.waiting_since = "", None
    if child.outcome not in GOOD:
        run.progress.failed_removals[str(child.vmid)] = child.reason or f"The task {child.id} ended as {child.outcome}."
        run.go(node, "check")


def _handle_result(run: MaintenanceRun, node: MaintenanceNode, child: StoredOrder) -> None:
    never_started = child.outcome == Outcome.EXPIRED and child.started_at is None
    action = child.spec.action
    if action not in ("", "check"):
        guest.note_result(node, child)
    trial.note_result(node, child)
    if action == "start":  # if it has failed, the restoration tries again and reports it
        run.progress.start = "tried"
        run.go(node, "settle")
    elif run.progress.aborted_by and node.step not in RETURNING and child.outcome not in GOOD:
        run.go(node, "settle")
    elif child.kind == "reboot" and child.result and child.result_as(RebootProof).end == StepEnd.NEXT_BOOT_UNSAFE:
        node.boot_problem, run.progress.interrupted = child.reason, []
        run.go(node, "settle")
    elif never_started or child.outcome == Outcome.BLOCKED:
        run.progress.waiting_since = run.progress.waiting_since or child.created_at
        run.go(node, GUARDS.get(node.step, node.step))
        _wait(run, node, child.reason)
    elif child.kind == "prune":
        _handle_removal(run, node, child)
    elif action == "check" and child.outcome in GOOD:
        _handle_reading(run, node, child)
    elif child.outcome in GOOD:
        run.progress.waiting_since = None
        _handle_success(run, node, child)
    elif node.step == "scan" and child.outcome == Outcome.QUARANTINED and run.request.policy.repair and not run.dry:
        run.go(node, "check")
    else:
        reason = trial.halt_reason(run, child) or child.reason
        run.halt(node, f"{reason} The task {child.id} ended as {child.outcome}.".strip(), child.id)


def _handle_success(run: MaintenanceRun, node: MaintenanceNode, child: StoredOrder) -> None:
    report = (patch_store.report_of(run.tx, child.id) or {}) if child.kind == "patch" else {}
    if child.kind == "patch":
        node.package_count = child.result_as(PatchSummary).package_count
        is_due = _has_old_ceph(report) or trial.is_due(run, node, report.get("kernel_installed", ""))
        node.reboot_required = True if is_due else report.get("reboot_required")
        node.boot_problem = _boot_problem(run, node, restored(report).caution_text(NEXT_BOOT))
    match node.step:
        case "scan":
            _after_scan(run, node, child, report)
        case "evacuate":
            if reading_of(child) is None:
                node.guests = [maintenance_plan.moved(guest) for guest in node.guests]
            run.go(node, "confirm")
        case "patch":
            _after_patch(run, node)
        case "reboot":
            node.rebooted, node.reboot_required = True, False
            run.go(node, "settle")
        case _:
            _after_restoration(run, node, child)


def _after_scan(run: MaintenanceRun, node: MaintenanceNode, scan: StoredOrder, report: Mapping[str, Any]) -> None:
    place = patch_status.place_of(maintenance_order.agent_of(run, node))
    repair_check.record(run.tx, place, scan, scan, run.now)
    is_broken = _is_broken(run, place) and not run.request.policy.repair  # a repair is judged after its patch
    has_work = node.package_count != 0 or maintenance_order.needs_reboot(run, node)
    if why := _why_not_drained(run, node, scan, report):
        node.guests, node.kept_stopped, node.notes = [], [], []
        run.finish_node(node, "failed", why)
    elif run.dry:
        node.notes = [*node.notes, *(caution.text for caution in restored(report).cautions)]
        if is_broken:
            node.notes.append(f"{BROKEN} The maintenance will halt before the node is drained.")
        closed = _describe(node.gates)
        if found := allowed_time.obstacle(run, node):
            if has_work and not run.schedule_id:  # nobody starts the plan of a schedule
                closed = f"{closed} {found.reason}".strip()
            else:
                node.notes.append(found.reason)
        run.finish_node(node, "failed" if closed else "done", closed)
    elif not has_work:
        node.guests, node.kept_stopped, node.notes = [], [], []
        run.finish_node(node, "done", _why_no_work(run, node, scan, report))
    else:
        run.go(node, "check")
        if is_broken:
            run.halt(node, f"{BROKEN} If you resume the maintenance, the node is patched and may be rebooted anyway.")


def _after_restoration(run: MaintenanceRun, node: MaintenanceNode, child: StoredOrder) -> None:
    if node.drained:
        node.reason = child.reason
        run.go(node, "verify")
    else:
        node.state, node.changed_settings, run.progress.scope = "pending", [], ""
        run.go(node, "scan")


def _is_broken(run: MaintenanceRun, place: TargetId) -> bool:
    """Return whether an earlier patch has left a node broken that this maintenance could reboot."""
    if run.request.reboot == "never":
        return False
    return condition.at(run.tx, place).state == "needs_repair"


def _has_old_ceph(report: Mapping[str, Any]) -> bool:
    return bool(not_running.ceph_daemons(report.get("services", ())))


def _not_running(run: MaintenanceRun, node: MaintenanceNode) -> list[str]:
    agent = maintenance_order.agent_of(run, node)
    return list(patch_status.assess(run.tx, [agent], (), (), run.now)[agent.id].not_running)


def _why_no_work(run: MaintenanceRun, node: MaintenanceNode, scan: StoredOrder, report: Mapping[str, Any]) -> str:
    """Return the reason of a node that is neither patched nor rebooted."""
    left = package.describe_left(run.tx, scan.agent_id, scan.target)
    left = f"{restored(report).caution_text(*SOURCE_FAULTS)} {left}".strip()
    waiting = _not_running(run, node)
    if left or waiting:
        return " ".join([f"Nothing can be installed. {left}" if left else "The updates were installed.", *waiting])
    return "The node is up to date."


def _why_not_drained(run: MaintenanceRun, node: MaintenanceNode, scan: StoredOrder, report: Mapping[str, Any]) -> str:
    """Return why the reboot of a node would be unsafe or futile; empty if it is neither."""
    if node.boot_problem:
        return node.boot_problem
    only_reboot = node.package_count == 0 and run.request.reboot == "if-required" and not _has_old_ceph(report)
    return kernel.futile_reason(run.tx, scan, report) if only_reboot else ""


def _boot_problem(run: MaintenanceRun, node: MaintenanceNode, found: str) -> str:
    """Return what a scan or a patch has found about the next boot, if a reboot could follow."""
    has_updates_to_come = node.step == "scan" and bool(node.package_count)
    may_be_required = has_updates_to_come or node.reboot_required is not False
    if run.request.reboot == "always" or (run.request.reboot == "if-required" and may_be_required):
        return found
    return ""


def _after_patch(run: MaintenanceRun, node: MaintenanceNode) -> None:
    """Go on to the reboot or the way back; if the verdict halts the maintenance, a resume continues there."""
    node.patched = True
    run.go(node, "confirm" if maintenance_order.needs_reboot(run, node) else "settle")
    verdict = run.judge(node)
    if verdict.level in DOWN and not run.progress.aborted_by:
        outlook = "The node is not rebooted until you resume the maintenance." if node.step == "confirm" else ""
        run.set_state("halted", "halted", f"{node.name}, patch: {verdict.as_text()} {outlook}".strip())
    elif node.step == "confirm" and run.request.policy.repair and not run.progress.aborted_by:
        place = patch_status.place_of(maintenance_order.agent_of(run, node))
        if _is_broken(run, place):
            run.halt(node, f"{BROKEN} The node is not rebooted until you resume the maintenance.")


def _handle_reading(run: MaintenanceRun, node: MaintenanceNode, child: StoredOrder) -> None:
    if not (reading := reading_of(child)):
        run.halt(node, "The agent sent no cluster status.")
        return
    if (child.started_at or child.updated_at) < run.now - MAX_READING_AGE:
        run.progress.waiting_since = run.progress.waiting_since or run.now
        _wait(run, node, "The cluster status is too old.")
        return
    rebooting, allow_loss = run.request.reboot != "never", run.request.allow_quorum_loss
    cluster = maintenance_plan.cluster_gates(reading, rebooting=rebooting, allow_quorum_loss=allow_loss)
    node.gates = [*cluster, *guest.update(run, node, reading), member.evaluate_gate(run, node)]
    closed = [item for item in node.gates if _stops(run, node, item)]
    if node.step == "plan" and _awaits_rollout(run, node, closed):
        run.go(node, "plan")
        run.reason = f"{node.name}: waiting. A rollout is working in its cluster."
        run.progress.retry_at = run.now + MAX_RETRY
    elif closed and node.step == "plan":  # it needs other options, so there is nothing to resume
        run.finish_node(node, "failed", _describe(closed))
        run.end(Outcome.BLOCKED, f"Nothing was changed. {node.name}: {node.reason}")
    elif closed and _must_start(run, node):
        run.progress.start, run.progress.child_id = "due", ""
    elif any(item.state == "failed" for item in closed):
        run.halt(node, _describe(closed))
    elif closed:
        _wait(run, node, _describe(closed))
    else:
        _pass_gates(run, node, reading)


def _awaits_rollout(run: MaintenanceRun, node: MaintenanceNode, closed: list[Gate]) -> bool:
    """Return whether a plan depends on the snapshot or the clone of a patch that has no final verdict yet."""
    if run.dry or not run.request.remove_snapshots or any(item.name != "guests" for item in closed):
        return False
    if not closed:
        return own_snapshots.awaits_recheck(run, node)
    agent = maintenance_order.agent_of(run, node)
    return rollout_store.is_busy(run.tx, agent.cluster_pk or agent.id)


def _start_at_rest(run: MaintenanceRun, node: MaintenanceNode) -> None:
    """Have stopped guests started and noout cleared as soon as the node answers, although no step follows."""
    progress, child = run.progress, run.child()
    if not node.drained or progress.start or (child is not None and child.status in OPEN):
        return
    rebooted = node.step == "reboot" or (node.step, progress.state) == ("settle", "paused")
    # A pause before the reboot keeps the flag, since its resumption may go straight on to the reboot.
    has_gone_down = (
        node.step == "reboot" and child is not None and child.started_at and child.outcome != Outcome.BLOCKED
    )
    ends_noout = _may_clear_noout(run, node) and (progress.state == "halted" or has_gone_down or node.step in RETURNING)
    if ends_noout or (rebooted and progress.interrupted):
        order = replace(maintenance_order.draft(run, node, "start"), expires_at=run.now + LATE_BOOT)
        progress.start, node.orders["settle"] = "tried", lifecycle.create(run.tx, order).id


def _may_clear_noout(run: MaintenanceRun, node: MaintenanceNode) -> bool:
    if node.changed_settings is not None:
        return NOOUT in node.changed_settings
    return shared_services.of(run.tx, maintenance_order.agent_of(run, node)).has_ceph


def _must_start(run: MaintenanceRun, node: MaintenanceNode) -> bool:
    """Return whether a closed gate would keep stopped guests down, or Ceph from healing."""
    if node.step != "settle" or run.progress.start:
        return False
    is_down = any(guest.vmid in run.progress.interrupted and not guest.running for guest in node.guests)
    return is_down or NOOUT in (node.changed_settings or ())


def _stops(run: MaintenanceRun, node: MaintenanceNode, found: Gate) -> bool:
    """Return whether a gate keeps the current step from passing."""
    if node.step == "plan":
        return found.state == "failed" and not run.dry
    # The cause of an abort must not block the guests from migrating back.
    return found.state != "ok" and (not run.progress.aborted_by or found.name in ("services", "guests"))


def _pass_gates(run: MaintenanceRun, node: MaintenanceNode, reading: ClusterReading) -> None:
    match node.step:
        case "plan":
            node.state, run.progress.waiting_since = "pending", None
            # First of all, since a left flag or HA mode may keep the gates of every node closed.
            run.go(node, "restore" if reading.left_over and not run.dry else "scan")
        case "check":
            held = [guest.vmid for guest in node.guests if guest.snapshots_to_remove]
            run.go(node, "check" if held else "evacuate")
            run.progress.removals = held
        case "confirm" if not node.patched:
            run.go(node, "patch")
        case "confirm" if maintenance_order.needs_reboot(run, node):
            running = {guest.vmid for guest in maintenance_plan.running_here(reading)}
            run.progress.interrupted = sorted(running.union(run.progress.interrupted))
            run.go(node, "reboot")
        case "confirm":
            run.go(node, "settle")
        case "settle":
            run.go(node, "restore")
        case _ if node.unconfirmed_trial:
            run.finish_node(node, "failed", f"{trial_text.describe(node.unconfirmed_trial)} {node.reason}".strip())
        case _ if node.boot_problem:
            run.finish_node(node, "skipped", f"The node was patched, but not rebooted. {node.boot_problem}")
        case _ if node.patched and not maintenance_order.needs_reboot(run, node):
            _finish_patched(run, node)
        case _:
            left = "The reboot was skipped." if node.patched else "The patch was not completed."
            run.finish_node(
                node, "skipped", left if run.progress.aborted_by else f"{left} {run.progress.stopped_by or NO_TIME}"
            )


def _finish_patched(run: MaintenanceRun, node: MaintenanceNode) -> None:
    """End a node that has its guests back; it is done only if it runs the kernel that it was rebooted for."""
    last = order_store.find(run.tx, node.orders["reboot"]) if node.rebooted else None
    state, problem = kernel.verify(maintenance_order.agent_of(run, node), last)
    if state == "unknown" and not run.progress.aborted_by:
        _wait(run, node, problem)
    else:
        remark = problem or " ".join(_not_running(run, node))
        run.finish_node(node, "failed" if state == "failed" else "done", f"{remark} {node.reason}".strip())


def _wait(run: MaintenanceRun, node: MaintenanceNode, reason: str) -> None:
    """Repeat the current step later, or halt if the maximum wait is over."""
    progress = run.progress
    progress.waiting_since, progress.child_id, progress.start = progress.waiting_since or run.now, "", ""
    waited = run.now - progress.waiting_since
    left = timedelta(seconds=run.request.wait_seconds) - waited
    if run.dry or left <= timedelta(0):
        run.halt(node, reason)
        return
    run.reason = f"{node.name}: waiting. {reason}"
    progress.retry_at = run.now + min(max(MIN_RETRY, waited / 2), MAX_RETRY, left)


def _describe(gates: list[Gate]) -> str:
    return " ".join(f"Gate {item.name} ({item.state}): {item.reason}" for item in gates if item.state != "ok")


def _handle_window_end(run: MaintenanceRun) -> None:
    """Report an overrun once; end a stopped maintenance that has changed nothing, so that the next window can run."""
    node = run.node
    if run.until is None or run.now < run.until or node is None:
        return
    if node.drained and not run.progress.overrun:
        run.progress.overrun = True
        run.emit("overrun", node, reason=f"The time limit was reached, and {node.name} is still in maintenance.")
    elif not node.drained and run.progress.state in ("paused", "halted"):
        run.finish_node(node, "skipped", run.reason)
        _end(run)


def _end(run: MaintenanceRun) -> None:
    nodes = run.progress.nodes
    left = [node for node in nodes if node.state != "done"]
    count = (
        f"{len(nodes) - len(left)} of {counted(len(nodes), 'node is', 'nodes are')} {'ready' if run.dry else 'done'}."
    )
    if run.progress.aborted_by:
        closed = _describe([found for node in nodes if node.step == "verify" for found in node.gates])
        reason = f"Aborted by {run.progress.aborted_by}; all guests are back. {count} {closed}"
        run.end(Outcome.CANCELLED, reason.strip())
    elif left:
        outcome = Outcome.PARTIAL if any(node.patched for node in nodes) else Outcome.BLOCKED
        run.end(outcome, count if run.dry else f"{count} {left[0].name}: {left[0].reason or NO_TIME}")
    else:
        run.end(Outcome.OK if run.dry or any(node.patched for node in nodes) else Outcome.NOTHING_TO_DO, count)
