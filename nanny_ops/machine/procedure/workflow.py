"""Run the steps of a job: preflight, pull, protect, start, hooks, script, images, probes, rollback, restore.

The steps after the script always run to the end. If a supervisor is killed, the next one resumes after the script:
the script and the hooks are started at most once.
"""

import operator
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from msgspec import UNSET

from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import (
    comparison,
    disk_space,
    guest_state,
    hook,
    preflight,
    probe,
    protection,
    rollback,
)
from nanny_ops.machine.procedure.applications import listing, update
from nanny_ops.machine.procedure.health import readability, result, stoppage
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Failure, ScriptResult
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.run import TAIL, ProcessResult
from nanny_ops.machine.targets.script_run import UNREACHABLE, RunResult, describe, packages_or_none
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import MAX_PATHS, PatchReport
from nanny_ops.protocol.probe import STATELESS

SCRIPT = "script"
#: Outcomes of a script that changed packages, all or in part; post hooks and probes run after these.
CHANGED = GOOD | {Outcome.PARTIAL}
#: Outcomes of a script that has changed nothing, so that it needs neither probes nor its snapshot.
UNCHANGED = (Outcome.NOTHING_TO_DO, Outcome.UNTESTED)
#: Reason for a job whose supervisor was killed before the script.
CUT_SHORT = "The job's supervisor was killed, for example by a restart of the machine; the script was not run."
INTERRUPTED = "A package transaction may be incomplete: the next order reports it, and one with 'repair' repairs it."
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
            if error.end is not None:
                self.context.remember(end=error.end)
            run_result = RunResult(error.problem.outcome, self._reason_of(error))
        return self._after(run_result)

    def run_plain(self, *, seal: str, began: str) -> RunResult:
        """Run only the script; the journal begins with the given facts, just before the script."""
        run_result = self.run_script(lambda: self.context.journal.note(script_begun=True, seal=seal, began=began))
        if self.context.journal.has_entries:
            self._save_result(run_result)
            self._compare(run_result)
        return replace(run_result, reason=f"{run_result.reason} {comparison.losses(self.context)}".rstrip())

    def resume(self) -> RunResult:
        """Continue the job of a killed supervisor, without repeating what it started."""
        hook.stop_interrupted(self.context)
        stored = self.context.journal.facts.script_result
        if stored is not None:
            run_result = self._load_result(stored)
        elif not self.context.journal.facts.script_begun:
            outcome = Outcome.CANCELLED if self.context.cancelled else Outcome.AGENT_ERROR
            run_result = RunResult(outcome, CUT_SHORT)
        else:
            run_result = self.resume_script() or RunResult(Outcome.UNKNOWN, SCRIPT_LOST)
            self._save_result(run_result)
        return self._after(run_result)

    def report(self, run_result: RunResult) -> PatchReport:
        """Return the report that accompanies the outcome."""
        context, facts = self.context, self.context.journal.facts
        notes = self._notes(run_result).report()
        return replace(
            notes,
            end=facts.end,
            steps=context.journal.steps,
            probes=context.probes[:256],
            boot_services=facts.boot_services[:MAX_PATHS],
            service_changes=comparison.changes(context),
            watch=result.to_report(context),
            unreadable=readability.recorded(context),
            evidence=facts.evidence,
            suspects=facts.suspects,
            applications=facts.applications,
            images=update.results(context),
            outside_data=update.outside_data(context),
            hooks=context.hooks,
            protection=protection.get_protection(context),
            rolled_back=facts.rolled_back,
            discarded_seconds=facts.discarded_seconds if facts.rolled_back else None,
            found=facts.state_before,
            left_in=guest_state.left_in(context),
            strays=facts.strays,
            notes=[text[:4096] for text in [*notes.notes, *context.notes][:256]],
        )

    def _notes(self, run_result: RunResult) -> note.Notes:
        """Return the notes of the script; it judges a restart after two seconds, and the watch knows better."""
        notes = note.read(run_result.done.stdout) if run_result.done else note.Notes()
        watch = result.watch(self.context)
        return notes.recovered() if watch and watch.result == "healthy" and not self.context.job.dry_run else notes

    def _before(self) -> None:
        """Run the steps before the script. Raises StepFailed."""
        context = self.context
        context.step("preflight", lambda: preflight.check(context))
        if not context.journal.facts.was_stopped:
            self._step("space", lambda: disk_space.check_space(context))
            self.rehearse(self._prepare)
            self._pull()
        self._step("protect", lambda: protection.protect(context))
        if context.journal.facts.was_stopped:
            self._step("start", lambda: guest_state.start(context))
            self._step("space", lambda: disk_space.check_space(context))
            self.rehearse(self._prepare)
            self._pull()
        context.journal.note(ready=True)
        for number in hook.pending(context, lambda planned: planned.stage == "pre"):
            self._step(hook.step_name(number), partial(hook.run, context, number))
        in_dry_run = context.plan.dry_run_probes and {item.kind for item in context.plan.probes} <= STATELESS
        if context.plan.verifies and context.job.dry_run:
            self._step("probe", self._look_again)
        elif context.plan.probes and (in_dry_run or not context.job.dry_run):
            self._step("baseline", lambda: probe.baseline(context))

    def _pull(self) -> None:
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

    def _look_again(self) -> str:
        """Run the probes of an earlier patch; what follows from them is for its rollout to decide."""
        failing = [item.name for item in probe.run_until_healthy(self.context, "after") if not item.healthy]
        if (watch := result.watch(self.context)) and watch.result != "healthy":
            return f"Its services are {watch.result}: {watch.reason}"
        return f"Not healthy: {', '.join(failing)}." if failing else "No probe fails."

    def _step(self, name: str, work: Callable[[], str]) -> None:
        self.context.check_cancelled()
        self.context.step(name, work)

    def _script(self) -> RunResult:
        run_results: list[RunResult] = []

        def work() -> str:
            run_result = self.run_script(lambda: self.context.journal.note(script_begun=True))
            run_results.append(run_result)
            self._save_result(run_result)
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

    def _save_result(self, run_result: RunResult, prefix: str = "") -> None:
        done = run_result.done
        stored = ScriptResult(outcome=run_result.outcome, reason=run_result.reason[:4096])
        if done is not None:
            stored = ScriptResult(
                outcome=stored.outcome,
                reason=stored.reason,
                exit_code=done.exit_code,
                timed_out=done.timed_out,
                stopped=done.stopped,
                stdout_truncated=done.stdout_truncated,
                stderr_truncated=done.stderr_truncated,
                seconds=done.seconds,
                prefix=prefix,
            )
        if done is None and run_result.outcome is not Outcome.UNKNOWN:  # the call that was to start it has refused
            self.context.journal.note(script_result=stored, script_begun=False)
        else:
            self.context.journal.note(script_result=stored)

    def _load_result(self, stored: ScriptResult) -> RunResult:
        """Return the recorded result of the script with the end of its output."""
        if stored.exit_code is UNSET:
            return RunResult(stored.outcome, stored.reason)
        done = ProcessResult(
            argv=(),
            exit_code=stored.exit_code,
            stdout=_tail(self.context.directory / f"{stored.prefix}stdout"),
            stderr=_tail(self.context.directory / f"{stored.prefix}stderr"),
            timed_out=stored.timed_out,
            stopped=stored.stopped,
            stdout_truncated=stored.stdout_truncated,
            stderr_truncated=stored.stderr_truncated,
            seconds=stored.seconds,
        )
        return RunResult(stored.outcome, stored.reason, done)

    def _after(self, run_result: RunResult) -> RunResult:
        """Run the steps after the script, whatever its outcome, and return the final result."""
        context = self.context
        started = context.journal.facts.script_begun
        if started and run_result.outcome in CHANGED:
            update.recreate(context)
        if run_result.outcome is Outcome.NOTHING_TO_DO and context.journal.begun(update.RECREATE):
            has_left = any(package.version for package in self._notes(run_result).left)
            run_result = replace(
                run_result, outcome=Outcome.OK, reason=run_result.reason if has_left else "No package changes."
            )
        if started and not context.job.dry_run and self._is_reachable(run_result):
            run_result = self._verify(run_result)
        update.tidy(context)
        if context.journal.facts.ready:
            for number in hook.pending(context, lambda h: h.stage == "post" and h.on_failure == "always"):
                context.attempt(hook.step_name(number), partial(hook.run, context, number))
        if started:
            self._compare(run_result)
        self._clean_up(run_result)
        restored = context.attempt("restore", lambda: guest_state.restore(context))
        self._release(run_result, started=started)
        return replace(run_result, reason=self._reason(run_result, restored=restored))

    def _compare(self, run_result: RunResult) -> None:
        changed = not self.context.job.dry_run and self._is_reachable(run_result)
        comparison.conclude(self.context, run_result.done.stdout if run_result.done else b"", changed=changed)
        if run_result.done is not None and run_result.outcome not in UNREACHABLE:
            stoppage.record(self.context, run_result.done.stdout)
            listing.record(self.context, run_result.done.stdout)
            readability.record(self.context)

    def _is_reachable(self, run_result: RunResult) -> bool:
        return run_result.outcome not in (*UNREACHABLE, Outcome.CANCELLED, *UNCHANGED)

    def _verify(self, run_result: RunResult) -> RunResult:
        """Run the post hooks, the bake time and the probes, and roll the target back if they fail."""
        return self._conclude(run_result, self._find_failure(run_result))

    def _find_failure(self, run_result: RunResult) -> RunResult | None:
        """Run the steps that judge the change, and return the first failure."""
        is_watched = self.context.journal.facts.baseline is not None
        if is_watched:
            self._tell_the_watch(run_result)
        failure = self._earlier_failure() or (None if is_watched else _failed_restart(run_result))
        failure = failure or self._post_hooks(run_result) or self._before_probes(run_result) or self._check_health()
        if (recreation := update.failure(self.context)) and not self._earlier_failure():
            outcome, reason = recreation
            failure = replace(failure, reason=f"{reason} {failure.reason}") if failure else RunResult(outcome, reason)
        return failure

    def _conclude(self, run_result: RunResult, failure: RunResult | None) -> RunResult:
        """Return the result of a change; after a failure the target is rolled back, if that is possible."""
        if failure is None:
            return self._recovered(run_result)
        if outside := update.outside_data(self.context):
            why = f"It is not rolled back, since the old images would meet newer data of {', '.join(outside)[:500]}."
            failure = replace(failure, reason=f"{failure.reason} {why}")
        if failure.outcome is Outcome.CANCELLED or outside or not rollback.possible(self.context):
            worse = failure if run_result.outcome in CHANGED or failure.outcome is Outcome.CANCELLED else run_result
            return replace(
                run_result, outcome=worse.outcome, reason=f"{failure.reason} The script: {run_result.reason}"
            )
        return self._roll_back(run_result, failure)

    def _tell_the_watch(self, run_result: RunResult) -> None:
        """Record the packages that were changed, and whether a reboot will follow."""
        context = self.context
        stdout = run_result.done.stdout if run_result.done else b""
        rule = context.plan.reboot
        may_reboot = run_result.outcome in GOOD and not context.journal.facts.was_stopped
        reboots = may_reboot and (rule == "always" or (rule == "if-required" and note.read(stdout).reboot_required))
        changed = {package.name: package.version for package in packages_or_none(stdout) or ()}
        context.remember(changed_packages=changed, reboot_follows=bool(reboots))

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

    def _earlier_failure(self) -> RunResult | None:
        """Return why an earlier supervisor began a rollback; the probes may pass again by now."""
        cause = self.context.journal.facts.rollback_cause
        return RunResult(cause.outcome, cause.reason) if cause else None

    def _post_hooks(self, run_result: RunResult) -> RunResult | None:
        """Run the post hooks if the script changed packages; return the failure of a hook that must succeed."""
        if run_result.outcome not in CHANGED:
            return None
        for number, planned in enumerate(self.context.plan.hooks):
            if planned.stage != "post" or planned.on_failure == "always":
                continue
            name = hook.step_name(number)
            if self.context.journal.begun(name):
                if planned.on_failure == "must-succeed" and (failure := self._failure_of(name)):
                    return failure
                continue
            try:
                self.context.step(name, partial(hook.run, self.context, number))
            except StepFailed as error:
                return RunResult(error.problem.outcome, error.problem.reason)
        return None

    def _failure_of(self, name: str) -> RunResult | None:
        """Return the failure of a hook that an earlier supervisor started; an interrupted hook counts as failed."""
        step = self.context.journal.ended(name)
        if step is None or step.outcome not in ("failed", "unknown", "cancelled"):
            return None
        outcome = Outcome.CANCELLED if step.outcome == "cancelled" else Outcome.HOOK_FAILED
        return RunResult(outcome, step.reason)

    def _check_health(self) -> RunResult | None:
        """Run the probes after the bake time and return their failure, None if they pass or the plan has none."""
        context = self.context
        if not context.plan.probes:
            return None
        earlier = context.journal.ended("probe")
        if earlier is not None and earlier.outcome in ("ok", "failed"):  # the guest may be shutting down again by now
            return None if earlier.outcome == "ok" else RunResult(Outcome.UNHEALTHY, earlier.reason)
        unhealthy: list[str] = []

        def run_probes() -> str:
            results = probe.run_until_healthy(context, "after")
            unhealthy.extend(f"{item.name}: {item.reason}" for item in probe.newly_unhealthy(context, results))
            unhealthy_before = context.journal.facts.unhealthy_before
            still = [item.name for item in results if not item.healthy and item.name in unhealthy_before]
            if unhealthy:
                raise StepFailed(Outcome.UNHEALTHY, f"Not healthy after the change: {'; '.join(unhealthy)}"[:2000])
            if still:
                context.notes.append(f"Already unhealthy before the change: {', '.join(still)}.")
            watch = result.watch(context)
            if watch and watch.reason:
                return watch.reason
            return _unproven(context) or "The target is as healthy as before."

        try:
            if context.plan.bake_seconds:
                context.step("bake", lambda: self._bake(context.plan.bake_seconds))
            context.step("probe", run_probes)
        except StepFailed as error:
            return RunResult(error.problem.outcome, error.problem.reason)
        return None

    def _bake(self, seconds: int) -> str:
        self.context.wait(seconds)
        return f"{seconds} s passed."

    def _roll_back(self, run_result: RunResult, failure: RunResult) -> RunResult:
        context, changed = self.context, f"{failure.reason} The script: {_without_restarts(run_result)}"
        context.journal.note(rollback_cause=Failure(failure.outcome, failure.reason))
        earlier = context.journal.ended("rollback")
        if earlier is None or earlier.outcome not in ("ok", "failed"):
            context.attempt("rollback", lambda: rollback.roll_back(context))
        back = context.journal.ended("rollback")
        context.journal.note(rolled_back=bool(context.journal.facts.rolled_back))
        how = back.reason if back else "The result of the rollback could not be recorded."
        good = back is not None and back.outcome == "ok"
        outcome = Outcome.ROLLED_BACK if good else Outcome.ROLLBACK_FAILED
        return replace(run_result, outcome=outcome, reason=f"{how} {changed}")

    def _release(self, run_result: RunResult, *, started: bool) -> None:
        """Remove snapshots that are not needed any more; after a failure all are kept."""
        context = self.context
        needless = not started or run_result.outcome in UNCHANGED
        snapshot_name = context.journal.facts.snapshot
        watch = result.watch(context)
        is_well = run_result.outcome in GOOD and (watch is None or watch.result == "healthy") and not _unproven(context)
        if (needless and snapshot_name) or (is_well and context.plan.protect.endswith("snapshot")):
            context.attempt("release", lambda: protection.release(context, needless=needless))

    def _reason(self, run_result: RunResult, *, restored: bool) -> str:
        """Add to a reason what is different about the target now, such as a guest that still runs."""
        words, kept = [run_result.reason], protection.get_protection(self.context)
        if not self.context.journal.facts.rolled_back:
            words.append(update.summary(self.context))
        if run_result.outcome not in (Outcome.UNHEALTHY, Outcome.ROLLBACK_FAILED):  # these name what is lost
            words.append(comparison.losses(self.context))
        if (watch := result.watch(self.context)) and watch.result == "unknown":
            words.append(f"Whether it is healthy is unknown. {watch.reason}")
        elif run_result.outcome in GOOD and self.context.journal.begun("probe"):
            words.append(_unproven(self.context))
        if run_result.outcome is Outcome.CANCELLED:
            words += self._left_by_cancel()
            if restored and self.context.journal.facts.started_guest:
                words.append("The guest is stopped again, as before.")
        if not restored:
            step = self.context.journal.ended("restore")
            words.append(step.reason if step else "The guest may still be running, though it was stopped before.")
        if run_result.outcome not in GOOD and kept and kept.kind == "snapshot" and kept.kept:
            words.append(f"Snapshot {kept.name} is kept.")
        if self.context.journal.facts.script_begun:
            words.append(self.context.journal.facts.protection_remark)
        return " ".join(filter(None, words))

    def _left_by_cancel(self) -> list[str]:
        """Describe what a cancelled order has changed."""
        facts = self.context.journal.facts
        if not facts.script_begun:
            names = [hook.step_name(number) for number in range(len(self.context.plan.hooks))]
            ran = any(self.context.journal.begun(name) for name in names)
            return ["A hook was started; no package was changed." if ran else "Nothing was changed."]
        cut_short = facts.script_outcome is Outcome.CANCELLED
        return [INTERRUPTED] if cut_short and not self.context.job.dry_run else []

    def _reason_of(self, error: StepFailed) -> str:
        if error.says_unchanged or self.context.journal.facts.script_begun:
            return error.problem.reason
        return f"{error.problem.reason} The script was not started."


def _unproven(context: JobContext) -> str:
    """Return a sentence on the probes that prove nothing, since they could not run before; empty without any."""
    names = ", ".join(probe.unproven(context))
    return f"Whether it is healthy is unknown, since these probes could not run: {names[:1000]}." if names else ""


def _failed_restart(run_result: RunResult) -> RunResult | None:
    """Return the failure of services that ran before the script restarted them; it needs no probe."""
    stale = note.read(run_result.done.stdout).stale if run_result.done else []
    names = ", ".join(service.name for service in stale if service.why == "failed")
    return RunResult(Outcome.UNHEALTHY, f"Not running after the restart: {names[:1000]}.") if names else None


def _without_restarts(run_result: RunResult) -> str:
    """Return the reason of a script without its lists of restarts, which a rollback makes void."""
    stdout = run_result.done.stdout if run_result.done else b""
    notes = note.read(stdout)
    if run_result.outcome not in GOOD or not (notes.stale or notes.restarted):
        return run_result.reason
    return describe(len(packages_or_none(stdout) or ()), note.Notes(left=notes.left))


def _tail(path: Path) -> bytes:
    try:
        with path.open("rb") as file:
            file.seek(max(0, path.stat().st_size - TAIL))
            return file.read(TAIL)
    except FileNotFoundError:
        return b""
