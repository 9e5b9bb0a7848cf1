"""What has happened to each target, from its orders and from what its rollout or node maintenance knows of it."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store.patch_status_store import host_key
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.maintenance import verdict as maintenance_verdict
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports.store import Change, Child
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.rollouts import recheck
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.update_status.package import GONE
from nanny_ops.protocol.action import OfferedAction
from nanny_ops.protocol.logic import patch_facts, target_key
from nanny_ops.protocol.logic.judge import Facts, judge
from nanny_ops.protocol.logic.waiting_updates import removal_command
from nanny_ops.protocol.operation import GOOD, OPEN, Outcome, Status
from nanny_ops.protocol.patch_report import restored
from nanny_ops.protocol.report import ReportTarget
from nanny_ops.protocol.verdict import DOWN, TargetVerdict, VerdictReason


class Result(StrEnum):
    """What was done to a target, in the order of a title; the verdict says how well. Programs read the values."""

    PATCHED = "patched"
    CHECKED = "checked"
    REBOOTED = "rebooted"
    ROLLED_BACK = "rolled back"
    FAILED = "failed"
    FAILED_LATER = "failed after the patch"
    REFUSED = "refused"
    PARTLY_DONE = "partly done"
    NOT_REBOOTED = "patched but not rebooted"
    LEFT_OUT = "left out"
    CANCELLED = "cancelled"
    UNCHANGED = "unchanged"
    STILL_RUNNING = "still running"
    NOT_FINISHED = "not finished"
    NOT_STARTED = "not started"
    SKIPPED = "skipped"


#: The results of targets whose orders have all succeeded.
DONE = frozenset({Result.PATCHED, Result.CHECKED, Result.REBOOTED, Result.UNCHANGED})
_BY_OUTCOME: dict[str | None, Result] = {
    Outcome.ROLLED_BACK: Result.ROLLED_BACK,
    Outcome.REFUSED: Result.REFUSED,
    Outcome.PARTIAL: Result.PARTLY_DONE,
    Outcome.CANCELLED: Result.CANCELLED,
}
#: The result by the state of a target whose orders were all prevented.
_WITHOUT_PATCH = {"pending": Result.NOT_STARTED, "missed": Result.LEFT_OUT, "skipped": Result.SKIPPED}
#: Reasons for which a selection leaves a target out as intended.
_INTENDED = frozenset({"excluded", "stopped", "template", "gone", "window"})
#: The verdict of a target that a plan has left out, by its result.
_CODES = {Result.SKIPPED: "skipped", Result.REFUSED: "refused", Result.LEFT_OUT: "left_out"}


@dataclass
class _Facts:
    """A target; ``state`` and ``step`` as in a rollout, and empty for an order that an agent holds."""

    name: str
    target: str
    node: str
    state: str = ""
    step: str = "patch"
    outcome: str = ""
    reason: str = ""
    patch: Child | None = None
    reboot: Child | None = None
    verdict: TargetVerdict | None = None
    #: Whether it was checked again before the report; None if no target was, or it had been checked just before.
    rechecked: bool | None = None
    #: After tries: the patch and the reboot that tell how it is now, and the other patches whose updates it has kept.
    decisive: Sequence[str] = ()
    kept: Sequence[str] = ()
    #: Whether one of those others has had a reboot.
    was_rebooted: bool = False

    @property
    def patch_ids(self) -> list[str]:
        """Return the patches whose updates it has."""
        return [*self.kept, *([self.patch.id] if self.patch else [])]


def of_subject(tx: Tx, subject: Subject, children: Sequence[Child]) -> list[ReportTarget]:
    """Return the result of each target, without those that an earlier run has finished."""
    found = _facts(tx, subject, children)
    ids = [key for facts in found for key in facts.patch_ids]
    changes, details = report_store.changes(tx, ids), report_store.details(tx, ids)
    return _with_left_out(tx, subject, [_to_target(facts, changes, details) for facts in found])


def in_brief(tx: Tx, subject: Subject, children: Sequence[Child]) -> list[ReportTarget]:
    """Return the same targets with only their result and verdict, which take no packages and no details to find."""
    found = _facts(tx, subject, children)
    changing = report_store.with_changes(tx, [key for facts in found for key in facts.patch_ids])
    results = [
        ReportTarget(
            name=facts.name,
            target=facts.target,
            node=facts.node,
            result=_result(facts, changed=not changing.isdisjoint(facts.patch_ids)).value,
            verdict=_verdict(facts),
        )
        for facts in found
    ]
    return _with_left_out(tx, subject, results)


def _facts(tx: Tx, subject: Subject, children: Sequence[Child]) -> list[_Facts]:
    found = dict(_planned(tx, subject))
    for child in children:
        key = child.place.key if child.target == "host" else "/".join(child.place)
        if child.kind in {"patch", "reboot"} and not child.is_probe:
            name = child.hostname if child.target == "host" else child.guest or child.target
            facts = found.setdefault(key, _Facts(name, child.target, child.hostname))
            if facts.decisive and child.id not in facts.decisive:
                continue
            if not (facts.state and child.started_at is None and child.status != Status.FAILED):
                setattr(facts, child.kind, child)
    return [facts for facts in found.values() if facts.patch or facts.reboot or facts.state != "succeeded"]


def _with_left_out(tx: Tx, subject: Subject, results: list[ReportTarget]) -> list[ReportTarget]:
    return results + _left_out(tx, subject, {(item.target, item.name) for item in results})


def intended(tx: Tx, subject: Subject) -> dict[tuple[str, str], str]:
    """Return why a plan has left targets out as intended, or what keeps them current, by target and name."""
    if subject.parent is None or subject.parent.kind != "rollout":
        return {}
    left_out = rollout_store.left_out(tx, subject.parent.id)
    return {
        (item["target"], item["name"]): item.get("kept_by") or item["why"] for item in left_out if is_intended(item)
    }


def packages(changes: Sequence[Change]) -> tuple[list[str], list[str], list[str]]:
    """Return security fixes, other updates and removed packages, the first two with their versions."""
    kept = [(f"{item.name} {item.version}".strip(), item.security) for item in changes if item.action not in GONE]
    return (
        [text for text, security in kept if security],
        [text for text, security in kept if not security],
        [item.name for item in changes if item.action in GONE],
    )


def _planned(tx: Tx, subject: Subject) -> Iterator[tuple[str, _Facts]]:
    if subject.parent is None:
        return
    if subject.parent.kind == "maintenance":
        for node in maintenance_store.progress_of(subject.parent).nodes:
            state = maintenance_verdict.state_of(node, is_halted=subject.state == "halted")
            verdict = maintenance_verdict.of(tx, subject.parent, node)
            if state == "failed" and node.drained and not verdict.is_at_least("failed"):
                state = maintenance_verdict.state_after_force(node)
            step = "reboot" if node.patched else "patch"
            facts = _Facts(node.name, "host", node.name, state, step, reason=node.reason)
            yield host_key(node.agent_id), replace(facts, verdict=verdict)
        return
    rows = rollout_store.targets_among(tx, subject.parent.id, subject.only)
    rechecked = recheck.results(tx, rows)
    for row in rows:
        is_host = target_key.parse(row.target).is_host
        facts = _Facts(row.name, "host" if is_host else row.target, row.node, row.state, row.step, row.outcome or "")
        facts = replace(facts, reason=row.reason, verdict=rollout_verdict.of(row), rechecked=rechecked.get(row.place))
        if row.search and row.state not in {"pending", "running"}:
            facts.decisive = [row.orders.patch, row.orders.reboot]
            facts.kept = [one.order_id for one in row.search.kept if one.order_id != row.orders.patch]
            facts.was_rebooted = any(one.reboot for one in row.orders.rounds if one.patch in facts.kept)
        yield row.target if is_host else f"{row.scope}/{row.target}", facts


def _left_out(tx: Tx, subject: Subject, known: set[tuple[str, str]]) -> list[ReportTarget]:
    """Return the targets that a rollout's plan has left out, except templates."""
    if subject.parent is None or subject.parent.kind != "rollout":
        return []
    return [
        ReportTarget(
            **{name: item[name] for name in ("name", "target", "node")},
            reason="The guest is not running." if item["why"] == "stopped" else item["reason"],
            result=_result_of_left_out(item).value,
            verdict=_of_left_out(item),
            actions=msgspec.convert(item.get("actions", []), list[OfferedAction]),
        )
        for item in rollout_store.left_out(tx, subject.parent.id)
        if item["why"] != "template" and (item["target"], item["name"]) not in known
    ]


def is_intended(item: Mapping[str, str]) -> bool:
    """Return whether a plan has left a target out as intended; ``item`` is a stored ``Skipped``."""
    return item["why"] in _INTENDED or bool(item.get("kept_by"))


def _result_of_left_out(item: Mapping[str, str]) -> Result:
    if is_intended(item):
        return Result.SKIPPED
    return Result.REFUSED if item["why"] == "refused" else Result.LEFT_OUT


def _of_left_out(item: Mapping[str, str]) -> TargetVerdict:
    found = VerdictReason(code=_CODES[_result_of_left_out(item)], detail=item["reason"])
    return TargetVerdict(level=found.entry.level, reasons=[found])


def _verdict(facts: _Facts) -> TargetVerdict:
    """Return the verdict of a target; that of an order which an agent holds is the order's own."""
    if facts.verdict is not None:
        return facts.verdict
    if facts.patch is not None and facts.patch.verdict:
        return patch_verdict.read(facts.patch.verdict)
    return judge(Facts(state="running" if facts.patch and facts.patch.status == Status.RUNNING else "pending"))


def _to_target(facts: _Facts, changes_of: Mapping[str, list[Change]], details: Mapping[str, Any]) -> ReportTarget:
    patch_id = facts.patch.id if facts.patch else ""
    changes = [change for key in facts.patch_ids for change in changes_of.get(key, ())]
    patch, (security, others, removed) = facts.patch, packages(changes)
    result = _result(facts, changed=bool(changes))
    rebooted = facts.reboot is not None and facts.reboot.outcome in GOOD
    # The last order has the reason, unless the rollout has come to a verdict of its own.
    last = facts.reboot if result == Result.FAILED_LATER and facts.step == "reboot" and facts.reboot else patch
    by_order = last is not None and last.outcome not in GOOD and result not in {Result.NOT_STARTED, Result.LEFT_OUT}
    by_order = by_order and facts.step != "probe"
    outcome, reason = (last.outcome or "", last.reason) if last and by_order else (facts.outcome, facts.reason)
    is_kept = patch is not None and patch.mode == "apply" and patch.outcome in GOOD and result != Result.ROLLED_BACK
    search = _verdict(facts).search
    is_kept = is_kept or (
        search is not None and any(one.order_id == patch_id and one.result == "repaired" for one in search.kept)
    )
    # A last try that had nothing to install has neither a snapshot nor a check to tell of.
    last_try = search.try_of(patch_id) if search else None
    is_idle = patch_id not in changes_of and not (last_try and last_try.updates)
    *earlier, newest = facts.kept if facts.kept and is_idle else (*facts.kept, patch_id)
    rechecked = facts.rechecked if changes else None
    report, search = restored(details.get(newest, {})), _verdict(facts).search
    held = [one.name for one in search.held] if search else []
    noted: patch_facts.Facts = {}
    if is_kept:
        noted = patch_facts.of(report, changed=bool(changes), rebooted=rebooted, rechecked=rechecked, explained=held)
    if kept_back := noted.get("needs_removal"):
        noted["removal_commands"] = [f"'{removal_command(kept_back, facts.target.partition(':')[2], facts.name)}'"]
    noted = patch_facts.with_earlier(noted, [restored(details.get(key, {})) for key in earlier])
    noted = patch_facts.agreeing_with(noted, _verdict(facts))
    only_counts = patch is not None and (
        reason == patch.reason or bool(facts.kept and search and search.stop != "obstacle")
    )
    return ReportTarget(
        name=facts.name,
        target=facts.target,
        node=facts.node,
        result=result.value,
        outcome=outcome or (patch and patch.outcome) or "",
        reason="" if result in DONE and only_counts else reason,
        order_id=last.id if last else "",
        security=security,
        others=others,
        removed=removed,
        rebooted=rebooted or facts.was_rebooted,
        unprotected=(patch and patch.unprotected) or "",
        lost=(patch and patch.lost) or "",
        notes=patch_facts.notes(noted),
        facts=noted,
        verdict=_verdict(facts),
    )


def _of_bad_patch(facts: _Facts, patch: Child) -> Result:
    """Return the result of a target whose last patch has not ended well; it may only have been prevented."""
    if facts.step == "probe" and facts.state == "failed":  # its rollout has finished the rollback, or checked it
        return _BY_OUTCOME.get(facts.outcome, Result.FAILED)
    if facts.state in _WITHOUT_PATCH:
        verdict = _verdict(facts)
        is_unchanged = facts.step == "patch" and verdict.changed is False and not verdict.reason("wrong_kernel")
        if patch.outcome in {Outcome.BLOCKED, Outcome.EXPIRED}:
            return Result.NOT_STARTED if facts.state == "pending" else Result.LEFT_OUT
        if is_unchanged and patch.outcome not in {Outcome.CANCELLED, Outcome.REFUSED}:
            return _WITHOUT_PATCH[facts.state]
    return _BY_OUTCOME.get(patch.outcome, Result.FAILED)


def _result(facts: _Facts, *, changed: bool) -> Result:
    patch, state = facts.patch, facts.state
    if patch is not None and patch.status in OPEN:
        return Result.STILL_RUNNING if patch.status == Status.RUNNING else Result.NOT_STARTED
    if patch is not None and patch.outcome not in GOOD:
        return _of_bad_patch(facts, patch)
    if patch is None and facts.step == "patch":
        failed = _BY_OUTCOME.get(facts.outcome, Result.FAILED if state == "failed" else Result.LEFT_OUT)
        return failed if state in {"failed", "missed"} else Result.SKIPPED if state == "skipped" else Result.NOT_STARTED
    if facts.verdict is not None and facts.verdict.reason("kernel_withheld"):
        return Result.LEFT_OUT
    if state == "failed" and facts.step == "patch" and patch and patch.mode == "dry-run" and not facts.reboot:
        return Result.LEFT_OUT  # it was stopped after its update check, as by a gate of a maintenance
    if state == "failed":
        return Result.ROLLED_BACK if facts.outcome == Outcome.ROLLED_BACK else Result.FAILED_LATER
    if state == "missed" or (state == "skipped" and facts.step == "reboot"):
        return Result.NOT_REBOOTED
    is_down = facts.verdict is not None and facts.verdict.level in DOWN
    if state in {"pending", "running"} and (facts.step == "reboot" or is_down):
        return Result.NOT_FINISHED
    if patch is None:
        return Result.REBOOTED if facts.reboot else Result.NOT_FINISHED
    return _of_good_patch(facts, patch, changed=changed)


def _of_good_patch(facts: _Facts, patch: Child, *, changed: bool) -> Result:
    if patch.mode == "dry-run":
        return Result.CHECKED
    if changed or patch.outcome == Outcome.OK:
        return Result.PATCHED
    has_rebooted_host = facts.target == "host" and facts.reboot is not None and facts.reboot.outcome in GOOD
    return Result.REBOOTED if has_rebooted_host else Result.UNCHANGED
