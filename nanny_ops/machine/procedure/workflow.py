"""Run the steps of a job: preflight, pull, protect, start, hooks, script, images, updaters, probes, remedies.

The steps after the script always run to the end. If a supervisor is killed, the next one resumes after the script:
the script, the hooks and the updaters are started at most once.

``ending.py`` names the end of a job, and the table in ``protocol/logic/step_end.py`` says what follows. The job asks
that table in two places: :meth:`Workflow._conclude` for the remedies, :meth:`Workflow._release` for a spare snapshot.
"""

import operator
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import (
    checks,
    client_check,
    comparison,
    disk_space,
    ending,
    guest_state,
    hook,
    incoming_backups,
    preflight,
    probe,
    protection,
    reachability,
    reason,
    rebalancing,
    remedy_state,
    replacements,
    restarts,
    rollback,
    script_record,
    unprotected,
)
from nanny_ops.machine.procedure.applications import listing, update
from nanny_ops.machine.procedure.downgrade import (
    automatic,
    dependencies,
    image_saving,
    images,
    ordered,
    reboot,
    reporting,
    restoring,
    saving,
    search_protection,
    search_step,
)
from nanny_ops.machine.procedure.downgrade.migration import signs
from nanny_ops.machine.procedure.health import already_failed, dpkg_failure, readability, result, updater_suspects
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Failure
from nanny_ops.machine.procedure.outside_state import guard
from nanny_ops.machine.procedure.pins import after_patch as pins
from nanny_ops.machine.procedure.regressions import check as regression_check
from nanny_ops.machine.procedure.regressions import start_period
from nanny_ops.machine.procedure.remedies import decision, preparation
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.updaters import listing as updater_listing
from nanny_ops.machine.procedure.updaters import results as updater_results
from nanny_ops.machine.procedure.updaters import step as updater_step
from nanny_ops.machine.targets.script_run import UNREACHABLE, RunResult, describe, packages_or_none
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.progress import ROLLBACK
from nanny_ops.protocol.logic.step_end import Next, StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import AUTOMATIC_UPDATES, MAX_PATHS, PatchReport
from nanny_ops.protocol.probe import STATELESS
from nanny_ops.protocol.remedies import Remedy

SCRIPT = "script"
#: The line by which a script says that it has the option ``--put-back``.
PUT_BACK_MARK = b"\n# nanny-ops: put-back\n"
#: Outcomes of a script that changed packages, all or in part; post hooks and probes run after these.
CHANGED = GOOD | {Outcome.PARTIAL}
#: Reason for a job whose supervisor was killed before the script.
CUT_SHORT = "The job's supervisor was killed, for example by a restart of the machine; the script was not run."
SCRIPT_LOST = "The script was interrupted, for example by a restart of the machine; it was not run again."


@dataclass
class Workflow:
    """The steps of one job."""

    context: JobContext
    #: Runs the script and calls its argument just before the start.
    run_script: Callable[[Callable[[], None]], RunResult]
    #: Finds a script that an earlier supervisor started.
    resume_script: Callable[[], RunResult | None]
    #: Calls its argument once the target runs, within the rehearsal if the job has one. Raises StepFailed.
    rehearse: Callable[[Callable[[], None]], None] = operator.call

    def run(self) -> RunResult:
        """Run all steps and return the result. Raises OSError if nothing has been changed yet."""
        try:
            self._before()
            run_result = self._script()
        except StepFailed as error:
            run_result = RunResult(error.problem.outcome, reason.of_failed_step(self.context, error), end=error.end)
        return self._after(run_result)

    def run_plain(self, *, seal: str, began: str) -> RunResult:
        """Run only the script; the journal begins with the given facts, just before the script."""
        run_result = self.run_script(lambda: self.context.journal.note(script_begun=True, seal=seal, began=began))
        has_begun = self.context.journal.has_entries
        if has_begun:
            script_record.save(self.context, run_result)
        end = ending.without_change(self.context, run_result) or ending.of_stop(self.context, run_result)
        run_result = replace(run_result, end=end)
        if has_begun:
            self._compare(run_result)
        # No later supervisor needs it, and a journal on disk would say that the job has begun.
        self.context.journal.note_in_memory(end=_final_end(run_result).value)
        return replace(run_result, reason=f"{run_result.reason} {comparison.losses(self.context)}".rstrip())

    def resume(self) -> RunResult:
        """Continue the job of a killed supervisor, without repeating what it started."""
        hook.stop_interrupted(self.context)
        stored = self.context.journal.facts.script_result
        if stored is not None:
            run_result = script_record.load(self.context, stored)
        elif not self.context.journal.facts.script_begun:
            run_result = self._cut_short()
        else:
            run_result = ordered.judged(self.context, self.resume_script() or RunResult(Outcome.UNKNOWN, SCRIPT_LOST))
            script_record.save(self.context, run_result)
        return self._after(run_result)

    def _cut_short(self) -> RunResult:
        """Return the result of a job that was killed before its script; it may have named its end by then."""
        if self.context.cancelled:
            return RunResult(Outcome.CANCELLED, CUT_SHORT)
        end = step_end.named(self.context.journal.facts.end) or StepEnd.CUT_SHORT
        return RunResult(Outcome.AGENT_ERROR, CUT_SHORT, end=end)

    def report(self, run_result: RunResult) -> PatchReport:
        """Return the report that accompanies the outcome."""
        context, facts = self.context, self.context.journal.facts
        notes = self._notes(run_result).report()
        report = replace(
            notes,
            end=facts.end,
            guest_lock=reachability.lock_of(context.pve) if facts.end == StepEnd.LOCKED else "",
            appliance=facts.appliance or notes.appliance,
            steps=context.journal.steps,
            probes=context.probes[:256],
            boot_services=facts.boot_services[:MAX_PATHS],
            abilities=facts.abilities,
            lost_abilities=facts.lost_abilities,
            service_changes=comparison.changes(context),
            watch=result.to_report(context),
            unreadable=readability.recorded(context),
            dns_addresses=facts.dns_addresses,
            connections=facts.connections,
            as_client=facts.as_client,
            regression_check=facts.regression_check,
            service_updates=facts.service_updates,
            intake=facts.intake,
            evidence=facts.evidence,
            suspects=facts.suspects,
            port_owners=facts.port_owners,
            applications=facts.applications,
            images=update.results(context),
            outside_data=update.outside_data(context),
            outside_state=facts.outside_state,
            incoming_backup=facts.incoming_backup,
            updaters=facts.updaters,
            updater_results=updater_results.for_report(context),
            hooks=context.hooks,
            protection=protection.get_protection(context),
            remedies=remedy_state.for_report(context),
            rolled_back=facts.rolled_back,
            discarded_seconds=facts.discarded_seconds if facts.rolled_back else None,
            kept_states=facts.kept_states,
            found=facts.state_before,
            left_in=guest_state.left_in(context),
            pending_changes=facts.pending_changes,
            strays=facts.strays,
            removed=facts.removed_snapshots,
            pins=facts.pins,
            lock_left=facts.lock_left,
            way_out=facts.way_out,
            notes=[text[:4096] for text in list(dict.fromkeys([*notes.notes, *context.notes]))[:256]],
        )
        return reporting.with_downgrades(context, already_failed.added_to(context, report), _output(run_result))

    def _notes(self, run_result: RunResult) -> note.Notes:
        """Return the notes of the script; it judges a restart after two seconds, and the watch knows better."""
        notes = automatic.amended(self.context, note.read(_output(run_result)))
        if reboot.has_run(self.context):
            notes = replace(notes, stale=[], services=[], reboot_required=False, reboot_why=[])
        watch = result.watch(self.context)
        return notes.recovered() if watch and watch.result == "healthy" and not self.context.job.dry_run else notes

    def _before(self) -> None:
        """Run the steps before the script. Raises StepFailed."""
        context = self.context
        context.step("preflight", lambda: preflight.check(context))
        incoming_backups.await_end(context)
        rebalancing.pause(context)
        if not context.journal.facts.was_stopped:
            self._step("space", lambda: disk_space.check_space(context))
            self.rehearse(self._prepare)
            self._gather()
        self._step("protect", lambda: search_protection.protect(context))
        if context.journal.facts.was_stopped:
            self._step("start", lambda: guest_state.start(context))
            self._step("space", lambda: disk_space.check_space(context))
            self.rehearse(self._prepare)
            self._gather()
        incoming_backups.await_end(context)  # its own backup, or a rehearsal, may have taken an hour
        guard.note_before(context)
        context.journal.note(ready=True)
        for number in hook.pending(context, lambda planned: planned.stage == "pre"):
            self._step(hook.step_name(number), partial(hook.run, context, number))
        in_dry_run = context.plan.dry_run_probes and {item.kind for item in context.plan.probes} <= STATELESS
        if context.job.client is not None:
            self._step("probe", partial(client_check.run, context, context.job.client))
        elif context.plan.verifies and context.job.dry_run:
            self._step("probe", partial(checks.look_again, context))
        elif context.plan.probes and (in_dry_run or not context.job.dry_run):
            self._step("baseline", lambda: probe.baseline(context))
            if not context.job.dry_run:
                start_period.before_patch(context)
        if context.plan.downgrade is not None:
            ordered.keep_data(context)
        elif context.job.vmid is not None and context.plan.save_packages and not context.job.dry_run:
            signs.note_before(context)

    def _gather(self) -> None:
        """Find what the job is to install beside the updates of its script, or in their place."""
        if (order := self.context.plan.downgrade) is not None:
            self._step(ordered.STEP, partial(ordered.check, self.context, order))
        if update.is_wanted(self.context):
            self._step(update.PULL, lambda: update.pull_images(self.context))

    def _prepare(self) -> None:
        """Run the steps of a subclass as soon as the target runs. Raises StepFailed."""

    def _before_probes(self, run_result: RunResult) -> RunResult | None:
        """Run the steps of a subclass after the post hooks; a failure is treated like that of a probe."""
        del run_result
        return None

    def _clean_up(self, run_result: RunResult) -> None:
        """Run the last steps of a subclass, whatever the outcome, while the target still runs."""

    def _step(self, name: str, work: Callable[[], str]) -> None:
        self.context.check_cancelled()
        self.context.step(name, work)

    def _script(self) -> RunResult:
        run_results: list[RunResult] = []

        def work() -> str:
            run_result = self.run_script(lambda: self.context.journal.note(script_begun=True))
            run_result = ordered.judged(self.context, run_result)
            run_results.append(run_result)
            script_record.save(self.context, run_result)
            if run_result.outcome not in GOOD:
                raise StepFailed(run_result.outcome, run_result.reason)
            return run_result.reason

        self.context.check_cancelled()
        try:
            self.context.step(SCRIPT, work)
        except StepFailed:
            if not run_results:
                raise
        return run_results[0]

    def _after(self, run_result: RunResult) -> RunResult:
        """Run the steps after the script, whatever its outcome, and return the final result."""
        context = self.context
        if context.journal.facts.remedies is None:  # they have added to the record
            saving.remember(context, _output(run_result))
        if search_step.is_step(context):
            restoring.remember_checksums(context, _output(run_result))
        run_result = self._update_applications(run_result)
        # From here on the result has an end only if nothing was changed, or if a check has named one.
        run_result = replace(run_result, end=ending.without_change(context, run_result))
        if search_step.is_step(context):
            run_result = self._judge_step(run_result)
        elif self._can_be_checked(run_result):
            run_result = self._verify(run_result)
            if end := ending.of_idle_updaters(context, run_result):
                run_result = replace(run_result, outcome=Outcome.NOTHING_TO_DO, end=end)
        run_result = self._with_end(run_result)
        update.tidy(context)
        if context.journal.facts.ready:
            for number in hook.pending(context, lambda h: h.stage == "post" and h.on_failure == "always"):
                context.attempt(hook.step_name(number), partial(hook.run, context, number))
        if context.journal.facts.script_begun:
            self._compare(run_result)
            guard.review(context)
        self._clean_up(run_result)
        restored = context.attempt("restore", lambda: guest_state.restore(context))
        rebalancing.resume(context)
        self._release(run_result)
        if context.journal.facts.script_begun:
            incoming_backups.note(context)
        return replace(run_result, reason=reason.of_job(context, run_result, restored=restored))

    def _judge_step(self, run_result: RunResult) -> RunResult:
        """Return the result of a step of a search, which is not rolled back even if data looks destroyed."""
        context = self.context
        run_result = search_step.judged(context, search_step.rebooted(context, run_result))
        if not (self._can_be_checked(run_result) and (loss := ordered.data_loss(context))):
            return run_result
        return replace(run_result, outcome=Outcome.PARTIAL, reason=f"{loss} {run_result.reason}", end=StepEnd.FAILED)

    def _update_applications(self, run_result: RunResult) -> RunResult:
        """Give the containers their new images and run the updaters, which is a change even if the script made none."""
        context = self.context
        is_due = context.journal.facts.script_begun and run_result.outcome in CHANGED
        # A job without a network is ordered again, and so has to leave the applications as they are too.
        if is_due and ending.said_by_script(run_result) is not StepEnd.NO_NETWORK:
            update.recreate(context)
            image_saving.remember(context)
            if update.failure(context) is None:
                updater_step.run(context, self._notes(run_result))
        has_changed = context.journal.begun(update.RECREATE) or updater_results.has_run(context)
        if run_result.outcome is not Outcome.NOTHING_TO_DO or not (has_changed or context.journal.facts.updater_runs):
            return run_result
        if updater_results.with_packages(context, []):
            run_result = replace(run_result, reason="Only updaters have changed packages.")
        elif not any(package.version for package in self._notes(run_result).left):
            run_result = replace(run_result, reason="No package changes.")
        return replace(run_result, outcome=Outcome.OK) if has_changed else run_result

    def _with_end(self, run_result: RunResult) -> RunResult:
        """Return the result with the end of the job, and record that for the report."""
        context = self.context
        end: StepEnd | None = _final_end(run_result)
        if end is StepEnd.FAILED and ending.was_interrupted(context, run_result):
            end = StepEnd.INTERRUPTED
        if context.plan.verifies and context.job.dry_run and context.probes:
            end = ending.of_health_check(context)
        context.remember(end=end.value if end else "")
        return replace(run_result, end=end)

    def _compare(self, run_result: RunResult) -> None:
        context = self.context
        stdout = _output(run_result)
        if search_step.is_step(context):
            self._conclude_step(run_result)
            return
        is_in_sight = not context.journal.facts.out_of_sight
        comparison.conclude(context, stdout, changed=is_in_sight and self._can_be_checked(run_result))
        if run_result.done is None or run_result.outcome in UNREACHABLE:
            return
        dpkg_failure.record(context, stdout)
        pins.settle(context, self._notes(run_result), packages_or_none(stdout) or ())
        signs.after_patch(context, stdout)
        if is_in_sight:
            listing.record(context, stdout)
            image_saving.settle(context)
            updater_listing.record(context, stdout)
            readability.record(context)
            dependencies.remember(context, automatic.last_output(context) or stdout)
            self._observe(stdout)

    def _conclude_step(self, run_result: RunResult) -> None:
        """End a step of a search. It compares no services, and removes no saved image that a later step may need."""
        context, stdout = self.context, _output(run_result)
        if run_result.done is not None and run_result.outcome not in UNREACHABLE:
            pins.settle(context, self._notes(run_result), packages_or_none(stdout) or ())
            listing.record(context, stdout)
        search_step.conclude(context, stdout)
        comparison.note_repair(context)

    def _observe(self, stdout: bytes) -> None:
        """Do the job's part in the observation period of its target."""
        context = self.context
        if not context.job.dry_run:
            packages = updater_results.with_packages(context, packages_or_none(stdout) or ())
            updates_itself = any(one.code == AUTOMATIC_UPDATES for one in note.read(stdout).cautions)
            start_period.after_patch(context, packages, updates_itself=updates_itself)
        elif context.plan.verifies and context.job.regression_check is None:
            start_period.after_later_check(context)
        regression_check.record(context)

    def _can_be_checked(self, run_result: RunResult) -> bool:
        """Return whether the script may have changed the target, and has left it within reach."""
        if self.context.job.dry_run or _has_changed_nothing(run_result):
            return False
        return run_result.outcome not in (*UNREACHABLE, Outcome.CANCELLED)

    def _verify(self, run_result: RunResult) -> RunResult:
        """Run the post hooks, the bake time and the probes, and return what comes of the change."""
        context = self.context
        if context.journal.facts.out_of_sight:  # under an earlier supervisor; the guest may be back by now
            context.remember(out_of_sight="")
        failure = self._find_failure(run_result)
        if why := self._why_out_of_sight(failure):
            reachability.void_check(context, why)
            return self._unchecked(run_result, failure)
        if failure is None and (stop := ending.of_stop(context, run_result)):
            failure = RunResult(run_result.outcome, "", end=stop)  # the reason of the script says all
        return self._conclude(run_result, failure)

    def _why_out_of_sight(self, failure: RunResult | None) -> str:
        """Return why the checks prove nothing; empty if they have passed, or if their failure is the guest's own."""
        context = self.context
        if self._recorded_failure() is not None:  # it was seen while the guest was in sight
            return ""
        if failure is not None and failure.outcome is Outcome.CANCELLED:
            return ""
        watch = result.watch(context)
        if failure is None and (watch is None or watch.result == "healthy"):
            return ""
        return reachability.why_lost(context)

    def _unchecked(self, run_result: RunResult, failure: RunResult | None) -> RunResult:
        """Return the result for a guest that was lost from sight; a later check makes up only for the probes."""
        has_done_the_rest = self.context.journal.begun("probe") and _failure_of_applications(self.context) is None
        if failure is not None and not has_done_the_rest:
            return self._conclude(run_result, replace(failure, end=StepEnd.FAILED))
        return replace(run_result, end=StepEnd.OUT_OF_SIGHT if run_result.outcome in GOOD else StepEnd.FAILED)

    def _find_failure(self, run_result: RunResult) -> RunResult | None:
        """Run the steps that judge the change, and return the first failure."""
        context = self.context
        if recorded := self._recorded_failure():
            return recorded
        is_watched = context.journal.facts.baseline is not None
        if is_watched:
            checks.tell_the_watch(context, run_result)
        failure = None if is_watched else checks.failed_restart(run_result)
        if failure is None and run_result.outcome in CHANGED:
            failure = checks.post_hooks(context)
        failure = failure or self._before_probes(run_result) or checks.health(context)
        if loss := ordered.data_loss(context):
            return RunResult(Outcome.UNHEALTHY, f"{loss} {failure.reason}" if failure else loss)
        of_applications = _failure_of_applications(context)
        if of_applications is None:
            return failure or images.check_recovery(context)
        outcome, why = of_applications
        return replace(failure, reason=f"{why} {failure.reason}") if failure else RunResult(outcome, why)

    def _recorded_failure(self) -> RunResult | None:
        """Return the failure whose remedies an earlier supervisor has begun; the probes may pass again by now."""
        facts = self.context.journal.facts
        if (cause := facts.remedies.cause if facts.remedies else facts.rollback_cause) is None:
            return None
        return RunResult(cause.outcome, cause.reason, end=facts.remedies.end if facts.remedies else StepEnd.UNHEALTHY)

    def _conclude(self, run_result: RunResult, failure: RunResult | None) -> RunResult:
        """Return the result of a change, after the remedies that its failure calls for."""
        context = self.context
        if failure is None:
            return self._recovered(run_result)
        end = ending.of_failure(failure)
        failure = replace(failure, end=end)
        if step_end.is_broken(end) and updater_results.has_run(context) and context.journal.facts.remedies is None:
            context.remember(suspects=updater_suspects.after_failure(context.journal.facts))
        if step_end.follows(end) is not Next.UNDO:
            return _left_broken(run_result, failure, guard.obstacle(context))
        preparation.begin(context, failure, _output(run_result), can_recheck=self._can_recheck(failure))
        while True:  # each round is tried once
            match decision.next_remedy(context):
                case (Remedy.DOWNGRADE_SUSPECTS | Remedy.DOWNGRADE_OTHERS) as remedy, _:
                    automatic.attempt(context, remedy)
                case Remedy.ROLL_BACK, _:
                    return self._roll_back(run_result, failure)
                case Remedy.ALERT, _ if automatic.has_passed_check(context) and (why := reachability.why_lost(context)):
                    automatic.show_first_failure(context)  # a rollout checks the guest where it is now
                    return _left_broken(run_result, replace(failure, end=StepEnd.BROKEN_AND_MOVED), why)
                case Remedy.ALERT, obstacle:
                    automatic.reinstall_if_useless(context)
                    end = StepEnd.FAILED if automatic.has_passed_check(context) else end
                    return _left_broken(run_result, replace(failure, end=end), obstacle)
                case _:
                    return self._mended(run_result, failure)

    def _can_recheck(self, failure: RunResult) -> bool:
        """Return whether the probes can judge a downgrade; a hook, an image or an updater has failed for good."""
        checked = self.context.journal.ended("probe")
        if checked is None or _failure_of_applications(self.context):
            return False
        return checked.outcome == "failed" or failure.end is StepEnd.INSTALLATION_STOPPED

    def _mended(self, run_result: RunResult, failure: RunResult) -> RunResult:
        """Return the result of a patch whose guest has passed its check after a downgrade."""
        run_result = self._recovered(run_result)
        script = "" if run_result.outcome in GOOD else f" Installation before the downgrade: {run_result.reason}"
        return replace(run_result, reason=(failure.reason + script).strip(), end=ending.of_downgrade(run_result))

    def _recovered(self, run_result: RunResult) -> RunResult:
        """Return a success for a script that was partial only by services which the watch has seen come back."""
        notes, watch = self._notes(run_result), result.watch(self.context)
        if (
            run_result.outcome is not Outcome.PARTIAL
            or not notes.ended_by_restarts
            or not watch
            or watch.result != "healthy"
        ):
            return run_result
        changed = self.context.journal.facts.changed_packages
        return replace(run_result, outcome=Outcome.OK, reason=describe(len(changed), notes))

    def _roll_back(self, run_result: RunResult, failure: RunResult) -> RunResult:
        context = self.context
        automatic.show_first_failure(context)
        context.journal.note(rollback_cause=Failure(failure.outcome, failure.reason))
        earlier = context.journal.ended(ROLLBACK)
        if earlier is None or earlier.outcome not in ("ok", "failed"):
            dpkg_failure.record(context, _output(run_result))  # the rollback's end depends on it
            context.attempt(ROLLBACK, lambda: rollback.roll_back(context))
        back = context.journal.ended(ROLLBACK)
        context.journal.note(rolled_back=bool(context.journal.facts.rolled_back))
        automatic.after_rollback(context)
        how = back.reason if back else "The result of the rollback could not be recorded."
        has_succeeded = back is not None and back.outcome == "ok"
        installation = f"Installation before the rollback: {reason.without_restarts(run_result)}"
        return replace(
            run_result,
            outcome=Outcome.ROLLED_BACK if has_succeeded else Outcome.ROLLBACK_FAILED,
            reason=" ".join(filter(None, [how, failure.reason, installation])),
            end=ending.of_rollback(context, has_succeeded=has_succeeded),
        )

    def _release(self, run_result: RunResult) -> None:
        """Remove this job's snapshot if it is needless, or old ones if all is well; after a failure all are kept."""
        context = self.context
        needless = _has_changed_nothing(run_result)
        watch = result.watch(context)
        is_proven = (watch is None or watch.result == "healthy") and not probe.unproven(context)
        is_well = run_result.outcome in GOOD and is_proven and not context.journal.facts.out_of_sight
        is_well &= not search_step.is_step(context)  # the later steps need its snapshot; the control plane expires it
        if (needless and context.journal.facts.snapshot) or (is_well and context.plan.protect.endswith("snapshot")):
            context.attempt("release", lambda: protection.release(context, needless=needless))


def script_options(context: JobContext) -> list[str]:
    """Return the options that the job itself gives its script. Raises StepFailed, OSError."""
    if context.plan.downgrade is not None:
        return ordered.begin(context, context.plan.downgrade)
    sources = (repair_options, saving.options, replacements.options, unprotected.options, restarts.options)
    return [option for source in sources for option in source(context)]


def repair_options(context: JobContext) -> list[str]:
    """Return the option with which the script puts back the earlier version of a package that it cannot install.

    No distribution supports a downgrade, so it is tried only where a rollback can follow it.
    """
    is_offered = PUT_BACK_MARK in context.job.script and not context.job.dry_run
    return ["--put-back"] if is_offered and decision.may_roll_back(context) else []


def _left_broken(run_result: RunResult, failure: RunResult, obstacle: str) -> RunResult:
    words = [failure.reason, obstacle]
    words.append(
        f"Result of the update: {run_result.reason}" if failure.reason and run_result.reason else run_result.reason
    )
    # A script that has failed itself keeps its outcome, which says more.
    worse = failure if run_result.outcome in CHANGED or failure.outcome is Outcome.CANCELLED else run_result
    return replace(run_result, outcome=worse.outcome, reason=" ".join(filter(None, words)), end=failure.end)


def _output(run_result: RunResult) -> bytes:
    return run_result.done.stdout if run_result.done else b""


def _failure_of_applications(context: JobContext) -> tuple[Outcome, str] | None:
    return update.failure(context) or updater_results.failure(context)


def _has_changed_nothing(run_result: RunResult) -> bool:
    return run_result.end is not None and step_end.changed_nothing(run_result.end)


def _final_end(run_result: RunResult) -> StepEnd:
    """Return the end that a step has named, or else the one that the outcome stands for."""
    if run_result.end is not None:
        return run_result.end
    return StepEnd.DONE if run_result.outcome in GOOD else StepEnd.FAILED
