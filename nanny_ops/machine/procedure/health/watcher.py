"""Run the probe ``services`` during one stage of a job: read the target again and again, and record the result.

``judgement.py`` decides what the looks mean. This module does what touches the target, the journal and the store.
"""

import contextlib
from collections.abc import Callable, Sequence
from dataclasses import asdict, replace

from nanny_ops.diagnosis import profile
from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import probe_checks, shell, target_query
from nanny_ops.machine.procedure.health import (
    abilities,
    baseline_transfer,
    dns_port,
    evidence,
    fetching,
    path_fetching,
    result,
    sample,
)
from nanny_ops.machine.procedure.health import baseline as health_baseline
from nanny_ops.machine.procedure.health.activity import intake
from nanny_ops.machine.procedure.health.asking import caller, coverage
from nanny_ops.machine.procedure.health.baseline import Baseline, BaselineStore
from nanny_ops.machine.procedure.health.container import ENGINE
from nanny_ops.machine.procedure.health.judgement import Judgement, any_service
from nanny_ops.machine.procedure.health.kinds import own_checks
from nanny_ops.machine.procedure.health.network import outage, port_owners
from nanny_ops.machine.procedure.health.recording import Recorder, Turn
from nanny_ops.machine.procedure.health.remedy import restart
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course, begin_course
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Stage
from nanny_ops.machine.procedure.probe_checks import Health
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.protocol.dependency import MAX_CONNECTIONS
from nanny_ops.protocol.logic.health import SERVICES
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.progress import WATCH
from nanny_ops.protocol.patch_report import MAX_STEPS, ServiceChange, Step, Watch
from nanny_ops.protocol.text import clock

#: Seconds after the beginning of a patch within which the check after its reboot may start a service.
STARTS_FOR = 12 * 3600
NO_BASELINE = "the services that ran before the patch are not known."
NOT_ON_THIS_NODE = "This node has no usable record of the services that ran before the patch, so none was compared."


class Watcher:
    """The probe ``services`` in the stage before, after or after_rollback; it does nothing for a plan without it."""

    def __init__(self, context: JobContext, stage: Stage) -> None:
        """Find the state to compare with."""
        self._context = context
        self._stage = stage
        self._store = BaselineStore.of(context)
        self._recorder = Recorder(self._store.state_dir)
        self._is_wanted = any(probe.kind == SERVICES for probe in context.plan.probes)
        self._baseline = self._find_baseline() if self._is_wanted and stage != "before" else None
        self._judgement = self._begin(self._baseline) if self._baseline else None
        self._quiet_since: float | None = None
        # Containers survive an update of Docker that can start no new one, so the look has to start one.
        changed = self._baseline.packages if self._baseline and stage == "after" and not context.job.dry_run else ()
        self._must_prove = any(map(ENGINE.fullmatch, changed))
        self.health: Health = probe_checks.unknown(NO_BASELINE)
        # A check that has nothing to compare with still looks once, since that can show a repair.
        is_uncompared = self._baseline is None and bool(context.plan.verifies)
        self._needs_first_look = self._is_wanted and (stage == "before" or is_uncompared)
        if self._baseline and self._baseline.unread:
            self._end_without_look(
                f"The state of the services could not be read before the patch. {self._baseline.unread}"
            )
        elif self._is_wanted and is_uncompared:
            self._end_without_look(NOT_ON_THIS_NODE)

    def queries(self) -> list[Query]:
        """Return the queries of the next look; none once the result is known."""
        if self._needs_first_look:
            return sample.queries(None)
        if self._judgement is None or self._judgement.result:
            return []
        return sample.queries(self._judgement.course.before, prove=self._must_prove)

    def see(self, answers: Sequence[QueryResult]) -> None:
        """Judge the target's answers to :meth:`queries`; before the patch, keep them as the baseline."""
        if not answers:
            return
        context, judgement = self._context, self._judgement
        if judgement is None or self._needs_first_look:
            self._see_first(answers)
            return
        try:
            is_carried = self._baseline is not None and self._baseline.is_carried
            seen = fetching.again(context, judgement.course, sample.parse(answers), is_carried=is_carried)
            seen = replace(seen, answers=caller.again(context, judgement.course, seen))
            seen = replace(seen, paths=path_fetching.again(context, judgement.course.before, seen))
            if not is_carried:  # a forged baseline could name any machine
                seen = outage.with_tries(context.target, judgement.course.before, seen, judgement.findings)
        except (MachineError, StepFailed) as error:
            stopped = context.pve is not None and context.pve.left_in() == "stopped"
            turn = Turn(at=context.pace.tick(), why=str(error), stopped=stopped)
            judgement.miss(turn.why, turn.at, stopped=stopped)
        else:
            intake.record(context, seen)
            may_start = self._may_start(seen)
            self._must_prove = self._must_prove and seen.proof != ""
            may_remedy = context.plan.may_remedy and self._may_restart()
            turn = Turn(at=context.pace.tick(), look=seen, may_start=may_start, may_remedy=may_remedy)
            judgement.see(seen, turn.at, may_start=may_start, may_remedy=may_remedy)
            if may_start and not judgement.result:
                self._start(judgement)
            if not judgement.result:
                self._remedy(judgement)
        self._recorder.add(replace(turn, remedied=sorted(judgement.course.remedied), ended_at=context.pace.tick()))
        self._mark_step(judgement)
        if judgement.result:
            self._conclude(judgement)

    def follow(self, wait: Callable[[float], None]) -> bool:
        """Look at the target until the result is known, and return whether that took a further look.

        ``wait`` makes the pauses; what it raises for a cancelled order is passed on.
        """
        looked = False
        try:
            while self._judgement and not self._judgement.result:
                wait(self._judgement.pause)
                self.see(target_query.run_queries(self._context.target, self.queries()))
                looked = True
        finally:
            self._end_step("cancelled", "")
        return looked

    def _see_first(self, answers: Sequence[QueryResult]) -> None:
        try:
            seen = fetching.first(self._context, sample.parse(answers))
            seen = replace(seen, answers=caller.first(self._context, seen))
            unsteady = fetching.unsteady_pages(self._context, seen) if self._stage == "before" else []
            if self._stage == "before":
                seen = replace(seen, paths=path_fetching.first(self._context, seen))
        except (MachineError, StepFailed) as error:
            self.health = None, str(error)
            return
        intake.record(self._context, seen)
        self._context.remember(abilities=abilities.of(seen), connections=seen.network.connections())
        if self._stage == "before":
            self.health = True, ""
            self._keep_baseline(seen, unsteady)

    def _find_baseline(self) -> Baseline | None:
        """Return the state to compare with: from the job's journal, or for a later check that of its patch."""
        context = self._context
        if context.plan.verifies:
            return baseline_transfer.for_check(context, context.plan.verifies)
        return health_baseline.of_job(context)

    def _begin(self, baseline: Baseline) -> Judgement:
        context = self._context
        is_rolled_back = self._stage == "after_rollback" or context.plan.after_rollback
        course = begin_course(baseline, is_rolled_back=is_rolled_back)
        return Judgement(
            course,
            context.pace.tick(),
            health_baseline.unsteady(context, baseline),
            reboot_follows=self._stage == "after" and context.journal.facts.reboot_follows,
            reboot_may_follow=self._stage == "after" and context.journal.facts.reboot_may_follow,
            is_rolled_back=is_rolled_back,
            is_clone=context.is_clone,
            undoes_losses=context.plan.undo_losses and context.job.vmid is not None,  # a node has no way back
            allows_start=baseline_transfer.allows_start if baseline.is_carried else any_service,
        )

    def _end_without_look(self, why: str) -> None:
        """End as unknown at once, since there is no state before the patch to compare with."""
        self._judgement = Judgement(Course(Sample(profile_rows=[])), self._context.pace.tick())
        self._judgement.give_up(why)
        self._conclude(self._judgement)

    def _keep_baseline(self, before: Sample, unsteady_pages: Sequence[str]) -> None:
        """Write the look before the patch into the journal, with the services that later looks may start."""
        context = self._context
        starts = "--restart-services" in context.job.argv or bool(context.journal.facts.image_work)
        until = context.now().timestamp() + STARTS_FOR if starts else 0
        excepted = [word.partition("=")[2] for word in context.job.argv if word.startswith("--restart-except=")]
        spared = [pattern for patterns in excepted for pattern in patterns.split(",")]
        baseline = Baseline(order_id=context.job.job_id, before=before, starts_until=until, spared=spared)
        baseline = replace(baseline, unsteady=[("page", url) for url in unsteady_pages])
        boot_services = list(before.served.boot_services)
        context.remember(baseline=asdict(baseline), profile_before=before.profile_rows, boot_services=boot_services)
        context.remember(unreadable=own_checks.unrunnable(before), dns_addresses=dns_port.addresses(before.served))

    def _may_start(self, seen: Sample) -> bool:
        """Return whether this watch may start services that are down.

        The patch must have been allowed to restart services. Then its own watch may, and the first check after each
        boot; a service that is down at any other check has crashed, and a start would hide that.
        """
        last = self._baseline.last if self._baseline else None
        return self._may_restart() and (last is None or last.boot != seen.boot)

    def _may_restart(self) -> bool:
        """Return whether the patch was allowed to restart services, and that still holds here and now."""
        baseline = self._baseline
        if baseline is None or self._context.now().timestamp() > baseline.starts_until:
            return False
        carried = self._context.plan.carried
        return not baseline.is_carried or bool(carried and carried.may_start)

    def _start(self, judgement: Judgement) -> None:
        """Start each service that is down once, and restart each whose port has moved.

        An admin would try that before a rollback: an application may have ended only because its database restarted.
        """
        if names := judgement.to_start():
            judgement.course.started.update(names)
            target_query.run_queries(self._context.target, [shell.query("start", *names, seconds=90, max_output=1)])
            self._context.notes.append(f"Found stopped, and started again: {profile.listed(names, ', ')}.")
        if names := [name for name in judgement.to_restart() if self._baseline and not self._baseline.spares(name)]:
            judgement.course.ports.restarted.update(names)
            query = shell.query("start", "--running", *names, seconds=90, max_output=1)
            target_query.run_queries(self._context.target, [query])
            self._context.notes.append(f"Restarted once more, since a port has moved: {profile.listed(names, ', ')}.")

    def _remedy(self, judgement: Judgement) -> None:
        """Restart the services that have lost a function, as far as a patch may restart them."""
        if not judgement.to_remedy or self._baseline is None:
            return
        context = self._context
        query = restart.query(judgement.to_remedy, self._baseline.spared)
        (answer,) = target_query.run_queries(context.target, [query])
        names = [name for name in judgement.to_remedy if name in answer.output.splitlines()]
        judgement.note_restarts(names, context.pace.tick())
        if names:
            context.notes.append(f"Restarted after a failed health check: {profile.listed(names, ', ')}.")

    def _mark_step(self, judgement: Judgement) -> None:
        """Begin the step ``watch`` once all services are back, which lets the next guest begin, and end it."""
        context = self._context
        if judgement.result:
            self._end_step("ok" if judgement.result == "healthy" else "failed", judgement.reason)
        elif judgement.is_quiet and self._stage == "after" and not context.journal.begun(WATCH):
            with contextlib.suppress(OSError):
                context.journal.begin(WATCH)
                self._quiet_since = context.pace.tick()

    def _end_step(self, outcome: str, reason: str) -> None:
        if self._quiet_since is None:
            return
        context = self._context
        seconds = context.pace.tick() - self._quiet_since
        began = clock.stamp(context.now() - seconds * clock.SECOND)
        self._quiet_since = None
        reason = plain(reason)[:4096] or "The services that were restarted have stayed up."
        with contextlib.suppress(OSError):
            step = Step(name=WATCH, outcome=outcome, reason=reason, started_at=began, duration_ms=round(seconds * 1000))
            context.journal.end(step)

    def _conclude(self, judgement: Judgement) -> None:
        """Record the result of a watch that has ended, for the probe and for the report."""
        context = self._context
        last = judgement.course.last
        reason = plain(judgement.reason)
        self.health = {"broken": (False, reason), "unknown": (None, reason)}.get(judgement.result, (True, ""))
        seconds, jobs = round(context.pace.tick() - judgement.began), judgement.jobs[:MAX_STEPS]
        watch = Watch(result=judgement.result, reason=reason, seconds=seconds, jobs=jobs)
        watch = replace(watch, restarted=_names(sorted(judgement.course.remedied)))
        if last is not None:
            covered = coverage.of(judgement.course.before)
            watch = replace(watch, asked=_names(covered.asked), only_running=_names(covered.only_running))
            watch = replace(watch, unasked_applications=_names(covered.unasked_applications))
            watch = replace(watch, new_processes=_names(coverage.new_processes(judgement.course.before, last)))
        changes: list[ServiceChange] | None = [
            replace(result.to_record(change), text=plain(change.text)[:4096])
            for change in judgement.changes[:MAX_STEPS]
        ]
        if judgement.result == "unknown" and not changes:  # an empty list would say that all is as before
            changes = None
        self._keep_abilities(judgement)
        if self._baseline is not None:
            self._recorder.save(self._baseline, judgement)
        rows = last.profile_rows if last else []
        if self._stage == "after":
            context.remember(watch_after=watch, changes_after=changes, profile_after=rows)
        else:
            context.remember(watch_after_rollback=watch, changes_after_rollback=changes, profile_after_rollback=rows)
        if self._baseline is not None and self._stage == "after":
            self._collect_evidence(self._baseline, judgement)
            if last is not None and judgement.result != "broken":
                port_owners.record(context, self._baseline, last)
            self._store_baseline(self._baseline, judgement)
        # The pages that were fetched have made an idle application connect to its servers.
        if last is not None and judgement.course.last_at is not None and (later := last.network.connections()):
            both = dict.fromkeys([*(context.journal.facts.connections or ()), *later])
            context.remember(connections=list(both)[:MAX_CONNECTIONS])

    def _keep_abilities(self, judgement: Judgement) -> None:
        """Record the abilities of the last look, unless that is an earlier watch's."""
        course = judgement.course
        if course.last is None or course.last_at is None:
            self._context.remember(abilities={})
            return
        names = [change.item.name for change in judgement.changes[:MAX_STEPS] if change.lost]
        lost = abilities.lost(course.before, course.last, names)
        self._context.remember(abilities=abilities.of(course.last), lost_abilities=lost)

    def _collect_evidence(self, baseline: Baseline, judgement: Judgement) -> None:
        """Save the logs of the failing services, and name the suspects."""
        last = judgement.course.last
        if judgement.result == "healthy" or last is None:
            return
        # Until a look has been read, ``last`` is that of the baseline, and a forged one could name any file as a log.
        if baseline.is_carried and judgement.course.last_at is None:
            return
        carried = self._context.plan.carried
        if baseline.is_carried and not (carried and carried.may_read_logs):
            self._context.notes.append("No logs were saved, since this node's policy limits investigations.")
            return
        evidence.collect(self._context, baseline, last, judgement.findings)

    def _store_baseline(self, baseline: Baseline, judgement: Judgement) -> None:
        """Keep the baseline on this node for the next check, with what this watch has seen."""
        context = self._context
        drawing = sorted(judgement.course.ports.drawing)
        baseline = replace(baseline, last=judgement.course.last, drawing=drawing, counts=judgement.relapses.counts)
        try:
            self._store.write(context.job.vmid, baseline)
        except OSError as error:
            context.log(error)
            context.notes.append(f"The state before the patch could not be kept for later checks: {error.strerror}.")


def _names(names: Sequence[str]) -> list[str]:
    return [plain(name)[:255] for name in names[:MAX_STEPS]]
