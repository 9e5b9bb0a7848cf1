"""Results of patch orders: stored once, idempotently, even if they are late."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from types import MappingProxyType
from typing import Any

import structlog

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.failures import failure_history, recent_updates
from nanny_ops.control.failures.interface import (
    baseline_to_keep,
    hold_downgraded_versions,
    notice_undone_patches,
    remember_search_step,
    reopen_after_check,
    wake_unverified_downgrades,
)
from nanny_ops.control.holds import pinning, withholding
from nanny_ops.control.observation.interface import observe_result
from nanny_ops.control.orders import leases, lifecycle
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.package_history.interface import record_patch
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import image, updater
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.interface import is_release_upgrade
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.patching import caveats, kept_back
from nanny_ops.control.snapshots.interface import remember_snapshots
from nanny_ops.control.update_status import cve, package, status_update
from nanny_ops.control.update_status.interface import describe_version_limit, remember_offered_versions
from nanny_ops.control.update_status.package_pattern import first_match
from nanny_ops.errors import Conflict, NotFound, OperationMismatch
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.progress import RUNNING, SCRIPT, WATCH
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import GOOD, MOVES, Outcome, Status
from nanny_ops.protocol.patch import PackageChange, ResultMetadata
from nanny_ops.protocol.patch_report import MAX_STEPS, PatchReport, Step, restored
from nanny_ops.protocol.text.clock import parse_reported, stamp_optional
from nanny_ops.protocol.text.redaction import masked
from nanny_ops.protocol.watch import STEP

log = structlog.get_logger()
#: Outcomes that an agent may report and that map to the status of the same name, if that transition is allowed.
STATUS_BY_OUTCOME = {Outcome.CANCELLED: Status.CANCELLED}

#: The reason for a skipped package: as a script reports it, and if a hold added it to the exclusions.
EXCLUDED, EXCEPTION = "excluded", "exception"


@dataclass(frozen=True)
class OutputSize:
    """Bytes of an output in the result, and of what was received ``earlier`` while the script ran."""

    size: int
    earlier: int


@dataclass(frozen=True)
class Ingested:
    """The result of an upload: ``counts`` is False if an earlier result is kept; ``new`` is True for the first."""

    order: StoredOrder
    message: str
    counts: bool
    new: bool = False


def expected(tx: Tx, agent: HostAgent, order_id: str) -> StoredOrder:
    """Return the agent's patch order. Raises NotFound, or Forbidden for another agent's."""
    order = with_script(tx, agent, order_id)
    if order.kind != "patch":
        raise NotFound(f"There is no patch task '{order_id}'.")
    return order


def with_script(tx: Tx, agent: HostAgent, order_id: str) -> StoredOrder:
    """Return the agent's order that runs a script. Raises NotFound, or Forbidden for another agent's."""
    order = lifecycle.owned(tx, agent, order_id)
    if order.script_id is None and order.kind != "patch":
        raise NotFound(f"There is no task '{order_id}' that runs a script.")
    return order


def report_steps(tx: Tx, agent: HostAgent, order_id: str, steps: Sequence[Step], now: datetime) -> None:
    """Log which steps of a running job have begun or ended since the last report; ``steps`` are all of them.

    Raises NotFound, Forbidden, and Conflict where the result is known.
    """
    order = expected(tx, agent, order_id)
    if order.result is not None:
        raise Conflict(f"The task is {order.status}.", status=order.status)
    _emit_steps(tx, order, steps, _step_outcomes(tx, order), now)
    if any((step.name, step.outcome) == (WATCH, RUNNING) for step in steps):
        leases.make_room(tx, order, now)


def report_output(tx: Tx, agent: HostAgent, order_id: str, stream: str, size: int, now: datetime) -> None:
    """Log that an output has grown to ``size`` final bytes. Raises NotFound, Forbidden."""
    event_store.emit_output(tx, with_script(tx, agent, order_id), stream, size, now)


def _emit_rest(
    tx: Tx, order: StoredOrder, report: PatchReport | None, outputs: Mapping[str, OutputSize], now: datetime
) -> None:
    """Log a result's steps and output that were not reported yet; the output comes before the end of the script."""
    steps = report.steps if report else []
    script = next((place for place, step in enumerate(steps) if step.name == SCRIPT), len(steps))
    known = _step_outcomes(tx, order) if steps else {}
    begun = [replace(step, outcome=RUNNING) for step in steps[script : script + 1]]
    _emit_steps(tx, order, [*steps[:script], *begun], known, now)
    for stream, output in outputs.items():
        if output.size:
            event_store.emit_output(tx, order, stream, output.size, now, earlier=output.earlier)
    _emit_steps(tx, order, steps, known, now)


def _step_outcomes(tx: Tx, order: StoredOrder) -> dict[int, str]:
    """Return the outcome of each step that was logged, by its number."""
    found = event_store.of_order(tx, order.id, 0, 2 * MAX_STEPS, type_=STEP)
    return {event.data["number"]: event.data["outcome"] for event in found}


def _emit_steps(tx: Tx, order: StoredOrder, steps: Sequence[Step], known: dict[int, str], now: datetime) -> None:
    """Log steps that have begun or ended; ``known`` are the outcomes so far, and is updated."""
    found = []
    for number, step in enumerate(steps, 1):
        if known.get(number, RUNNING) != RUNNING or known.get(number) == step.outcome:
            continue
        known[number] = step.outcome
        step_data = {"number": number, "name": plain(step.name), "outcome": step.outcome, "started_at": step.started_at}
        if step.outcome != RUNNING:
            step_data |= {"reason": plain(step.reason), "duration_ms": step.duration_ms}
        found.append((STEP, step_data))
    event_store.emit_all(tx, order, found, now)


def identity_fields(order: StoredOrder, metadata: ResultMetadata) -> bytes:
    """Return the fields that identify a result: all except its baseline, and when and by whom it was sent.

    Raises OperationMismatch, and Fenced if another claim holds the lease.
    """
    if metadata.operation_id != order.id:
        raise OperationMismatch(
            f"The metadata is about '{metadata.operation_id[:64]}', the address about '{order.id}'."
        )
    leases.check(order, metadata.lease, metadata.claim)
    fields = asdict(metadata)
    for name in ("timestamp", "lease", "claim", "baseline"):
        del fields[name]
    return json.dumps(fields, sort_keys=True).encode()


def ingest(
    tx: Tx,
    agent: HostAgent,
    order_id: str,
    metadata: ResultMetadata,
    receipt: str,
    now: datetime,
    *,
    listed: bool = True,
    outputs: Mapping[str, OutputSize] = MappingProxyType({}),
) -> Ingested:
    """End an order with its result, whose files are in place under ``receipt``.

    Raises Fenced if another claim holds the lease. ``listed`` is False if the script printed no package list, so that a
    missing package means nothing.
    """
    order = expected(tx, agent, order_id)
    held = order.receipt
    if held == receipt:
        return Ingested(order, "Patch results uploaded successfully", counts=True)
    leases.check(order, metadata.lease, metadata.claim)
    to, outcome, reason = end_of(order, metadata)
    if held is not None or (to not in MOVES[Status(order.status)] and to != order.status):
        log.warning("second result", operation=order.id, held=order.outcome, refused=outcome)
        _release_target(tx, order, metadata, now)
        return Ingested(order, f"The task already ended as {order.status}; its first result is kept.", False)
    _emit_rest(tx, order, metadata.report, outputs, now)
    kept = _kept(order, metadata, receipt) | image.summary(order, metadata.report)
    kept |= updater.summary(order, metadata.report)
    if cause := _cleaned(caveats.why_unprotected(tx, order, metadata, outcome)):
        kept["unprotected"], reason = cause, f"{reason} {caveats.UNPROTECTED_LABEL}: {cause}".strip()
    changes = [_plain(change) for change in metadata.package_list]
    found = status_update.remember_installed(tx, order, metadata, now)
    if outcome in GOOD and (still_open := _left_open(tx, order)):
        to, outcome, reason = Status.FAILED, Outcome.PARTIAL, f"{still_open} {reason}".strip()
    if lost := _cleaned(caveats.what_is_lost(metadata.report, outcome)):
        kept["lost"] = lost
    if outcome in GOOD and (failed := _cleaned(caveats.what_has_failed(metadata.report))):
        kept["not_updated"] = failed
        reason = failed if outcome is Outcome.NOTHING_TO_DO else f"{failed} {reason}".strip()
    changes, found = _rated(tx, order, changes, found)
    # The packages of a release that the guest did not get or keep are no updates, and nor are older versions.
    is_void = (is_release_upgrade(order) or patch_downgrade.is_downgrade(order)) and outcome is not Outcome.OK
    is_void |= order.request_as(PatchSpec).is_only_regression_check
    found = found if is_void else remember_offered_versions(tx, order, changes, found, now)
    reason = f"{reason} {describe_version_limit(order, found)}".strip()
    body = None if found is None else _clean_report(found, order)
    end: dict[str, Any] = {"result": kept, "outcome": outcome.value, "reason": reason}
    end["verdict"] = patch_verdict.judge_order(replace(order, status=to, **end), body)
    ended = _end(tx, order, to, metadata, now, **end, silent_at=None)
    _release_target(tx, ended, metadata, now)
    patch_store.add_changes(tx, ended, changes)
    report = None
    if body is not None:
        patch_store.add_report(tx, ended, body, baseline_to_keep(tx, ended, metadata.baseline))
        report = restored(body)
    record_patch(tx, ended, changes, report)
    if not ended.request_as(PatchSpec).clone_only:  # a try says nothing about its guest
        _remember(tx, ended, metadata, changes if listed else None, report, now, is_void=is_void)
    return Ingested(ended, "Patch results uploaded successfully", counts=True, new=True)


def _remember(
    tx: Tx,
    ended: StoredOrder,
    metadata: ResultMetadata,
    changes: list[PackageChange] | None,
    report: PatchReport | None,
    now: datetime,
    *,
    is_void: bool,
) -> None:
    """Store what a result says about its target; ``changes`` is None if it has no list of packages."""
    if ended.guest_id is not None:  # a late result: the disk that it describes no longer has this VMID
        return
    if ended.request_as(PatchSpec).is_only_regression_check:  # no script has looked for updates
        recent_updates.remember_restarts(tx, ended)
        observe_result(tx, ended, report, now)
        wake_unverified_downgrades(tx, ended.team_id, status_update.place(tx, ended), now)
        return
    if patch_downgrade.is_search_step(ended):
        _remember_step(tx, ended, changes, report, now)
        return
    if patch_downgrade.is_undo(ended):
        _remember_undo(tx, ended, report, now)
        return
    if not is_void:
        package.remember(tx, ended, changes, now, report, status_update.inventory_of(tx, ended, report))
    hold_downgraded_versions(tx, ended, report, now)
    remember_snapshots(tx, ended, metadata.report, now)
    has_looked = (ended.status == Status.COMPLETED or ended.outcome == Outcome.PARTIAL) and not is_void
    is_complete = has_looked and changes is not None and package.covers_all_packages(ended)
    place = status_update.place(tx, ended)
    held = withholding.reasons(tx, ended.team_id, place) if ended.spec.mode == "dry-run" else {}
    status_update.remember(tx, ended, report, now, is_complete=is_complete, held=held)
    # Not on a node, which keeps a faulty kernel installed and pins the earlier one.
    if ended.vmid and is_complete and ended.spec.mode == "dry-run" and report and report.installed is not None:
        reopen_after_check(tx, place, ended.started_at or ended.created_at)
    recent_updates.remember_restarts(tx, ended)
    recent_updates.remember(tx, ended, report, now)
    if ended.spec.mode == "apply":
        failure_history.record(tx, ended, patch_verdict.of(ended))
    pinning.remember(tx, place, ended.request_as(PatchSpec), report)
    notice_undone_patches(tx, ended, now)
    observe_result(tx, ended, report, now)
    wake_unverified_downgrades(tx, ended.team_id, place, now)


def _remember_step(
    tx: Tx, step: StoredOrder, changes: list[PackageChange] | None, report: PatchReport | None, now: datetime
) -> None:
    """Store the versions and pins after a step of a search, which adds nothing to failures or observation periods."""
    package.remember(tx, step, changes, now, report, status_update.inventory_of(tx, step, report))
    remember_snapshots(tx, step, report, now)
    status_update.remember(tx, step, report, now, is_complete=False)
    recent_updates.remember_restarts(tx, step)
    remember_search_step(tx, step, report, now)
    pinning.remember(tx, status_update.place(tx, step), step.request_as(PatchSpec), report)


def _remember_undo(tx: Tx, task: StoredOrder, report: PatchReport | None, now: datetime) -> None:
    """Store what the repair after an earlier patch has changed. If it has failed, its rollout blames that patch."""
    package.remember(tx, task, None, now, report, status_update.inventory_of(tx, task, report))
    is_repaired = report is not None and report.end == StepEnd.DOWNGRADED
    if is_repaired:
        hold_downgraded_versions(tx, task, report, now)
    remember_snapshots(tx, task, report, now)
    status_update.remember(tx, task, report, now, is_complete=False)
    recent_updates.remember_restarts(tx, task)
    recent_updates.remember(tx, task, report, now)
    if is_repaired:
        failure_history.record(tx, task, patch_verdict.of(task))
    pinning.remember(tx, status_update.place(tx, task), task.request_as(PatchSpec), report)


def _left_open(tx: Tx, order: StoredOrder) -> str:
    """Return a sentence if a patch by CVE has not brought its fix; for the script, a missing update is no error."""
    cves = order.request_as(PatchSpec).cves if order.spec.mode == "apply" else []
    return cve.left_open(tx, cves, status_update.place(tx, order)) if cves else ""


def _rated(
    tx: Tx, order: StoredOrder, changes: list[PackageChange], report: PatchReport | None
) -> tuple[list[PackageChange], PatchReport | None]:
    """Mark the pending updates that advisories call fixes; a script knows only those of before its first check."""
    if report is None or not (names := set(cve.security_fixes(tx, status_update.place(tx, order)))):
        return changes, report
    pending = cve.rated(changes, names) if order.spec.mode == "dry-run" else changes
    return pending, replace(report, left=cve.rated(report.left, names))


def _release_target(tx: Tx, order: StoredOrder, metadata: ResultMetadata, now: datetime) -> None:
    """Release the target, unless the agent cannot know whether the script has ended, as on a cloned machine."""
    if not metadata.may_run:
        leases.release(tx, order, now)


def end_of(order: StoredOrder, metadata: ResultMetadata) -> tuple[Status, Outcome, str]:
    """Return the status, outcome and reason of a result.

    Agents that implement only the published agent API report just ``success``. If a result also has an outcome, the
    worse of the two counts.
    """
    known = {outcome.value: outcome for outcome in Outcome}
    stated, reason = known.get(metadata.outcome), _clean(metadata.reason)
    if metadata.outcome and stated is None:
        reason = f"The agent reported '{_clean(metadata.outcome)}'. {reason}".strip()
    if metadata.success and (stated is None or stated in GOOD):
        default = Outcome.OK if metadata.package_list else Outcome.NOTHING_TO_DO
        return Status.COMPLETED, stated or default, reason
    outcome = Outcome.SCRIPT_FAILED if stated is None or stated in GOOD else stated
    if outcome is Outcome.SCRIPT_FAILED and not reason:
        code = "a code other than 0" if metadata.exit_code is None else f"exit code {metadata.exit_code}"
        reason = f"The script ended with {code}; its stderr may show why."
    to = STATUS_BY_OUTCOME.get(outcome, Status.FAILED)
    possible = to in MOVES[Status(order.status)] or to == order.status
    return to if possible else Status.FAILED, outcome, reason


def _end(tx: Tx, order: StoredOrder, to: Status, metadata: ResultMetadata, now: datetime, **values: Any) -> StoredOrder:
    values["outputs_dropped_at"] = None
    if order.started_at is None:
        values["started_at"] = parse_reported(metadata.started_at)  # an invalid one must not cost the result
    if to != order.status:
        return lifecycle.move(tx, order, to, now, **values)
    return lifecycle.change(tx, order, updated_at=now, **values)


def _kept(order: StoredOrder, metadata: ResultMetadata, receipt: str) -> dict[str, Any]:
    return {
        "receipt": receipt,
        "duration": metadata.duration,
        "exit_code": metadata.exit_code,
        "timestamp": metadata.timestamp,
        "stdout_truncated": metadata.stdout_truncated,
        "stderr_truncated": metadata.stderr_truncated,
        "package_count": len(metadata.package_list),
        "history": _history(order),
    }


def _history(order: StoredOrder) -> list[dict[str, Any]]:
    if order.outcome is None:
        return []
    past = {"status": order.status, "outcome": order.outcome, "reason": order.reason}
    return [{**past, "at": stamp_optional(order.finished_at)}]


def _plain(change: PackageChange) -> PackageChange:
    return PackageChange(
        name=_clean(change.name),
        version=_clean(change.version),
        old_version=_clean(change.old_version),
        action=_clean(change.action),
        security=change.security,
        repository=_clean(change.repository),
        size=change.size,
    )


def _clean_report(report: PatchReport, order: StoredOrder) -> dict[str, Any]:
    """Return a report ready to store; scripts know only exclusions, the order knows which of them are holds."""
    spec = order.request_as(PatchSpec)
    held = {hold.name: hold.reason for hold in (*spec.held_back, *spec.holds)}
    left = [
        replace(package, why=EXCEPTION, reason=held[pattern])
        if package.why == EXCLUDED and (pattern := first_match(package.name, held))
        else package
        for package in report.left
    ]
    served = order.request_as(PatchSpec).served_storages
    cleaned: dict[str, Any] = _cleaned(asdict(replace(report, left=kept_back.explained(left), served_storages=served)))
    for stored, saved in zip(cleaned["evidence"], report.evidence, strict=True):
        stored["text"] = _cleaned_lines(saved.text)
    for stored, hook in zip(cleaned["hooks"], report.hooks, strict=True):
        stored["tail"] = _cleaned_lines(hook.tail)
    return cleaned


def _cleaned(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _cleaned(part) for name, part in value.items()}
    if isinstance(value, list):
        return [_cleaned(part) for part in value]
    if not isinstance(value, str):
        return value
    return masked(plain(value).encode("utf-8", "replace")).decode("utf-8", "replace")


def _cleaned_lines(log: str) -> str:
    lines = "\n".join(map(plain, log.split("\n")))
    return masked(lines.encode("utf-8", "replace")).decode("utf-8", "replace")


def _clean(text: str) -> str:
    # PostgreSQL rejects NUL in text.
    return text.replace("\0", "\N{REPLACEMENT CHARACTER}")
