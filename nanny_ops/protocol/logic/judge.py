"""The one function that decides how a patch has left its target.

It is pure, and lies below the control plane so that a migration can judge old rows.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Literal, Protocol, Self

import msgspec

from nanny_ops.protocol.application import WHY_LEFT
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.kernel_trial import KernelTrial
from nanny_ops.protocol.logic import health, not_running, order_end, step_end, trial_text
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.logic.waiting_updates import waiting_for
from nanny_ops.protocol.operation import GOOD, OPEN, Outcome, Status
from nanny_ops.protocol.patch_report import (
    INSTALLATION,
    LATENT,
    LEFT_FOR_NODE,
    NEXT_BOOT,
    REPLACEMENT_LEFT,
    SERVICE_LIST,
    SOURCE_FAULTS,
    PatchReport,
    ServiceChange,
    Suspect,
    restored,
)
from nanny_ops.protocol.pve import pending_changes
from nanny_ops.protocol.remedies import Reason, Remedies, Remedy
from nanny_ops.protocol.repair import DowngradedUpdate, Repair
from nanny_ops.protocol.text.clock import age_seconds, parse_reported, stamp_optional
from nanny_ops.protocol.verdict import CODES, DOWN, LEVELS, Breakage, LostFunction, TargetVerdict, VerdictReason

#: Characters of a detail, and names of a reason, that a verdict keeps; the order has the rest.
MAX_DETAIL, MAX_NAMES, MAX_LOSSES = 1000, 50, 10
#: Reasons for which a package is left as somebody has asked, or only for a while.
_LEFT_AS_ASKED = frozenset(
    {"held", "pinned", "excluded", "exception", "phased", "too_new", "not_selected", "not_security", "downgraded"}
)
#: Reasons for which the image of a service is left that need somebody to act.
_IMAGE_TROUBLE = frozenset(
    {"files_missing", "files_differ", "files_unread", "no_compose", "outside_data", "major_version", "no_room"}
    | {"not_pulled", "failed", "not_reached", "untested", "age_unknown", "not_kept", "damaged", "unprotected"}
)
_INSTALLED = frozenset({*GOOD, Outcome.PARTIAL})
#: Ends of a guest that turns out to be left alone.
_LEFT_ALONE = frozenset({StepEnd.APPLIANCE, StepEnd.AGENT_RESTRICTED})
_ROLLBACKS = frozenset({Outcome.ROLLED_BACK, Outcome.ROLLBACK_FAILED})
#: Outcomes of a script that has run, and may have changed packages without listing them.
_UNLISTED = frozenset({Outcome.SCRIPT_FAILED, Outcome.BAD_OUTPUT, Outcome.ROLLBACK_FAILED, Outcome.AGENT_ERROR})


class OrderRow(Protocol):
    """The columns of an order that a verdict depends on."""

    @property
    def id(self) -> str:
        """Its ID."""

    @property
    def kind(self) -> str:
        """Its kind."""

    @property
    def status(self) -> str:
        """Its status."""

    @property
    def outcome(self) -> str | None:
        """Its outcome, once it has ended."""

    @property
    def reason(self) -> str:
        """Its reason."""

    @property
    def request(self) -> Mapping[str, Any]:
        """What was ordered, as stored."""

    @property
    def result(self) -> Mapping[str, Any] | None:
        """Its result, as stored."""

    @property
    def started_at(self) -> datetime | None:
        """When it began."""


@dataclass(frozen=True, kw_only=True)
class OrderFacts:
    """What an order was asked to do, and how it has ended."""

    id: str = ""
    status: str = Status.COMPLETED
    outcome: str = Outcome.OK
    reason: str = ""
    end: StepEnd = StepEnd.DONE
    started_at: datetime | None = None
    #: Whether it has begun; an agent of the first release sends a result without saying so before.
    began: bool = True
    applies: bool = True
    has_probes: bool = False
    package_count: int = 0
    #: Why it ran without the snapshot or backup that it asked for.
    unprotected: str = ""
    #: Why it has not updated the images that it was asked to.
    images_obstacle: str = ""
    #: Why it has not run the updaters that it was asked to.
    updaters_obstacle: str = ""
    report: PatchReport = field(default_factory=PatchReport)
    #: Of a node's reboot: the trial boot of its new kernel.
    trial: KernelTrial | None = None
    #: What it has kept before a downgrade or a rollback.
    kept_states: list[KeptState] = field(default_factory=list)
    #: The part of its reason that says what to do for a guest that its failed rollback has left locked.
    way_out: str = ""

    @classmethod
    def of(cls, order: OrderRow, report: Mapping[str, Any] | None = None) -> Self:
        """Read a stored order with its stored report."""
        result = order.result or {}
        facts = cls(
            id=order.id,
            status=order.status,
            outcome=order.outcome or (Outcome.OK if order.status == Status.COMPLETED else Outcome.UNKNOWN),
            reason=order.reason,
            started_at=order.started_at,
            began=order.started_at is not None or bool(result),
            applies=order.request.get("mode") == "apply",
            has_probes=bool(order.request.get("probes")),
            package_count=result.get("package_count") or 0,
            unprotected=result.get("unprotected", ""),
            images_obstacle=result.get("images_obstacle", ""),
            updaters_obstacle=result.get("updaters_obstacle", ""),
            report=restored(report or {}),
            trial=KernelTrial(**result["trial"]) if result.get("trial") else None,
        )
        kept = [*facts.report.kept_states, *msgspec.convert(result.get("kept_states") or [], list[KeptState])]
        end, way_out = facts._name_end(order.kind, result), facts.report.way_out or result.get("way_out", "")
        return replace(facts, end=end, kept_states=list(dict.fromkeys(kept)), way_out=way_out)

    @property
    def has_repaired(self) -> bool:
        """Return whether its downgrades have ended a failure."""
        return self.end is StepEnd.DOWNGRADED or bool(self.report.mended_by())

    def without_way_out(self, text: str) -> str:
        """Return a text that quotes its reason, for a record that shows the way out as an action."""
        return text.replace(f" {self.way_out}", "") if self.way_out else text

    def _name_end(self, kind: str, result: Mapping[str, Any]) -> StepEnd:
        if not self.began:
            return order_end.of_unbegun(self.outcome)
        if kind == "reboot":
            return order_end.of_reboot(self.outcome, result.get("end", ""))
        if kind == "rollback":
            return order_end.of_rollback(self.outcome)
        return order_end.of_patch(self.outcome, self.report)


@dataclass(frozen=True, kw_only=True)
class Facts:
    """What is known of a target. A single order has only ``patch``; the rest comes from a rollout or a maintenance."""

    patch: OrderFacts | None = None
    reboot: OrderFacts | None = None
    #: The latest dry run that has looked at the target after its patch, and a rollback that was ordered after that.
    probe: OrderFacts | None = None
    rollback: OrderFacts | None = None
    #: The task that was to downgrade the updates after a later check had failed.
    undo: OrderFacts | None = None
    #: The dry run that has looked once more before the report.
    recheck: OrderFacts | None = None
    #: Why a recheck that was due has no order.
    recheck_obstacle: str = ""
    #: Of a single order: whether a parent has placed it, which then answers for the reboot.
    has_parent: bool = False
    reboot_rule: str = "never"
    #: As of a rollout's target; ``state`` is empty for a single order.
    state: str = ""
    step: str = "patch"
    outcome: str = ""
    reason: str = ""
    #: What a target that was found broken is waiting for; a person may have paused its rollout meanwhile.
    awaits: Literal["", "rollback", "check"] = ""


def judge(facts: Facts) -> TargetVerdict:
    """Return the verdict on a target."""
    patch = facts.patch
    if patch is None or not _has_happened(facts, patch):
        reason = _without_patch(facts)
        unknown = reason.entry.level in DOWN or (reason.code == "running" and facts.step == "patch")
        return TargetVerdict(level=reason.entry.level, reasons=[reason], changed=None if unknown else False)
    facts = _with_last_check(facts)
    undone = patch.outcome in _ROLLBACKS or facts.outcome in _ROLLBACKS or bool(patch.report.rolled_back)
    reasons = [*_of_rollback(facts, patch)] if undone else [*_of_patch(facts, patch)]
    if patch.report.rehearsal is not None and patch.report.rehearsal.left:
        reasons.append(_reason("clone_left", patch.report.rehearsal.left))
    if patch.report.lock_left:
        reasons.append(_reason("lock_left", patch.report.lock_left))
    changes = patch.report.applied_changes or patch.report.pending_changes
    if changes and (patch.report.rolled_back or _was_rolled_back_by_order(facts)):
        reasons.append(_reason("pending_discarded", pending_changes.listed(changes)))
    reasons += _of_clients(patch.report)
    if not undone and any(reason.entry.level == "degraded" for reason in reasons):
        reasons += _of_way_back(patch.report)
    by_code = {reason.code: reason for reason in reasons}
    reasons = sorted(by_code.values(), key=lambda reason: LEVELS.index(reason.entry.level))
    level = reasons[0].entry.level if reasons else "success"
    has_broken = undone or level == "degraded" or Outcome.REHEARSAL_FAILED in by_code
    discarded = _discarded(facts, patch) if undone else None
    return TargetVerdict(
        level=level,
        reasons=reasons,
        changed=_changed(patch, reasons),
        breakage=_breakage(facts, patch) if has_broken or patch.report.failed_packages() else None,
        discarded_seconds=discarded,
        discarded_from=None if discarded is None else stamp_optional(_snapshot_time(patch.report)),
        repair=_repair(facts, patch, is_rolled_back=undone),
        kept_states=[state for order in (patch, facts.undo, facts.rollback) if order for state in order.kept_states],
    )


def _with_last_check(facts: Facts) -> Facts:
    """Return the facts whose ``probe`` is the last check that has a result."""
    # A look that is being repeated has decided nothing yet.
    probe = None if facts.state in {"pending", "running"} else facts.probe
    probe, recheck = probe if probe and probe.status not in OPEN else None, facts.recheck
    if (undo := facts.undo) is not None and undo.has_repaired:
        probe, recheck = _unless_before(probe, undo) or undo, _unless_before(recheck, undo)
    has_rechecked = recheck is not None and recheck.report.watch is not None
    return replace(facts, probe=recheck if has_rechecked else probe, recheck=recheck)


def _unless_before(check: OrderFacts | None, undo: OrderFacts) -> OrderFacts | None:
    is_older = check is not None and check.started_at and undo.started_at and check.started_at <= undo.started_at
    return None if is_older else check


def _repair(facts: Facts, patch: OrderFacts, *, is_rolled_back: bool) -> Repair | None:
    """Return the remedies of the last task that has considered any."""
    order = next((one for one in (facts.undo, patch) if one and (one.report.remedies or one.has_repaired)), None)
    if is_rolled_back and facts.undo is None and _failed_start(facts):
        return Repair(remedies=Remedies(last=Remedy.ROLL_BACK.value, reason=Reason.NOT_RUNNING.value))
    if order is None:
        return None
    report = order.report
    repair = Repair(task_id=order.id, remedies=replace(report.remedies or Remedies(), reversible=[]))
    if is_rolled_back:
        return repair
    repair = replace(repair, downgraded=[*_downgraded(patch.report if order is not patch else PatchReport(), report)])
    if not order.has_repaired:
        return repair
    failed_check = next((step.reason for step in report.steps if step.name == "probe"), "")
    symptom = _sentence(lost) if (lost := report.losses()) else failed_check
    repair = replace(repair, has_worked=True, symptom=symptom[:MAX_DETAIL])
    evidence = next((item for item in report.evidence if item.line), None)
    return replace(repair, log_line=evidence.line, log_source=evidence.subject) if evidence else repair


def _downgraded(*reports: PatchReport) -> Iterator[DowngradedUpdate]:
    for update in {one.source: one for report in reports for one in report.downgraded}.values():
        if first := next((one for one in update.updated), next(iter(update.packages), None)):
            yield DowngradedUpdate(source=update.source, version=first.version, old_version=first.old_version)


def _has_happened(facts: Facts, patch: OrderFacts) -> bool:
    """Return whether the patch is what the verdict is about, and not an attempt that is repeated or was given up."""
    if patch.status in OPEN or (not patch.began and patch.outcome in {Outcome.CANCELLED, Outcome.EXPIRED}):
        return False
    if facts.step == "patch" and patch.end in _LEFT_ALONE:
        return False
    if facts.step != "patch" or facts.state in {"", "succeeded", "failed"}:
        return True
    if facts.state == "missed":  # it has, if only its reboot was left out as futile
        return facts.outcome == Outcome.PARTIAL and not step_end.was_prevented(patch.end)
    return facts.state == "skipped" and patch.applies and bool(patch.package_count)


def _without_patch(facts: Facts) -> VerdictReason:
    patch, state = facts.patch, facts.state
    if not state and patch is not None:
        if patch.status in OPEN:
            return _reason("running" if patch.status == Status.RUNNING else "queued")
        is_skipped = patch.outcome == Outcome.CANCELLED or patch.end in _LEFT_ALONE
        return _reason("skipped" if is_skipped else patch.outcome, patch.reason)
    if state in {"", "pending", "running"}:
        return _reason("running" if state == "running" else "queued")
    if state == "skipped":
        return _reason("skipped", facts.reason)
    if state == "missed" and patch is not None and not patch.applies and patch.report.cautions_of(NEXT_BOOT):
        return _reason("kernel_withheld", patch.report.caution_text(NEXT_BOOT))
    # A target that has succeeded has a patch, unless retention has deleted the order.
    return _reason(facts.outcome if facts.outcome and facts.outcome not in GOOD else Outcome.UNKNOWN, facts.reason)


def _of_patch(facts: Facts, patch: OrderFacts) -> Iterator[VerdictReason]:
    if patch.outcome not in GOOD:
        yield _of_outcome(patch)
    if repairs := [one.report for one in (patch, facts.undo) if one and one.has_repaired]:
        yield _reason("downgraded", names=(one.source for one in _downgraded(*repairs)))
    if patch.outcome != Outcome.UNHEALTHY:
        yield from _of_unproven(facts, patch)
        yield from _of_health(facts, patch)
    yield from _of_later_steps(facts, patch)
    if facts.recheck is not None and facts.recheck.status not in OPEN:
        yield from _of_recheck(facts.recheck, patch)
    elif facts.recheck_obstacle:
        yield _reason("not_rechecked", facts.recheck_obstacle)
    if patch.unprotected:
        yield _reason("no_protection", patch.unprotected)
    if patch.outcome in _INSTALLED and (patch.applies or facts.state):
        yield from _of_reboot(facts, patch)
        if _lacks_check_after_reboot(facts, patch):
            yield _reason("not_watched")
        yield from _of_cautions(patch.report)
    if patch.outcome in _INSTALLED and patch.applies:
        yield from _of_rest(facts, patch)


def _of_outcome(order: OrderFacts) -> VerdictReason:
    if order.end is StepEnd.MOVED:
        return _reason("moved", order.reason)
    if order.end is StepEnd.AGENT_SILENT:
        return _reason("health_unknown", order.reason)
    cut_off = order.began and order.outcome in {Outcome.CANCELLED, Outcome.EXPIRED}
    lacking = [package.name for package in order.report.left if package.why in {"not_fetched", "failed"}]
    if order.outcome in {Outcome.PARTIAL, Outcome.SCRIPT_FAILED} and not order.report.failed_packages():
        return _reason(order.outcome, order.reason, lacking)
    return _reason("interrupted" if cut_off else order.outcome, order.reason)


def _of_rollback(facts: Facts, patch: OrderFacts) -> Iterator[VerdictReason]:
    # The rollout has the last word if it has ordered the rollback, or the check after it.
    is_ordered = facts.outcome in _ROLLBACKS and (patch.outcome not in _ROLLBACKS or facts.rollback is not None)
    outcome, detail = (facts.outcome, facts.reason) if is_ordered else (patch.outcome, patch.reason)
    probes = patch.report.probes
    was_healthy = {probe.name for probe in probes if probe.stage == "before" and probe.healthy}
    after = [probe for probe in probes if probe.stage == "after_rollback" and probe.name in was_healthy]
    if failing := [probe for probe in after if probe.healthy is False]:
        yield _reason(Outcome.ROLLBACK_FAILED, failing[0].reason, (probe.name for probe in failing))
    elif unsure := [probe for probe in after if probe.healthy is None]:
        yield _reason("health_unknown", unsure[0].reason)
    if (rollback := facts.rollback or patch).way_out:
        yield _reason("way_out", rollback.way_out)
    detail = rollback.without_way_out(detail)
    yield _reason(outcome if outcome in _ROLLBACKS else Outcome.ROLLED_BACK, detail)


def _of_way_back(report: PatchReport) -> Iterator[VerdictReason]:
    """Yield what an admin has to know to take a guest back that has stayed broken."""
    shield = report.protection
    if report.snapshot_name() and (why := report.why_no_rollback()):
        yield _reason("serves_storage" if report.served_storages else "state_outside", why)
    elif shield is not None and shield.kind == "backup" and shield.kept and not shield.removed_since:
        if shield.restore_command:
            advice = (
                "A backup was taken before the patch; "
                f"to restore the backup, run '{shield.restore_command}' on the guest's node. {shield.restore_losses}"
            )
        else:
            advice = (
                f"A backup was taken before the patch ({shield.name}); "
                "restoring the backup in Proxmox VE deletes the guest's snapshots and all newer data."
            )
        yield _reason("restorable", advice)


def _of_health(facts: Facts, patch: OrderFacts) -> Iterator[VerdictReason]:
    """Yield what the comparisons with the state before the patch have found; a later one replaces the first."""
    first, later = patch.report, facts.probe.report if facts.probe else None
    if later is not None and later.watch is not None and later.watch.result == "unknown":
        yield _reason("health_unknown", later.watch.reason)
    elif later is not None and (later.watch is not None or later.service_changes is not None):
        known = {change.name for change in _losses(first) if change.how not in LATENT}
        yield from _of_losses([change for change in _losses(later) if change.name in known], "service_lost")
        if new := [change for change in _losses(later) if change.name not in known]:
            yield from _of_losses(new, "failed_later")
        elif not _losses(later) and later.watch is not None and later.watch.result != "healthy":
            yield _reason("failed_later", later.watch.reason)
        return
    yield from _of_losses(_losses(first), "service_lost")
    if patch.end is StepEnd.OUT_OF_SIGHT and facts.state in {"pending", "running"}:
        return  # its rollout is about to check it
    if (watch := first.watch) is None or watch.result == "healthy":
        return
    if watch.result not in {"broken", "degraded"}:
        yield _reason("health_unknown", watch.reason)
    elif not _losses(first):
        yield _reason("service_lost", watch.reason)


def _of_unproven(facts: Facts, patch: OrderFacts) -> Iterator[VerdictReason]:
    """Yield the probes that could not run before the patch and have not passed since, so that they prove nothing."""
    later = facts.probe.report.probes if facts.probe else []
    after = [*(probe for probe in patch.report.probes if probe.stage == "after"), *later]
    failing = {probe.name for probe in after} - {probe.name for probe in after if probe.healthy}
    before = [probe for probe in patch.report.probes if probe.stage == "before" and probe.name in failing]
    if unread := [probe for probe in before if probe.healthy is None]:
        yield _reason("health_unknown", unread[0].reason, (probe.name for probe in unread))


def _of_losses(lost: list[ServiceChange], code: str) -> Iterator[VerdictReason]:
    for its_code, is_latent in ((code, False), ("would_not_start", True)):
        if changes := [change for change in lost if (change.how in LATENT) is is_latent]:
            only_checks = all(change.kind == "check" for change in changes)
            names = (change.name for change in changes)
            yield _reason("check_worse" if only_checks else its_code, _sentence(changes), names)


def _of_later_steps(facts: Facts, patch: OrderFacts) -> Iterator[VerdictReason]:
    """Yield what a rollout or a maintenance has found after the patch, or still has to do."""
    state = facts.state
    if state in {"pending", "running"}:
        if facts.awaits:
            yield _reason("down_after_patch" if facts.awaits == "rollback" else "health_unknown", facts.reason)
        yield _reason("running" if state == "running" else "queued")
    elif facts.step == "patch":
        if state == "missed":
            yield _reason("wrong_kernel", facts.reason)
    elif state in {"skipped", "missed"} and facts.step == "probe":
        yield _reason("not_verified", facts.reason)
    elif state == "failed" and facts.outcome not in GOOD:
        yield from _of_later_failure(facts, patch)


def _lacks_check_after_reboot(facts: Facts, patch: OrderFacts) -> bool:
    """Return whether the node has left its watch to after the reboot, and no check has made up for that."""
    report, reboot = patch.report, facts.reboot
    if report.watch is None or (facts.probe is not None and facts.probe.report.watch is not None):
        return False
    if _was_rebooted(facts):
        return (facts.state, facts.step) == ("succeeded", "probe")  # a maintenance checks its node without that step
    # It watches at once if it expects no reboot, and also the server of a storage.
    if report.cautions_of(NEXT_BOOT) or report.found == "stopped" or report.served_storages:
        return False
    is_refused = facts.state == "failed" and reboot is not None and step_end.was_prevented(reboot.end)
    return facts.step == "reboot" and (is_refused or facts.state in {"missed", "skipped"})


def _of_recheck(recheck: OrderFacts, patch: OrderFacts) -> Iterator[VerdictReason]:
    """Yield what a recheck has found beside its comparison of services, or why it has not compared them."""
    if recheck.report.watch is None:
        yield _reason("not_rechecked", recheck.reason if recheck.outcome not in GOOD else "")
    if (watch := recheck.report.watch) and watch.restarted and watch.result == "healthy":
        yield _reason("restarted_later", names=watch.restarted)
    passed = {probe.name for probe in patch.report.probes if probe.stage == "after" and probe.healthy}
    failing = [probe for probe in recheck.report.probes if probe.healthy is False and probe.name in passed]
    if failing and not _losses(recheck.report):
        yield _reason("failed_later", failing[0].reason, (probe.name for probe in failing))


def _of_later_failure(facts: Facts, patch: OrderFacts) -> Iterator[VerdictReason]:
    """Yield why a target has failed at its reboot or afterwards, unless the comparison of its services says so."""
    reboot, probe = facts.reboot, facts.probe
    if reboot is not None and reboot.trial is not None and reboot.trial.is_unconfirmed:
        yield trial_text.reason(reboot.trial)
    elif facts.step == "reboot" and reboot is not None and step_end.is_broken(reboot.end):
        yield _reason("down_after_patch", facts.reason)
    elif facts.step == "reboot" and reboot is not None and reboot.outcome != Outcome.TARGET_STOPPED:
        yield _of_outcome(reboot)
    elif facts.outcome == Outcome.PARTIAL and probe is None:  # the kernel is checked before the probes
        yield _reason("wrong_kernel", facts.reason)
    elif facts.outcome in {Outcome.UNHEALTHY, Outcome.TARGET_STOPPED}:
        watch = probe.report.watch if probe else None
        if probe is None or not (_losses(probe.report) or (watch and watch.result != "healthy")):
            yield _reason("down_after_patch", facts.reason)
    elif facts.outcome != patch.outcome:
        yield _reason(facts.outcome or Outcome.UNKNOWN, facts.reason)


def _of_reboot(facts: Facts, patch: OrderFacts) -> Iterator[VerdictReason]:
    report = patch.report
    if facts.has_parent or facts.state in {"pending", "running"} or _was_rebooted(facts):
        return
    foreseen = report.caution_text(NEXT_BOOT)
    refused = facts.reboot if facts.reboot and facts.reboot.end is StepEnd.NEXT_BOOT_UNSAFE else None
    if foreseen:  # the node has watched the services at once, since it did not expect a reboot
        yield _reason("next_boot", refused.reason if refused else foreseen)
    elif report.found == "stopped":
        return
    elif facts.step == "reboot" and facts.state in {"missed", "skipped"}:
        if refused:
            yield _reason("next_boot", refused.reason)
        else:
            yield _reason("reboot_required", facts.reason, report.reboot_why)
    elif report.reboot_required:
        yield _reason("reboot_required", names=report.reboot_why)
    elif waiting := _waiting_for_reboot(report):
        yield _reason("reboot_required", names=waiting)
    elif report.reboot_required is None and facts.reboot_rule == "if-required" and _changed(patch, []):
        yield _reason("reboot_unknown")


def _waiting_for_reboot(report: PatchReport) -> list[str]:
    """Return the services that run old code until a reboot, although no package asks for a reboot."""
    postponed = [service.name for service in report.stale if service.why == "reboot"]
    return postponed or [f"Ceph's {daemon}" for daemon in not_running.ceph_daemons(report.services)]


def _of_clients(report: PatchReport) -> Iterator[VerdictReason]:
    """Yield the clients that need a look; one that the update has broken is a loss of the target."""
    for result, code in (("unwell", "client_unwell"), ("unknown", "client_unchecked")):
        if clients := [one for one in report.clients if one.result == result]:
            yield _reason(code, " ".join(f"{one.name}: {one.reason}" for one in clients), (one.name for one in clients))


def _of_cautions(report: PatchReport) -> Iterator[VerdictReason]:
    """Yield the warnings of the script that keep updates away until somebody acts; each has its own remedy."""
    for code in (*SOURCE_FAULTS, LEFT_FOR_NODE):
        if text := report.caution_text(code):
            yield _reason(code, text)
    if left := report.cautions_of(REPLACEMENT_LEFT):
        yield _reason(REPLACEMENT_LEFT, report.caution_text(REPLACEMENT_LEFT), (caution.package for caution in left))


def _of_rest(facts: Facts, patch: OrderFacts) -> Iterator[VerdictReason]:
    """Yield what remains to do after a patch that has run to its end."""
    report, changed = patch.report, _changed(patch, [])
    if report.release_upgrade is not None and (to_do := report.release_upgrade.to_do):
        yield _reason("upgrade_to_do", " ".join(check.text for check in to_do), (check.name for check in to_do))
    stale = [service.name for service in report.stale if service.why in {"failed", "still_stale"}]
    if stale and not _was_rebooted(facts):
        yield _reason("restart_required", names=stale)
    if of_vendors := [package.name for package in report.left if package.why == "unprotected"]:
        yield _reason("vendor_updates_left", names=of_vendors)
    waiting = set(of_vendors)  # these have a reason of their own, and so has what needs them
    if report.cautions_of(LEFT_FOR_NODE):
        waiting |= {package.name for package in report.left if package.why == "node"}
    left = [package for package in report.left if package.name not in waiting and waiting.isdisjoint(package.needs)]
    if fixes := [package for package in left if package.security and package.why != "not_selected"]:
        holds = "; ".join(f"{package.name} is held: {package.reason}" for package in fixes if package.reason)
        yield _reason("security_updates_left", holds.replace(".; ", "; "), (package.name for package in fixes))
    as_asked = {package.name for package in left if package.why in _LEFT_AS_ASKED}
    as_asked |= waiting_for(as_asked, left)
    withheld = [package.name for package in left if package.name not in as_asked]
    if withheld and not patch.package_count and not report.cautions_of(REPLACEMENT_LEFT):
        yield _reason("updates_withheld", names=withheld)
    yield from _beside_packages(patch)
    checks = [change for change in report.service_changes or () if change.kind == "check" and not change.lost]
    if critical := [change.name for change in checks if change.how == "failed"]:
        yield _reason("check_failing", names=critical)
    later = facts.probe.report.probes if facts.probe else []
    probes = [*(probe for probe in report.probes if probe.stage == "after"), *later]
    is_verified = report.watch is not None or any(probe.healthy for probe in probes)
    if patch.has_probes and changed and not is_verified and not any(_of_unproven(facts, patch)):
        yield _reason("not_verified", probes[0].reason if probes else "", (probe.name for probe in probes))


def _beside_packages(patch: OrderFacts) -> Iterator[VerdictReason]:
    """Yield the images and the applications that a patch was to update, and could not."""
    report = patch.report
    if images := [item for item in report.images if item.why in _IMAGE_TROUBLE]:
        causes = dict.fromkeys(f"{item.project}: {WHY_LEFT.get(item.why, item.why)}" for item in images)
        yield _reason("images_left", f"{'; '.join(causes)}.", (item.image for item in images))
    elif patch.images_obstacle:
        yield _reason("images_left", patch.images_obstacle)
    if failed := [item for item in report.updater_results if item.needs_attention]:
        details = " ".join(f"{item.headline()}: {item.cause()}" for item in failed)
        yield _reason("application_not_updated", details, (item.name for item in failed))
    elif patch.updaters_obstacle:
        yield _reason("application_not_updated", patch.updaters_obstacle)


def _was_rolled_back_by_order(facts: Facts) -> bool:
    return facts.rollback is not None and facts.rollback.end is StepEnd.ROLLED_BACK_UNCHECKED


def _was_rebooted(facts: Facts) -> bool:
    if (reboot := facts.reboot) is None or reboot.status in OPEN:
        return False
    return reboot.outcome in GOOD or (reboot.trial is not None and reboot.trial.is_unconfirmed)


def _changed(patch: OrderFacts, reasons: list[VerdictReason]) -> bool | None:
    codes = {reason.code for reason in reasons}
    if not patch.applies or Outcome.ROLLED_BACK in codes or step_end.was_prevented(patch.end):
        return False
    if Outcome.ROLLBACK_FAILED in codes:
        return None
    if patch.package_count or patch.outcome == Outcome.OK:
        return True
    is_known = patch.outcome in GOOD or (patch.outcome not in _UNLISTED and _of_outcome(patch).entry.level != "unknown")
    return False if is_known else None


def _breakage(facts: Facts, patch: OrderFacts) -> Breakage | None:
    """Return what broke by the last look that has found anything; None if no look has."""
    reports = [order.report for order in (facts.probe, patch) if order is not None]
    what = next(filter(None, map(_what_broke, reports)), "")
    if not (what := _failed_start(facts) or what):
        return None
    evidence = next((item for report in reports for item in report.evidence if item.line), None)
    losses = next(filter(None, map(_losses, reports)), [])[:MAX_LOSSES]
    lost = [LostFunction(kind=one.kind, name=one.name, how=one.how) for one in losses]
    found = Breakage(what=what[:MAX_DETAIL], lost=lost)
    if evidence is not None:
        found = replace(found, subject=evidence.subject, line=evidence.line)
    if changes := patch.report.suspected_changes:
        return replace(found, changes=changes)
    untested = [Suspect(name=name, why="untested") for name in patch.report.untested]
    suspects = next((report.suspects for report in reports if report.suspects and not report.mended_by()), untested)
    if not suspects:
        return found
    first, *others = suspects
    alike = [other.name for other in others if other.why == first.why][:MAX_NAMES]
    return replace(found, package=first.name, version=first.version, why=first.why, alike=alike)


def _failed_start(facts: Facts) -> str:
    """Return sentences on a target that was last seen unable to start after its patch; empty for any other."""
    if facts.probe is not None:
        return facts.probe.reason if facts.probe.end is StepEnd.DID_NOT_START else ""
    if facts.reboot is not None and step_end.is_broken(facts.reboot.end):
        return f"The system did not come back after the reboot. {facts.reboot.reason}".strip()
    return ""


def _what_broke(report: PatchReport) -> str:
    if report.rehearsal is not None and report.rehearsal.result == "broken":
        return f"On the clone: {report.rehearsal.reason}"
    stopped_at = ", ".join(item.subject for item in report.evidence if item.kind == INSTALLATION)
    sentences = [f"The installation stopped at {stopped_at}."] if stopped_at else []
    sentences += [line for item in report.evidence if item.kind == SERVICE_LIST for line in item.lines()]
    return " ".join(filter(None, [*sentences, what_is_unwell(report)]))


def what_is_unwell(report: PatchReport) -> str:
    """Return sentences on the losses or the failed probes in a report; empty without any."""
    if lost := _losses(report):
        return _sentence(lost)
    if report.watch is not None and report.watch.result in {"broken", "degraded"}:
        return report.watch.reason
    excused = health.excused_by(report)
    failing = [probe for probe in report.probes if probe.stage == "after" and not probe.healthy]
    return " ".join(f"The probe {probe.name} failed. {probe.reason}" for probe in failing if probe.name not in excused)


def _discarded(facts: Facts, patch: OrderFacts) -> int | None:
    rollback = facts.rollback
    if rollback is None or rollback.outcome not in GOOD:
        return patch.report.discarded_seconds
    made_at = _snapshot_time(patch.report)
    return age_seconds(made_at, rollback.started_at) if made_at and rollback.started_at else None


def _snapshot_time(report: PatchReport) -> datetime | None:
    """Return the time from which the node counts the discarded seconds."""
    step_began = next((step.started_at for step in report.steps if step.name == "protect"), "")
    return parse_reported((report.protection.made_at if report.protection else "") or step_began)


def _losses(report: PatchReport) -> list[ServiceChange]:
    return [change for change in report.service_changes or () if change.lost]


def _sentence(changes: list[ServiceChange]) -> str:
    return "; ".join(change.text.removesuffix(".") or change.name for change in changes) + "."


def _reason(code: str, detail: str = "", names: Iterable[str] = ()) -> VerdictReason:
    if code not in CODES:
        code, detail = Outcome.UNKNOWN, f"The result is '{code}'. {detail}"
    # The reason of a failed rollback has the commands that bring the guest back, and none may be cut.
    kept = detail if code in {Outcome.ROLLBACK_FAILED, "way_out"} else detail[:MAX_DETAIL]
    return VerdictReason(code=str(code), names=list(dict.fromkeys(names))[:MAX_NAMES], detail=kept.strip())
