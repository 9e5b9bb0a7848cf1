"""The process that carries out one job of any kind, from its order to its result, and outlives the agent.

Usage: ``python -m nanny_ops.machine.supervisor FOLDER SEAL``. ``--in-unit`` means that systemd started it for this job,
waits for its readiness notification, and collects its log.
"""

import contextlib
import logging
import os
import signal
import sys
import time
import traceback
from collections.abc import Callable, Mapping, MutableMapping
from contextlib import ExitStack, closing
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from pathlib import Path

from nanny_ops.errors import MachineError, VerbRefused
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import (
    DrainJob,
    Job,
    JobResult,
    ProxmoxAccess,
    PruneJob,
    ReadinessJob,
    RebootJob,
    RestartJob,
    RollbackJob,
    ScriptJob,
    UnpinJob,
)
from nanny_ops.machine.jobs import qemu, target_busy
from nanny_ops.machine.jobs.job import BUSY
from nanny_ops.machine.jobs.prune_job import PruneRun
from nanny_ops.machine.jobs.reboot_job import RebootRun
from nanny_ops.machine.jobs.restart_job import restart
from nanny_ops.machine.jobs.rollback_job import RollbackRun, await_starter
from nanny_ops.machine.jobs.trial_boot import with_outlook
from nanny_ops.machine.jobs.unpin_job import unpin
from nanny_ops.machine.kernel_trial import pin
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.launch import pending_clone, pending_start
from nanny_ops.machine.launch.integrity import check_job, sealed
from nanny_ops.machine.launch.job_store import read_sealed, supervised, sync, write_result
from nanny_ops.machine.procedure import access, next_boot, node_limits, rebalancing
from nanny_ops.machine.procedure.downgrade import ordered, reporting
from nanny_ops.machine.procedure.health import baseline_transfer, sample
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.pve_guest import PveGuest, local_node
from nanny_ops.machine.procedure.regressions import check as regression_check
from nanny_ops.machine.procedure.snapshot_record import Records
from nanny_ops.machine.procedure.undo_workflow import UndoWorkflow
from nanny_ops.machine.procedure.updaters import results as updater_results
from nanny_ops.machine.procedure.workflow import SCRIPT_LOST, Workflow, script_options
from nanny_ops.machine.proxmox.pmxcfs import PMXCFS
from nanny_ops.machine.proxmox.polling import PollingApi
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.proxmox.root import Root, RootApi
from nanny_ops.machine.proxmox.task import Api, Pace
from nanny_ops.machine.run import ProcessResult, daemonize, run_to_files, signal_session
from nanny_ops.machine.system import readiness
from nanny_ops.machine.system.boot import find_live_session, mark_session
from nanny_ops.machine.system.shebang import parse as parse_shebang
from nanny_ops.machine.targets import stall_detector, target_lock
from nanny_ops.machine.targets.script_run import RunResult, ScriptRun, packages_or_none, shell_code
from nanny_ops.machine.targets.target import MARGIN, Call, Target, choose
from nanny_ops.machine.targets.vm_exec import VmExec
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.text import clock

log = logging.getLogger("nanny_ops.machine.supervisor")  # whose __name__ is __main__
#: Seconds between two checks of a script that has lost its supervisor, and until it is killed after a cancel.
ORPHAN_PAUSE, ORPHAN_GRACE = 1.0, 10.0
NOTHING_CHANGED = "The task was cancelled before its script began; nothing was changed."
NOT_CONTINUED = "The job was interrupted and is not continued; check its target, whose snapshots are kept."

Choose = Callable[[int | None, Mapping[str, str]], Target]
Connect = Callable[[ProxmoxAccess], access.ApiClient]


@dataclass(frozen=True)
class Supervisor:
    """One job's run, from its order to its result."""

    directory: Path
    environ: Mapping[str, str]
    #: The SHA-256 of the order that may be run; see :func:`nanny_ops.machine.launch.job_store.seal`.
    seal: str
    choose: Choose = choose
    now: Callable[[], datetime] = clock.now
    connect: Connect = access.connect
    pace: Pace = field(default_factory=Pace)
    #: The clock used while a script runs, and the function that runs a program with its output in files.
    script_pace: Pace = field(default_factory=Pace)
    start: Callable[..., ProcessResult] = run_to_files
    open_journal: Callable[[Path, Callable[[], datetime]], Journal] = Journal
    root: RootApi = field(default_factory=Root)

    def supervise(self) -> None:
        """Run the job, or resume it after another supervisor was killed. The caller holds the job's lock."""
        if (self.directory / "result.json").exists():
            return
        start_time = self.now()
        log.info("event=job_supervised job=%s", self.directory.name)
        journal = self.open_journal(self.directory, self.now)
        if journal.facts.began:
            start_time = clock.parse_stamp(journal.facts.began)
        if journal.problem:  # a guess could repeat the script, or leave out a rollback
            result = _result(RunResult(Outcome.UNKNOWN, f"{journal.problem} {NOT_CONTINUED}"))
        else:
            result = self._execute(journal)
        ended = self.now()
        milliseconds = max(0, round((ended - start_time).total_seconds() * 1000))
        at, until = clock.stamp(start_time), clock.stamp(ended)
        write_result(self.directory, replace(result, started_at=at, finished_at=until, duration_ms=milliseconds))
        log.info("event=job_over job=%s outcome=%s reason=%r", self.directory.name, result.outcome, result.reason[:300])

    def _execute(self, journal: Journal) -> JobResult:
        started = (self.directory / "started").exists() or journal.has_entries
        if not started and (self.directory / "cancel").exists():
            return _result(RunResult(Outcome.CANCELLED, NOTHING_CHANGED))
        stored = read_sealed(self.directory)
        job = stored.job
        if problem := check_job(stored, journal.facts.seal if started else self.seal):
            lost = RunResult(Outcome.UNKNOWN, SCRIPT_LOST)  # a job without a valid order must not be touched
            return _result(lost if started else RunResult(problem.outcome, problem.reason))
        with ExitStack() as stack:
            busy = self._lock_target(job, stack, started=started)
            if busy and not started:
                return _result(RunResult(Outcome.BLOCKED, busy))
            if isinstance(job, ScriptJob):
                return self._run_script(job, journal, stack, started=started)
            if not started:
                journal.note(seal=self.seal, began=clock.stamp(self.now()))
            if isinstance(job, ReadinessJob):
                return self._check_readiness(job, stack)
            if isinstance(job, RestartJob | DrainJob | UnpinJob):
                return self._run_programs(job, stack, busy)
            if isinstance(job, PruneJob):
                inside = partial(self._target, job, stack)
                prune = PruneRun(self.directory, job, self.connect, self.pace, inside=inside, root=self.root)
                return prune.execute(busy)
            if isinstance(job, RollbackJob):
                inside = partial(self._target, job, stack)
                back = RollbackRun(self.directory, job, journal, self.connect, self.pace, root=self.root, inside=inside)
                return back.execute(busy)
            return self._reboot(job, journal, stack.close)

    def _reboot(self, job: RebootJob, journal: Journal, release: Callable[[], None]) -> JobResult:
        with closing(qemu.connect_api(self.directory.parent, self.connect)) as token:
            return RebootRun(
                self.directory,
                job,
                journal,
                self.environ,
                now=self.now,
                connect=lambda run, environ: PollingApi(Pvesh(run, environ), token),
                check_next_boot=partial(self._check_next_boot, job),
                read_jobs=partial(self._read_jobs, job),
            ).execute(release)

    def _read_jobs(self, job: RebootJob) -> list[str]:
        with ExitStack() as stack:
            return sample.running_jobs(self._target(job, stack))

    def _check_next_boot(self, job: RebootJob) -> next_boot.NextBoot:
        """Check a host or a VM. The VM is reached with the token of jobs, so that its permissions hold here too."""
        if job.vmid is None:
            return next_boot.of_target(self.choose(None, self.environ))
        if job.guest == "lxc":
            return next_boot.NextBoot()
        with closing(qemu.connect_api(self.directory.parent, self.connect)) as api:
            if isinstance(api, qemu.UnavailableApi):
                return next_boot.unchecked("Jobs on this node have no access to the API of Proxmox VE.")
            return next_boot.of_vm(VmExec(api, job.vmid, self.pace))

    def _check_readiness(self, job: ReadinessJob, stack: ExitStack) -> JobResult:
        from nanny_ops.machine.release import readiness as release_readiness  # other jobs need not pay for its import

        api, node, _, _ = self._proxmox(stack)
        pve = PveGuest(api, node, job.vmid, self.pace) if api is not None and job.vmid is not None else None
        found = release_readiness.check(self._target(job, stack), pve).readiness
        return JobResult(outcome=Outcome.OK.value, reason=found.describe(), readiness=found)

    def _run_programs(self, job: RestartJob | DrainJob | UnpinJob, stack: ExitStack, busy: str) -> JobResult:
        if busy and not (self.directory / "started").exists():
            return _result(RunResult(Outcome.BLOCKED, busy))
        if isinstance(job, UnpinJob):
            return unpin(self.directory.parent, job, self._target(job, stack))
        path = self.environ.get("PATH", os.defpath)
        if isinstance(job, RestartJob):
            return restart(self.directory, job, path)
        if job.spec.action == "pin-kernel":
            return self._pin_kernel(job.spec.kernel)
        from nanny_ops.machine.jobs.drain_job import drain  # other jobs need not pay for its import

        return with_outlook(drain(self.directory, job, path, self.connect), job, Node())

    def _pin_kernel(self, kernel: str) -> JobResult:
        from nanny_ops.machine.jobs.kernel_pin_job import KernelPinRun  # other jobs need not pay for its import

        check = partial(next_boot.of_target, self.choose(None, self.environ))
        return KernelPinRun(running=os.uname().release, check_next_boot=check, now=self.now).execute(kernel)

    def _lock_target(self, job: Job, stack: ExitStack, *, started: bool) -> str:
        """Lock the target until the stack exits; return the reason if it is busy.

        Takes the lock, then checks for work that runs without one: an orphaned script, or a reboot in progress. A
        script that has already started is finished regardless, and a started reboot only has to be monitored.
        """
        reboots = isinstance(job, RebootJob)
        if reboots and started:
            return ""
        jobs_dir, hold = self.directory.parent, target_lock.for_reboot if reboots else target_lock.for_job
        if isinstance(job, RollbackJob):
            await_starter(jobs_dir, job.vmid, self.pace)
        try:
            stack.enter_context(hold(jobs_dir, job.job_id, job.vmid))
            if not started:
                target_busy.require_free(jobs_dir, job, target_busy.without_supervisor)
        except VerbRefused as error:
            if started:
                self._log(error)
            return error.message
        return ""

    def _run_script(self, job: ScriptJob, journal: Journal, stack: ExitStack, *, started: bool) -> JobResult:
        if parse_shebang(job.script) is None:
            message = "The script has no '#!' line with the full path of a program."
            return _result(RunResult(Outcome.INTERPRETER_MISSING, message))
        call, context = self._call(job, stack), self._context(job, journal, stack)
        if journal.unreadable:
            names = ", ".join(sorted(journal.unreadable))
            context.notes.append(f"The report lacks what could not be read in the job's journal: {names}.")
        if job.vmid is None and not job.dry_run and not started:
            try:
                pin.protect(Node())
            except (MachineError, OSError) as error:
                context.notes.append(f"The kernel pin could not be secured against boot loader updates: {error}")
        workflow = _workflow_class(context.plan)(
            context, lambda started: self._run(context, call, started), lambda: self._resume(context, call)
        )
        with rebalancing.resumed_after_crash(context):
            if context.plan.rehearse:
                result = self._run_rehearsed(workflow, call, started=started)
            else:
                run_result = workflow.resume() if started else self._begin(workflow, job)
                result = _result(run_result, workflow.report(run_result))
        packages = updater_results.with_packages(context, reporting.packages(context, result.packages))
        return replace(result, packages=packages, baseline=baseline_transfer.for_result(context))

    def _run_rehearsed(self, workflow: Workflow, call: Call, *, started: bool) -> JobResult:
        from nanny_ops.machine.rehearsal.steps import RehearsalSteps  # other jobs need not pay for its import

        context = workflow.context
        steps = RehearsalSteps(context, lambda vmid: self.choose(vmid, self.environ), self.root)
        workflow.rehearse = steps.run
        workflow.run_script = lambda on_start: self._run(context, replace(call, arguments=steps.arguments()), on_start)
        if started:
            steps.clean_up()
        run_result = workflow.resume() if started else self._begin(workflow, context.job)
        return _result(*steps.complete(run_result, workflow.report(run_result)))

    def _begin(self, workflow: Workflow, job: ScriptJob) -> RunResult:
        """Run all steps; a job without a plan only runs its script and does not call Proxmox VE."""
        if job.regression_check is not None and job.regression_check.alone:
            workflow.context.journal.note(seal=self.seal, began=clock.stamp(self.now()))
            return regression_check.alone(workflow.context)
        if job.plan is not None:
            workflow.context.journal.note(seal=self.seal, began=clock.stamp(self.now()))
            return workflow.run()
        return workflow.run_plain(seal=self.seal, began=clock.stamp(self.now()))

    def _call(self, job: ScriptJob, stack: ExitStack) -> Call:
        interpreter = parse_shebang(job.script)
        assert interpreter is not None  # noqa: S101  checked before
        return Call(
            job_id=job.job_id,
            script=self.directory / "script",
            sealed=stack.enter_context(sealed(job.script)),
            sha256=job.sha256,
            interpreter=interpreter,
            arguments=job.argv,
            timeout=job.timeout_seconds,
            dry_run=job.dry_run,
        )

    def _context(self, job: ScriptJob, journal: Journal, stack: ExitStack) -> JobContext:
        target, plan, notes = self._target(job, stack), job.plan or Plan(), list[str]()
        notice = stall_detector.Notice(self.directory, notes, self.now, self._log)
        scripts = ScriptRun(
            directory=self.directory,
            target=target,
            cap=job.output_cap,
            needs_halt=job.vmid is not None,
            on_spawn=self._record_session,
            log=self._log,
            sleep=self.script_pace.sleep,
            tick=self.script_pace.tick,
            start=self.start,
            stall=plan.stall_seconds,
            on_stall=notice.begun,
            on_output=notice.over,
            # No change may be sent to a container that does not answer; a plan checks that with the disk space.
            at_once=job.dry_run or job.plan is not None,
        )
        needs_api = job.plan is not None or job.regression_check is not None
        api, node, pmxcfs, why_not = self._proxmox(stack) if needs_api else (None, "", PMXCFS, "The task has no plan.")
        pve = PveGuest(api, node, job.vmid, self.pace) if api is not None and job.vmid is not None else None
        return JobContext(
            directory=self.directory,
            job=job,
            plan=plan,
            target=target,
            scripts=scripts,
            journal=journal,
            records=Records(self.directory.parent),
            pve=pve,
            no_pve=why_not,
            node_api=api if job.vmid is None else None,
            pmxcfs=pmxcfs,
            root=self.root,
            now=self.now,
            pace=self.pace,
            log=self._log,
            notes=notes,
        )

    def _target(
        self, job: ScriptJob | PruneJob | RebootJob | RollbackJob | ReadinessJob | UnpinJob, stack: ExitStack
    ) -> Target:
        if job.vmid is None or job.guest == "lxc":
            return self.choose(job.vmid, self.environ)
        jobs_dir = self.directory.parent
        api = qemu.connect_api(jobs_dir, self.connect)
        stack.callback(api.close)
        return qemu.Qemu(job.vmid, VmExec(api, job.vmid, self.pace), jobs_dir, self.environ, self.pace.sleep)

    def _proxmox(self, stack: ExitStack) -> tuple[Api | None, str, Path, str]:
        """Return the API client, this node's name and the cluster file system's path, or why there is no API."""
        try:
            credentials = access.read(self.directory.parent)
            if credentials is None:
                return None, "", PMXCFS, "no access to its API is set up for jobs."
            api = self.connect(credentials.access)
        except MachineError as error:
            return None, "", PMXCFS, error.message
        stack.callback(api.close)
        node = credentials.node or local_node(api, os.uname().nodename.partition(".")[0])
        return api, node, credentials.pmxcfs, ""

    def _run(self, context: JobContext, call: Call, on_start: Callable[[], None]) -> RunResult:
        def mark_begun() -> None:
            on_start()
            (self.directory / "started").touch(mode=0o600, exist_ok=False)
            sync(self.directory)

        call = replace(call, arguments=[*call.arguments, *script_options(context), *node_limits.options(context)])
        if ordered.has_only_images(context):  # the script would install all updates
            mark_begun()
            return ordered.without_script(context)
        return _evaluate(context.job, context.scripts.run(call, on_start=mark_begun))

    def _resume(self, context: JobContext, call: Call) -> RunResult | None:
        """Reattach to a script that another supervisor started, after its leftover local processes have ended."""
        self._await_orphan(context, kill=context.job.vmid is not None)
        run_result = context.scripts.resume(call)
        return None if run_result is None else _evaluate(context.job, run_result)

    def _await_orphan(self, context: JobContext, *, kill: bool) -> None:
        """Wait for the script's local session; a ``pct exec`` client is killed, since the script survives that."""
        try:
            session = (self.directory / "session").read_text()
        except FileNotFoundError:
            return
        until = time.monotonic() + context.job.timeout_seconds + MARGIN
        while (leader := find_live_session(session)) is not None:
            expired = time.monotonic() > until
            if kill or expired or context.cancelled:
                signal_session(leader, signal.SIGTERM if context.cancelled and not kill else signal.SIGKILL)
                until = min(until, time.monotonic() + ORPHAN_GRACE)
            time.sleep(ORPHAN_PAUSE)
            if time.monotonic() > until + ORPHAN_GRACE:
                return

    def _record_session(self, leader: int) -> None:
        """Record the script's session for a later supervisor."""
        try:
            (self.directory / "session").write_text(mark_session(leader))
        except OSError as error:  # the script is already running and continues
            self._log(error)

    def _log(self, error: BaseException) -> None:
        log.error("event=supervisor_trouble job=%s reason=%r", self.directory.name, str(error)[:500])
        with contextlib.suppress(OSError), (self.directory / "supervisor.log").open("a") as file:
            file.writelines(traceback.format_exception(error))

    def record_crash(self, error: BaseException) -> None:
        """Record that this process crashed; the traceback is written afterwards, if there is space."""
        now = clock.stamp(self.now())
        reason = f"The supervisor of the job crashed: {type(error).__name__}: {error}"[:1000]
        result = JobResult(outcome=Outcome.AGENT_ERROR.value, reason=reason, started_at=now, finished_at=now)
        write_result(self.directory, result)
        self._log(error)


def _workflow_class(plan: Plan) -> type[Workflow]:
    if plan.undo is not None:
        return UndoWorkflow
    if plan.release_upgrade is None:
        return Workflow
    from nanny_ops.machine.release.upgrade import Upgrade  # other jobs need not pay for its import

    return Upgrade


def _evaluate(job: ScriptJob, run_result: RunResult) -> RunResult:
    """Return a script's result; a script with free-form output has succeeded if it exits with 0."""
    if job.output == "text" and run_result.outcome in (Outcome.BAD_OUTPUT, Outcome.NOTHING_TO_DO, Outcome.OK):
        return replace(run_result, outcome=Outcome.OK, reason="The script ended with exit code 0.")
    return run_result


def _result(run_result: RunResult, report: PatchReport | None = None) -> JobResult:
    result = run_result.done
    return JobResult(
        outcome=run_result.outcome.value,
        reason=run_result.reason,
        exit_code=None if result is None else shell_code(result.exit_code),
        packages=[] if result is None else packages_or_none(result.stdout) or [],
        stdout_truncated=result is not None and result.stdout_truncated,
        stderr_truncated=result is not None and result.stderr_truncated,
        report=report,
    )


def main(argv: list[str], environ: MutableMapping[str, str] = os.environ) -> int:
    """Take the job's lock, detach from the caller, and carry the job out; the exit code is for the launcher only."""
    directory = Path(argv[1])
    logging.basicConfig(stream=sys.stderr, level="INFO", format="%(levelname)s %(name)s %(message)s")
    return run_job(directory, argv[2], environ, lambda code: None if code else _detach(argv[3:], environ))


def run_job(directory: Path, seal: str, environ: Mapping[str, str], settled: Callable[[int], None]) -> int:
    """Take a job's lock and carry the job out; ``settled`` is called with 0, or :data:`BUSY` if it is held."""
    with supervised(directory) as alone:
        settled(0 if alone else BUSY)
        if not alone:
            return BUSY
        supervisor = Supervisor(directory, dict(environ), seal)
        try:
            supervisor.supervise()
        except Exception as error:  # noqa: BLE001  the one broad handler of this process
            supervisor.record_crash(error)
        if problem := pending_start.resume(pending_start.folder_of(directory.parent)):
            log.error("event=guests_left_stopped reason=%r", problem)
        if problem := pending_clone.resume(pending_clone.folder_of(directory.parent)):
            log.error("event=clones_left reason=%r", problem)
    return 0


def _detach(options: list[str], environ: MutableMapping[str, str]) -> None:
    """Detach from the launcher, which may end now; the script gets no variables that systemd set for this process."""
    if "--in-unit" not in options:
        daemonize()
        return
    readiness.notify(readiness.READY, environ)
    environ.pop("NOTIFY_SOCKET", None)


if __name__ == "__main__":
    sys.exit(main(sys.argv))
