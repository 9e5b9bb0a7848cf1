"""Gather what a job knows of its broken guest, and ask ``protocol/logic/remedy.py`` for the next remedy."""

from dataclasses import replace

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure import remedy_state as state
from nanny_ops.machine.procedure.downgrade import automatic
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.kept_state import patch_job
from nanny_ops.machine.procedure.outside_state import guard
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import snapshot
from nanny_ops.protocol.kept_state import is_kept_state
from nanny_ops.protocol.logic import remedy
from nanny_ops.protocol.logic.remedy import Choice, Facts
from nanny_ops.protocol.remedies import Reason, Remedy
from nanny_ops.protocol.snapshot import maker_of

ROLLBACK = "rollback"
_CANCELLED = "The task was cancelled, so no further remedy was tried."
_ALERTS = {
    Reason.ROLLED_BACK_BEFORE: "This run has already rolled the guest back once.",
    Reason.IN_DOUBT: "The downgrade may have repaired the guest.",
}


def may_roll_back(context: JobContext) -> bool:
    """Return whether the plan allows a rollback and the job has a snapshot."""
    return remedy.why_no_rollback(_of_plan(context)) is None


def next_remedy(context: JobContext) -> tuple[Remedy, str]:
    """Choose and record the next remedy; an alert comes with a sentence on what forbids the rollback."""
    report = state.of(context).report
    tried, why = [Remedy(name) for name in report.tried], ""
    if context.journal.begun(ROLLBACK):  # by an earlier supervisor; the guest may be stopped, or work again
        choice = Choice(Remedy.ROLL_BACK, Reason(report.reason or Reason.NO_DOWNGRADE))
    else:
        tried = [one for one in tried if one is not Remedy.ROLL_BACK]
        facts = _facts(context)
        choice = remedy.choose(facts, tried)
        if choice.remedy in (Remedy.ROLL_BACK, Remedy.ALERT):
            choice, why = _last_resort(context, facts, tried)
    if choice.remedy is Remedy.ROLL_BACK and context.plan.undo is None:
        tried = list(dict.fromkeys([*tried, Remedy.ROLL_BACK]))
    names = [one.value for one in tried]
    state.report(context, last=choice.remedy.value, reason=choice.reason.value, tried=names, obstacle=why[:4096])
    return choice.remedy, why


def _of_plan(context: JobContext) -> Facts:
    protection = context.journal.facts.protection
    return Facts(
        is_allowed=context.job.vmid is not None and context.plan.rollback == "auto",
        was_rolled_back=context.plan.was_rolled_back,
        has_snapshot=protection is not None and protection.kind == "snapshot" and context.pve is not None,
        shares_volume=bool(context.plan.served_storages),
    )


def _facts(context: JobContext) -> Facts:
    now, facts = state.of(context), _of_plan(context)
    has_passed = automatic.has_passed_check(context)
    is_in_doubt = has_passed and automatic.is_in_doubt(context)
    may_downgrade = bool(now.suspects or now.others) and not has_passed
    return replace(
        facts,
        is_allowed=facts.is_allowed and not _is_called_off(context),
        works=has_passed and not is_in_doubt,
        is_in_doubt=is_in_doubt,
        is_running=not (may_downgrade and context.pve is not None and context.pve.left_in() == "stopped"),
        suspects=len(now.suspects),
        others=len(now.others),
        has_migrated=now.has_migrated,
        can_protect_downgrade=now.is_protected is not False,
    )


def _is_called_off(context: JobContext) -> bool:
    """Return whether the order was cancelled during a downgrade; the first remedy of a broken guest always runs."""
    return context.cancelled and any(name != Remedy.ROLL_BACK for name in state.of(context).report.tried)


def _last_resort(context: JobContext, facts: Facts, tried: list[Remedy]) -> tuple[Choice, str]:
    """Choose again with the obstacles to a rollback. Their reading takes seconds, so no downgrade waits for it."""
    outside, found = guard.obstacle(context), patch_job.Obstacles()
    facts = replace(facts, has_outside_changes=bool(outside) and not facts.shares_volume)
    if context.plan.undo is not None:
        facts = replace(facts, has_snapshot=_has_snapshot_of(context, context.plan.undo.patch_id))
    if remedy.choose(facts, tried).remedy is Remedy.ROLL_BACK:
        found = patch_job.obstacles(context)
        facts = replace(facts, shares_volume=bool(found.shared_volume), can_keep_state=not found.not_kept)
    choice = remedy.choose(facts, tried)
    if obstacle := found.shared_volume or found.not_kept or _ALERTS.get(choice.reason):
        return choice, f"The guest was not rolled back. {obstacle}"
    return choice, _CANCELLED if _is_called_off(context) else outside


def _has_snapshot_of(context: JobContext, patch_id: str) -> bool:
    """Return whether an earlier patch may still have its snapshot; the rollback task checks that again."""
    if (pve := context.pve) is None:
        return True
    try:
        listed = snapshot.list_snapshots(pve.api, pve.find())
    except (ProxmoxError, StepFailed) as error:
        context.log(error)
        return True
    return any(maker_of(one.description) == patch_id and not is_kept_state(one.name) for one in listed)
