"""Take the looks of the probe ``services`` during one stage of a job, and record what they came to."""

import contextlib
from collections.abc import Callable, Sequence
from dataclasses import asdict, replace

import msgspec

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.page_flaws import USER_AGENT
from nanny_ops.errors import MachineError
from nanny_ops.machine.launch.profile_store import ProfileStore
from nanny_ops.machine.procedure import probe_checks, target_network, target_query
from nanny_ops.machine.procedure.health import evidence, look, pages, result, shell
from nanny_ops.machine.procedure.health.asking import caller, differences
from nanny_ops.machine.procedure.health.baseline import Baseline, BaselineStore
from nanny_ops.machine.procedure.health.container import ENGINE
from nanny_ops.machine.procedure.health.course import Course
from nanny_ops.machine.procedure.health.drawn_ports import DrawnPorts
from nanny_ops.machine.procedure.health.judgement import Judgement
from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Stage
from nanny_ops.machine.procedure.network_probe import Checked, NetworkCheck, excerpt
from nanny_ops.machine.procedure.probe_checks import Health
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.progress import WATCH
from nanny_ops.protocol.patch_report import MAX_STEPS, ServiceChange, Step, Watch
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.text import clock

#: Seconds after the beginning of a patch within which the check after its reboot may start a service.
STARTS_FOR = 12 * 3600
NO_BASELINE = "the services that ran before the patch are not known."
SERVICES = "services"


class Watcher:
    """The probe ``services`` in the stage before, after or after_rollback; it does nothing for a plan without it."""

    def __init__(self, context: JobContext, stage: Stage) -> None:
        """Find the state to compare with."""
        self._context, self._stage = context, stage
        self._store = BaselineStore(context.directory.parent.parent)
        self._is_wanted = any(probe.kind == SERVICES for probe in context.plan.probes)
        self._baseline = self._find_baseline() if self._is_wanted and stage != "before" else None
        self._judgement = self._begin(self._baseline) if self._baseline else None
        self._quiet_since: float | None = None
        changed = self._baseline.packages if self._baseline and stage == "after" and not context.job.dry_run else ()
        self._must_prove = any(map(ENGINE.fullmatch, changed))
        self.health: Health = probe_checks.unknown(NO_BASELINE)
        if self._judgement and self._baseline and self._baseline.unread:
            self._judgement.give_up(f"Its services could not be read before the patch. {self._baseline.unread}")
            self._conclude(self._judgement)

    def queries(self) -> list[Query]:
        """Return the queries of the next look; none once the result is known."""
        if self._stage == "before" and self._is_wanted:
            return look.queries(None)
        if self._judgement is None or self._judgement.result:
            return []
        return look.queries(self._judgement.course.before, prove=self._must_prove)

    def see(self, answers: Sequence[QueryResult]) -> None:
        """Take the answers to :meth:`queries`."""
        if not answers:
            return
        context, judgement = self._context, self._judgement
        if judgement is None:
            self._see_first(answers)
            return
        try:
            seen = self._with_pages(look.parse(answers), judgement.course.before)
            seen = replace(seen, answers=caller.again(context, judgement.course, seen))
        except (MachineError, StepFailed) as error:
            stopped = context.pve is not None and context.pve.left_in() == "stopped"
            judgement.miss(str(error), context.pace.tick(), stopped=stopped)
        else:
            may_start = self._may_start(seen)
            self._must_prove = self._must_prove and seen.proof != ""
            judgement.see(seen, context.pace.tick(), may_start=may_start)
            if may_start and not judgement.result:
                self._start(judgement)
        self._mark_step(judgement)
        if judgement.result:
            self._conclude(judgement)

    def follow(self, wait: Callable[[float], None]) -> bool:
        """Look until the result is known; return whether that took a further look. Raises what ``wait`` does."""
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
            seen = look.parse(answers)
            seen = replace(self._with_pages(seen, seen), answers=caller.first(self._context, seen))
        except (MachineError, StepFailed) as error:
            self.health = None, str(error)
            return
        self.health = True, ""
        self._keep_baseline(seen)

    def _find_baseline(self) -> Baseline | None:
        context, facts = self._context, self._context.journal.facts
        if context.plan.verifies:
            return self._store.read(context.job.vmid, context.plan.verifies)
        if facts.baseline is not None:
            baseline = msgspec.convert(facts.baseline, Baseline)
            return replace(baseline, packages=facts.changed_packages, images=facts.changed_images)
        if why := facts.unread_before.get(SERVICES):
            return Baseline(order_id=context.job.job_id, before=Look(profile_rows=[]), unread=why)
        # A job that an earlier release began has only a profile, or the names of its services.
        rows = facts.profile_before or [f"service {name} running - -" for name in facts.services_before or ()]
        before = Look(profile_rows=[*rows, "end -"])
        return Baseline(order_id=context.job.job_id, before=before) if rows else None

    def _begin(self, baseline: Baseline) -> Judgement:
        context, history = self._context, None
        with contextlib.suppress(OSError):
            history = ProfileStore(self._store.state_dir).read(context.job.vmid)
        entries = history.entries if history and history.system == baseline.before.served.system else ()
        unsteady = {(entry.item.kind, entry.item.name) for entry in entries if entry.item.works and not entry.steady}
        images = tuple(one.old_image_id for one in baseline.images)
        return Judgement(
            Course(baseline.before, baseline.last, replaced_images=images, ports=DrawnPorts(set(baseline.drawing))),
            context.pace.tick(),
            unsteady,
            reboot_follows=self._stage == "after" and context.journal.facts.reboot_follows,
            is_rolled_back=self._stage != "after",
            is_clone=context.is_clone,
        )

    def _keep_baseline(self, before: Look) -> None:
        context = self._context
        starts = "--restart-services" in context.job.argv or bool(context.journal.facts.image_work)
        until = context.now().timestamp() + STARTS_FOR if starts else 0
        excepted = [word.partition("=")[2] for word in context.job.argv if word.startswith("--restart-except=")]
        spared = [pattern for patterns in excepted for pattern in patterns.split(",")]
        baseline = Baseline(order_id=context.job.job_id, before=before, starts_until=until, spared=spared)
        boot_services = list(before.served.boot_services)
        context.remember(baseline=asdict(baseline), profile_before=before.profile_rows, boot_services=boot_services)
        context.remember(unreadable=differences.unrunnable(before))

    def _with_pages(self, seen: Look, before: Look) -> Look:
        """Fetch the pages that the target had before the patch, as far as the same kind of server still has them.

        Raises MachineError, StepFailed.
        """
        still = {page.port.name for page in pages.choose(seen)}
        chosen = [page for page in pages.choose(before) if page.port.name in still]
        answers = self._fetch(chosen)
        found = [(item, answer.text) for answer in answers if (item := profile.parse_item(answer.page))]
        states, texts = {item.name: item.state for item, _ in found}, {item.name: text for item, text in found}
        return replace(seen, pages=states, texts=texts)

    def _fetch(self, chosen: Sequence[pages.Page]) -> list[Checked]:
        context = self._context
        if context.job.vmid is None or context.job.guest != "qemu":
            checks = [NetworkCheck(url=page.url, address=page.address, seconds=pages.SECONDS) for page in chosen]
            return target_network.check(context, checks)
        probes = [Probe(kind="http", url=page.url, timeout_seconds=pages.SECONDS) for page in chosen]
        queries = []
        for page, query in zip(chosen, map(probe_checks.build_query, probes), strict=True):
            address = f"[{page.address}]" if ":" in page.address else page.address
            more = ["--connect-to", f"::{address}:", "--user-agent", USER_AGENT]
            queries.append(replace(query, argv=[query.argv[0], *more, *query.argv[1:]]))
        found = []
        for probe, answer in zip(probes, target_query.run_queries(context.target, queries), strict=True):
            row = probe_checks.page_row(probe, answer.code, answer.output, with_flaw=True)
            found.append(Checked("", row, excerpt(answer.output.partition("\r\n\r\n")[2])))
        return found

    def _may_start(self, seen: Look) -> bool:
        """Return whether the patch allows restarts; of its later checks, only the first after a boot may start."""
        baseline = self._baseline
        if baseline is None or self._context.now().timestamp() > baseline.starts_until:
            return False
        return baseline.last is None or baseline.last.boot != seen.boot

    def _start(self, judgement: Judgement) -> None:
        """Start once what is down, as an admin would before a rollback: it may only have lost its database."""
        if names := judgement.to_start():
            judgement.course.started.update(names)
            target_query.run_queries(self._context.target, [shell.query("start", *names, seconds=90, max_output=1)])
            self._context.notes.append(f"Found down, and started once more: {profile.listed(names, ', ')}.")
        if names := [name for name in judgement.to_restart() if self._baseline and not self._baseline.spares(name)]:
            judgement.course.ports.restarted.update(names)
            query = shell.query("start", "--running", *names, seconds=90, max_output=1)
            target_query.run_queries(self._context.target, [query])
            self._context.notes.append(f"Restarted once more, since a port has moved: {profile.listed(names, ', ')}.")

    def _mark_step(self, judgement: Judgement) -> None:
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
        context, seconds = self._context, self._context.pace.tick() - self._quiet_since
        self._quiet_since, began = None, clock.stamp(context.now() - seconds * clock.SECOND)
        reason = plain(reason)[:4096] or "The services that were restarted have stayed up."
        with contextlib.suppress(OSError):
            step = Step(name=WATCH, outcome=outcome, reason=reason, started_at=began, duration_ms=round(seconds * 1000))
            context.journal.end(step)

    def _conclude(self, judgement: Judgement) -> None:
        context, last, reason = self._context, judgement.course.last, plain(judgement.reason)
        self.health = {"broken": (False, reason), "unknown": (None, reason)}.get(judgement.result, (True, ""))
        seconds, jobs = round(context.pace.tick() - judgement.began), judgement.jobs[:MAX_STEPS]
        asked, unasked = differences.coverage(judgement.course.before, last) if last else ([], [])
        watch = Watch(result=judgement.result, reason=reason, seconds=seconds, jobs=jobs)
        watch = replace(watch, asked=_names(asked), only_running=_names(unasked))
        changes: list[ServiceChange] | None = [
            replace(result.to_record(change), text=plain(change.text)[:4096])
            for change in judgement.changes[:MAX_STEPS]
        ]
        if judgement.result == "unknown" and not changes:  # an empty list would say that all is as before
            changes = None
        rows = last.profile_rows if last else []
        if self._stage == "after":
            context.remember(watch_after=watch, changes_after=changes, profile_after=rows)
        else:
            context.remember(watch_after_rollback=watch, changes_after_rollback=changes, profile_after_rollback=rows)
        if self._baseline is None or self._stage != "after":
            return
        if judgement.result != "healthy" and last is not None:
            evidence.collect(context, self._baseline, last, judgement.findings)
        drawing = sorted(judgement.course.ports.drawing)
        try:
            self._store.write(context.job.vmid, replace(self._baseline, last=last, drawing=drawing))
        except OSError as error:
            context.log(error)
            context.notes.append(f"The state before the patch could not be kept for later checks: {error.strerror}.")


def _names(names: Sequence[str]) -> list[str]:
    return [plain(name)[:255] for name in names[:MAX_STEPS]]
