"""Downgrade the updates of a broken guest while it runs, and check it against its state before the patch.

There are two rounds: the suspects, and then all other updates that allow it. The state of the guest is kept before the
first, and its data is compared after each. The script finishes a run that was killed, so the next supervisor just
begins the present round anew. A round that has begun is not cancelled, since that would interrupt dpkg.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from functools import partial

from nanny_ops.errors import MachineError
from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import probe, script_record, step_script, target_query
from nanny_ops.machine.procedure import remedy_state as state
from nanny_ops.machine.procedure.downgrade import arguments, data_guard, installed, reboot, restoring, saving
from nanny_ops.machine.procedure.downgrade.record import Entry, Record
from nanny_ops.machine.procedure.health import baseline as health_baseline
from nanny_ops.machine.procedure.health import result, sample
from nanny_ops.machine.procedure.health.watcher import STARTS_FOR
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Breakdown, Failure, RemedyState
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.targets.script_run import RunResult, packages_or_none
from nanny_ops.machine.trust.downgrade import STEP_MARK
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.agents.restart import DATABASE
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.logic import health
from nanny_ops.protocol.logic.progress import DOWNGRADE, DOWNGRADE_OTHERS, ROLLBACK
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import MAX_STEPS, RemainingPackage, Suspect
from nanny_ops.protocol.remedies import Reason, Remedies, Remedy

KEEP, REINSTALL = data_guard.STEP, "reinstall"
ROUNDS = {Remedy.DOWNGRADE_SUSPECTS: DOWNGRADE, Remedy.DOWNGRADE_OTHERS: DOWNGRADE_OTHERS}
#: The options of the patch that its downgrade gets too.
_PASSED_ON = ("--restart-except=", "--lock-timeout=", "--inventory=")
#: A run that is partial has installed all, and a service has not started again.
_INSTALLED = GOOD | {Outcome.PARTIAL}


def attempt(context: JobContext, remedy: Remedy) -> None:
    """Run one round, or find that the guest's state cannot be kept for it; either changes the next choice."""
    if state.of(context).is_protected is None:
        context.attempt(KEEP, partial(_keep_state, context))
        state.change(context, is_protected=_is_ok(context, KEEP))
        if not state.of(context).is_protected:
            return
    _once(context, ROUNDS[remedy], partial(_round, context, remedy))
    is_repaired = _is_ok(context, ROUNDS[remedy]) and not is_in_doubt(context)
    # The later checks have saved evidence of their own.
    context.remember(evidence=_first(context).evidence, suspects=_suspects(context, is_repaired=is_repaired))
    state.report(context, tried=[*state.of(context).report.tried, remedy.value])


def has_passed_check(context: JobContext) -> bool:
    """Return whether a round has ended with a check that found no failure."""
    tried = state.of(context).report.tried
    return any(remedy in tried and _is_ok(context, name) for remedy, name in ROUNDS.items())


def is_in_doubt(context: JobContext) -> bool:
    """Return whether the last check could not read the guest, or could not judge what had failed."""
    watch, changes = result.watch(context), result.changes(context)
    if watch is None or watch.result != "unknown":
        return False
    failed = {change.name for change in _first(context).lost}
    return changes is None or any(change.name in failed for change in changes)


def adopt(context: JobContext) -> bool:
    """Take over the updates that the patch's own job has downgraded without seeing the result; False without any."""
    entries = [one for one in Record.of(context).read() if one.update.patch_id == state.patch_id(context)]
    if not (updates := [one.update for one in entries if one.downgraded]):
        return False
    report = Remedies(tried=[Remedy.DOWNGRADE_OTHERS.value], last=Remedy.BISECT.value, reason=Reason.REPAIRED.value)
    found = RemedyState(
        cause=Failure(Outcome.UNHEALTHY, ""), end=StepEnd.UNHEALTHY, suspects=[], others=[], report=report
    )
    context.remember(downgraded=updates, remedies=found)
    return True


def show_first_failure(context: JobContext) -> None:
    """Put the check of the patch back in place of those of its downgrades; a rollback is compared with that."""
    first = _first(context)
    if context.journal.facts.downgrade_runs and not context.journal.begun(ROLLBACK):
        context.remember(evidence=first.evidence, suspects=first.suspects)
        if first.watch is not None:
            context.remember(watch_after=first.watch, changes_after=first.changes)


def after_rollback(context: JobContext) -> None:
    """Record that no update is downgraded any more, so that no search tries to install it again."""
    if context.journal.facts.rolled_back and context.journal.facts.downgraded:
        try:
            _settle(context, [])
        except OSError as error:  # a mark that stays only hides earlier updates
            context.log(error)


def reinstall_if_useless(context: JobContext) -> None:
    """Install the downgraded updates again unless that has done any good, since they may be security fixes."""
    undo, changes = context.plan.undo, result.changes(context)
    has_helped = has_passed_check(context) or (
        changes is not None and health.has_regained(_first(context).lost, changes)
    )
    # Only the admin can tell which version may touch data that a downgrade has damaged.
    is_undecided = state.of(context).has_migrated or (undo is not None and undo.for_clients)
    if context.journal.facts.downgraded and not has_helped and not is_undecided:
        _once(context, REINSTALL, partial(_reinstall, context))


def summary(context: JobContext) -> str:
    """Return what was tried, or why nothing was; empty for a job that had no need."""
    steps = [context.journal.ended(name) for name in (KEEP, *ROUNDS.values(), REINSTALL)]
    words = [step.reason for step in steps if step and not (step.name == KEEP and step.outcome == "ok")]
    if (now := context.journal.facts.remedies) is not None and not has_passed_check(context):
        words.insert(0, now.refusal)
    return " ".join(filter(None, words))


def last_output(context: JobContext) -> bytes:
    """Return the output of the last run that has changed packages after the patch; empty without one."""
    name = context.journal.facts.downgrade_output
    return script_record.output_of(context, f"{name}.") if name else b""


def amended(context: JobContext, patch: note.Notes) -> note.Notes:
    """Return the notes of a patch with the state in which its downgrade has left the guest."""
    if context.journal.facts.rolled_back or not (stdout := last_output(context)):
        return patch
    now = note.read(stdout)
    held = [
        RemainingPackage(
            name=one.name, old_version=one.old_version, version=one.version, why=downgrade.LEFT, security=one.security
        )
        for update in context.journal.facts.downgraded
        for one in update.updated
    ]
    names = {one.name for one in held}
    return replace(
        patch,
        left=[*held, *(one for one in patch.left if one.name not in names)],
        installed=now.installed,
        interrupted=now.interrupted,
        stale=now.stale,
        services=now.services,
        restarted=list(dict.fromkeys([*patch.restarted, *now.restarted])),
    )


def _once(context: JobContext, name: str, work: Callable[[], str]) -> None:
    earlier = context.journal.ended(name)
    if earlier is None or earlier.outcome == "unknown":
        context.attempt(name, work)


def _is_ok(context: JobContext, name: str) -> bool:
    step = context.journal.ended(name)
    return step is not None and step.outcome == "ok"


def _first(context: JobContext) -> Breakdown:
    return context.journal.facts.breakdown or Breakdown(lost=[], evidence=[], suspects=[])


def _entries(context: JobContext, sources: Sequence[str]) -> list[Entry]:
    """Return the recorded updates of the patch in the order of their sources. Raises OSError."""
    own = {
        one.update.source: one for one in Record.of(context).read() if one.update.patch_id == state.patch_id(context)
    }
    return [own[source] for source in sources if source in own]


def _keep_state(context: JobContext) -> str:
    now = state.of(context)
    kept = data_guard.keep(context, [one.update for one in _entries(context, [*now.suspects, *now.others])])
    if check := context.journal.facts.data_check:
        state.report(context, data_copy=check.data_copy)
    return kept


def _round(context: JobContext, remedy: Remedy) -> str:
    """Raise StepFailed, MachineError or OSError unless the guest passes its check after the downgrade."""
    now = state.of(context)
    is_last = remedy is Remedy.DOWNGRADE_OTHERS
    entries = _entries(context, [*now.suspects, *(now.others if is_last else ())])
    versions = downgrade.old_versions(one.update for one in entries)
    if why := _downgrade(context, entries):
        # All updates together may succeed where the suspects alone could not.
        state.change(context, suspects=[], others=[*now.suspects, *now.others] if now.others and not is_last else [])
        raise StepFailed(Outcome.UNHEALTHY, f"The downgrade to {versions} failed. {why}")
    if reboot.is_wanted(context):
        context.attempt(reboot.STEP, partial(reboot.run, context))  # the check says what has come of a failed one
    _compare_data(context)
    if note.read(last_output(context)).leaves_half_installed or not _passes_check(context):
        raise StepFailed(Outcome.UNHEALTHY, f"The failure persisted after a downgrade to {versions}.")
    return f"Downgraded to {versions}."


def _downgrade(context: JobContext, entries: Sequence[Entry]) -> str:
    """Install the previous versions, and return why that has failed; empty if it has not."""
    if not entries:
        return "The node's record no longer has these updates."
    earlier = context.journal.facts.downgraded
    Record.of(context).mark_downgraded(entries)
    context.journal.note(downgraded=[one.update for one in entries])
    back = _install(context, entries)
    if back.outcome in _INSTALLED:
        return ""
    if refusal := note.read(back.done.stdout if back.done else b"").refusal:
        _settle(context, earlier)
        return refusal
    _settle(context, _still_downgraded(context))
    return back.reason


def _reinstall(context: JobContext) -> str:
    entries = _entries(context, [one.source for one in context.journal.facts.downgraded])
    forward = restoring.reversed_entries(context, entries, installed.read(context, entries))
    if not any(one.update.packages for one in forward):  # the script would install all updates
        raise StepFailed(Outcome.UNHEALTHY, "The updates were not installed again: their packages have been removed.")
    again = _install(context, forward)
    if again.outcome not in _INSTALLED:
        _settle(context, _still_downgraded(context))
        raise StepFailed(Outcome.UNHEALTHY, f"The updates could not be installed again. {again.reason}")
    _settle(context, [])
    return "The updates are installed again."


def _still_downgraded(context: JobContext) -> list[RecentUpdate]:
    """Return the updates that a failed run has left downgraded, wholly or in part. Raises StepFailed."""
    entries = _entries(context, [one.source for one in context.journal.facts.downgraded])
    present = installed.read(context, entries)
    return [one.update for one in entries if restoring.pending_packages(one, present)]


def _settle(context: JobContext, downgraded: list[RecentUpdate]) -> None:
    """Record that only these of the job's updates are downgraded. Raises OSError."""
    back = {(one.source, one.patch_id) for one in context.journal.facts.downgraded}
    back -= {(one.source, one.patch_id) for one in downgraded}
    context.journal.note(downgraded=downgraded)
    Record.of(context).change(
        lambda one: replace(one, downgraded=[]) if (one.update.source, one.update.patch_id) in back else one
    )


def _install(context: JobContext, entries: Sequence[Entry]) -> RunResult:
    """Run the script. It restarts services also if the patch did not, since the alternative is a rollback."""
    number = context.journal.facts.downgrade_runs
    if number:
        step_script.await_end(context, f"downgrade-{number}", context.pace.sleep)
    context.journal.note(downgrade_runs=number + 1)  # a target starts each name only once
    name = f"downgrade-{number + 1}"
    options = [option for option in context.job.argv if option.startswith(_PASSED_ON)]
    options += ["--restart-services", *saving.options(context)]
    if STEP_MARK in context.job.script:  # then no saved package has to make room; a later round may need it
        options.append("--downgrade-step=")
    options += arguments.to_install(context, entries, _lost_services(_first(context)), restarts=True)
    steadfast = replace(context, scripts=replace(context.scripts, ignores_cancel=True))
    run_result = step_script.run(steadfast, context.target, name, options)
    stdout = run_result.done.stdout if run_result.done else b""
    restoring.remember_checksums(context, stdout)
    if run_result.outcome in _INSTALLED or packages_or_none(stdout):
        context.journal.note(downgrade_output=name)
    return run_result


def _lost_services(first: Breakdown) -> list[str]:
    """Return those that are down or have lost a function; a database that runs may have data only in its memory."""
    names = [item.subject for item in first.evidence if item.kind == "status" and not DATABASE.search(item.subject)]
    return [*names, *(change.name for change in first.lost if change.kind == "service")]


def _compare_data(context: JobContext) -> None:
    """Add the comparison of the data to the report. Raises StepFailed if data looks destroyed."""
    harmed = data_guard.compare(context, context.journal.facts.downgraded)
    state.report(context, **vars(context.journal.facts.data_check))
    if harmed:
        sign = next(iter(harmed.values()))
        updates = downgrade.named(context.journal.facts.downgraded, list(harmed))
        unsafe = {one.name for update in updates for one in update.packages}
        reversible = [name for name in state.of(context).report.reversible if name not in unsafe]
        report = replace(state.of(context).report, migration=sign, reversible=reversible)
        state.change(context, has_migrated=True, report=report)
        raise StepFailed(Outcome.UNHEALTHY, f"{sign} {data_guard.where_kept(context)}")


def _passes_check(context: JobContext) -> bool:
    """Run the probes again, and compare the data once more, since a service may take a while to start."""
    first, packages = list(context.probes), context.journal.facts.changed_packages
    _renew_baseline(context)
    results = probe.run_until_healthy(context, "after", check_cancelled=False)
    context.probes[:] = first
    _compare_data(context)
    if probe.newly_unhealthy(context, results):
        context.remember(changed_packages=packages)
        return False
    context.probes[:] = [*(found for found in first if found.stage != "after"), *results]
    return True


def _renew_baseline(context: JobContext) -> None:
    """Prepare a full watch of the downgraded guest. The logs have the update's errors, so only new lines count."""
    facts = context.journal.facts
    kept = {name: new for name, new in facts.changed_packages.items() if not downgrade.named(facts.downgraded, [name])}
    context.journal.note(changed_packages=kept, reboot_follows=False)
    if (baseline := health_baseline.of_job(context)) is not None:
        with suppress(MachineError):  # the watch says what follows from a guest that cannot be read
            now = sample.parse(target_query.run_queries(context.target, sample.queries(None, read_only=True)))
            baseline = baseline.with_log_ends(now)
        until = context.now().timestamp() + STARTS_FOR
        context.journal.note(baseline=asdict(replace(baseline, starts_until=until, last=None, counts=[])))


def _suspects(context: JobContext, *, is_repaired: bool) -> list[Suspect]:
    """Return the downgraded packages after a repair, the likeliest first; else the suspects of the patch."""
    first = _first(context).suspects
    packages = [one for update in context.journal.facts.downgraded for one in update.updated]
    if not is_repaired:
        return first
    places = {one.name: place for place, one in enumerate(first)}
    packages.sort(key=lambda one: places.get(one.name, len(places)))
    return [Suspect(name=one.name, version=one.version, why=downgrade.LEFT) for one in packages][:MAX_STEPS]
