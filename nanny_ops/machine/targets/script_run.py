"""Run one script on one target: stage, run, evaluate and clean up; or reattach to an existing run.

A script in a container survives the death of ``pct exec`` or this process, and keeps its output and exit code in files.
A run is therefore reattached rather than abandoned, and never started twice.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path

from nanny_ops.errors import MachineError
from nanny_ops.machine.packages import note
from nanny_ops.machine.run import ProcessResult, run_to_files
from nanny_ops.machine.targets.container_scripts import FOLDER_KEPT, NO_PIPES
from nanny_ops.machine.targets.stall_detector import StallDetector
from nanny_ops.machine.targets.target import PCT_TIMEOUT, Call, Problem, RunState, Target
from nanny_ops.protocol.logic.package_list import parse, plain
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import RemainingPackage
from nanny_ops.protocol.text.redaction import masked_end

#: Seconds between requests to a container to stop a script, and their number before ``pct`` itself is killed.
HALT_PAUSE, HALT_TRIES = 3.0, 3
#: Seconds between attempts to reattach, and the maximum of consecutive failures.
REATTACH_PAUSE, REATTACH_TRIES = 5.0, 12
#: Exit codes with which a container's ``timeout`` ends: its own, and those of a program ended by TERM or KILL.
ENDED_BY_TIMEOUT = (124, 143, 137)
#: Exit codes of a call that may have started no script: those of ``pct`` itself, and that of the hand-over.
MAY_NOT_HAVE_RUN = (2, 255, NO_PIPES)
#: Exit codes with a special meaning if the script's notes confirm it; another script's 4 may mean anything.
EXIT_OUTCOMES = {
    4: ("partial", Outcome.PARTIAL),
    5: ("blocked", Outcome.BLOCKED),
    6: ("quarantined", Outcome.QUARANTINED),
    7: ("disk_full", Outcome.DISK_FULL),
    8: ("untested", Outcome.UNTESTED),
}
#: Bytes at the end of stderr that are searched for the reason, and the characters that are kept of its line.
STDERR_END, REASON_LINE = 65_536, 2000
#: Number of remaining updates that a reason names.
NAMED = 5
#: Outcomes after which nothing in the target can be cleaned up.
UNREACHABLE = (
    Outcome.TARGET_UNKNOWN,
    Outcome.TARGET_STOPPED,
    Outcome.TARGET_LOST,
    Outcome.NO_PROXMOX,
    Outcome.NO_GUEST_AGENT,
)


#: The reason reported for a script that cannot be stopped because its target does not respond.
_STOP_REASONS = {Outcome.TIMED_OUT: "The script's time limit was reached", Outcome.CANCELLED: "The task was cancelled"}
_MAY_CONTINUE = (
    "but the script could not be ended: its target does not answer, for example if a backup has frozen it, "
    "or keeps the script alive. When the target resumes, so does the script, until its own time limit."
)
_TORN = Problem(Outcome.AGENT_ERROR, "The job was interrupted while it copied the script; the script was not run.")


@dataclass
class Cancel:
    """Watches for cancellation; a container is asked to stop the script before ``pct exec`` is killed."""

    #: None for a script that no cancellation ends.
    marker: Path | None
    halt: Callable[[], None]
    needs_halt: bool
    tick: Callable[[], float] = time.monotonic
    requested: bool = False
    tries: int = 0
    last: float = field(default=float("-inf"))

    def __call__(self) -> bool:
        """Return True if the local process must be terminated now."""
        self.requested = self.requested or (self.marker is not None and self.marker.exists())
        if not self.requested or not self.needs_halt:
            return self.requested
        if self.tick() - self.last < HALT_PAUSE:
            return False
        if self.tries >= HALT_TRIES:
            return True
        self.tries += 1
        self.halt()
        self.last = self.tick()
        return False


@dataclass(frozen=True)
class RunResult:
    """The outcome and reason of a run, and how its program ended if it was started."""

    outcome: Outcome
    reason: str
    done: ProcessResult | None = None
    #: The way in which it has ended, once a step has named that.
    end: StepEnd | None = None


@dataclass(frozen=True)
class ScriptRun:
    """Runs scripts of one job on its target; outputs and traces are in the job's ``directory``."""

    directory: Path
    target: Target
    cap: int
    #: Whether the script survives when the local process is killed.
    needs_halt: bool
    on_spawn: Callable[[int], None] = lambda _leader: None
    log: Callable[[BaseException], None] = lambda _wrong: None
    sleep: Callable[[float], None] = time.sleep
    tick: Callable[[], float] = time.monotonic
    start: Callable[..., ProcessResult] = run_to_files
    #: Seconds without output until ``on_stall`` is called, a quarter of the script's own time at most; 0 never.
    stall: float = 0.0
    #: Receives the seconds, and the filename prefix of the outputs that have stopped growing.
    on_stall: Callable[[float, str], None] = lambda _seconds, _prefix: None
    #: Called when a stalled script prints again, and when any script ends.
    on_output: Callable[[], None] = lambda: None
    #: Whether a script may be copied and started in one call; a truncated one is still not started.
    at_once: bool = False
    #: Whether a script that has begun runs to its end or its time limit, also if the job is cancelled.
    ignores_cancel: bool = False

    def run(self, call: Call, *, on_start: Callable[[], None], prefix: str = "") -> RunResult:
        """Run a script to its end; ``on_start`` is called just before it begins. Raises OSError from ``on_start``."""
        handover = self.target.hand_over(call) if self.at_once else None
        if handover is None and (problem := self.target.stage(call)):
            return self._not_run(call, problem)
        on_start()
        stopping = self._stopping(call, prefix)
        if handover is None:
            return self._end(call, self._start(self.target.argv(call), call, stopping, prefix), stopping, prefix)
        unheard = _Unheard(self._outputs(prefix), lambda: self.target.run_state(call.job_id), self.tick, self.tick())
        result = self._start(
            handover[0], call, lambda: stopping() or (call.dry_run and unheard()), prefix, stdin=handover[1]
        )
        if unheard.found:
            return RunResult(Outcome.TARGET_STOPPED, "The container does not answer; it may be frozen by a backup.")
        if result.exit_code in MAY_NOT_HAVE_RUN and (problem := self.target.explain(result)) and problem.not_run:
            return self._not_run(call, problem)
        return self._end(call, result, stopping, prefix, tidied=call.dry_run and _has_tidied(result))

    def _not_run(self, call: Call, problem: Problem) -> RunResult:
        if problem.outcome not in UNREACHABLE:
            self._clean_up(call)
        return RunResult(problem.outcome, problem.reason, end=problem.end)

    def resume(self, call: Call, *, prefix: str = "") -> RunResult | None:
        """Attach to a script that another process started and wait for its end; None if it is gone."""
        stopping = self._stopping(call, prefix)
        for _ in range(REATTACH_TRIES):
            standing = self.target.run_state(call.job_id)
            if standing is RunState.TORN:
                return replace(self._not_run(call, _TORN), end=StepEnd.CUT_SHORT)
            if standing is RunState.GONE:
                self._clean_up(call)
                return None
            if standing is not RunState.UNHEARD:
                return self._end(call, self._follow(call, stopping, prefix), stopping, prefix)
            self.sleep(REATTACH_PAUSE)
        return None

    def _clean_up(self, call: Call) -> None:
        """Remove the staged files, unless the target is no longer reachable."""
        try:
            self.target.unstage(call)
        except (OSError, MachineError) as error:
            self.log(error)

    def _stopping(self, call: Call, prefix: str) -> "_Stopping":
        marker = None if self.ignores_cancel else self.directory / "cancel"
        cancel = Cancel(marker, lambda: self.target.halt(call.job_id), self.needs_halt, self.tick)
        stall = min(self.stall, call.timeout / 4)

        def on_stall(seconds: float) -> None:
            self.on_stall(seconds, prefix)

        silence = StallDetector(self._outputs(prefix), stall, self.cap, on_stall, self.on_output, self.tick)
        return _Stopping(cancel, silence)

    def _outputs(self, prefix: str) -> tuple[Path, Path]:
        return self.directory / f"{prefix}stdout", self.directory / f"{prefix}stderr"

    def _start(
        self, argv: list[str], call: Call, stopping: Callable[[], bool], prefix: str, **more: bool | bytes
    ) -> ProcessResult:
        stdout, stderr = self._outputs(prefix)
        return self.start(
            argv,
            on_spawn=self.on_spawn,
            timeout=self.target.deadline(call),
            stdout=stdout,
            stderr=stderr,
            cap=self.cap,
            stopping=stopping,
            env=self.target.environment(),
            cwd="/",
            **more,
        )

    def _follow(self, call: Call, stopping: Callable[[], bool], prefix: str) -> ProcessResult:
        known = tuple(path.stat().st_size if path.exists() else 0 for path in self._outputs(prefix))
        argv = self.target.follow(call.job_id, (known[0], known[1]))
        return self._start(argv, call, stopping, prefix, append=True)

    def _end(
        self, call: Call, result: ProcessResult, stopping: "_Stopping", prefix: str, *, tidied: bool = False
    ) -> RunResult:
        result, problem = self._reattach(call, result, stopping, prefix)
        self.on_output()
        outcome, reason = evaluate(
            result, call.timeout, stopping.cancel.requested, lambda: problem or self.target.explain(result)
        )
        if outcome is Outcome.TIMED_OUT and stopping.silence.longest > call.timeout / 2:
            reason += f" The script had printed nothing for its last {stopping.silence.longest:.0f} s."
        try:
            if outcome in (Outcome.TIMED_OUT, Outcome.CANCELLED):
                self.target.halt(call.job_id)
                if self.needs_halt and (result.timed_out or result.stopped) and not self._has_ended(call, result):
                    return RunResult(Outcome.UNKNOWN, f"{_STOP_REASONS[outcome]}, {_MAY_CONTINUE}", result)
            if outcome not in UNREACHABLE and not tidied:
                self.target.unstage(call)
        except (OSError, MachineError) as error:  # the script's result matters more than its cleanup
            self.log(error)
        return RunResult(outcome, reason, result)

    def _has_ended(self, call: Call, result: ProcessResult) -> bool:
        """Return whether a script is known to have ended in the target after its local process was killed."""
        for _ in range(HALT_TRIES):
            standing = self.target.run_state(call.job_id)
            if standing in (RunState.ENDED, RunState.GONE, RunState.TORN):
                return True
            if standing is RunState.UNHEARD:
                return self.target.explain(result) is not None  # a stopped or missing target runs no script
            self.sleep(HALT_PAUSE)
        return False

    def _reattach(
        self, call: Call, result: ProcessResult, stopping: "_Stopping", prefix: str
    ) -> tuple[ProcessResult, Problem | None]:
        """Reattach for as long as the script keeps running without its local process."""
        until = self.tick() + self.target.deadline(call)
        for _ in range(REATTACH_TRIES):
            if not (self.needs_halt and _cut_off(result)) or stopping.cancel.requested or self.tick() > until:
                break
            standing = self.target.run_state(call.job_id)
            if standing is RunState.TORN:
                return result, _TORN
            if standing is RunState.GONE:
                return result, self.target.explain(result) or Problem(
                    Outcome.TARGET_LOST,
                    "The script was interrupted from outside, for example by a restart of its container.",
                )
            if standing is RunState.UNHEARD:
                if problem := self.target.explain(result):
                    return result, problem
                self.sleep(REATTACH_PAUSE)
                continue
            before, result = result, self._follow(call, stopping, prefix)
            result = replace(result, seconds=before.seconds + result.seconds)
            if standing is RunState.ENDED:
                break
        return result, None


@dataclass
class _Stopping:
    """Polled while a script runs: checks for cancellation and for stalls."""

    cancel: Cancel
    silence: StallDetector

    def __call__(self) -> bool:
        """Return True if the local process must be terminated now."""
        self.silence.poll()
        return self.cancel()


@dataclass
class _Unheard:
    """Polled after a hand-over: asks the target once if nothing has come from it in the time of a short call."""

    outputs: tuple[Path, Path]
    ask: Callable[[], RunState]
    tick: Callable[[], float]
    since: float
    asked: bool = False
    found: bool = False

    def __call__(self) -> bool:
        """Return True if the target does not answer."""
        if not self.asked and self.tick() - self.since >= PCT_TIMEOUT:
            self.asked = True
            self.found = self._is_silent() and self.ask() is RunState.UNHEARD
        return self.found

    def _is_silent(self) -> bool:
        return not any(path.exists() and path.stat().st_size for path in self.outputs)


def _has_tidied(result: ProcessResult) -> bool:
    """Return whether the call that ran a dry run has also removed its folder."""
    return result.exit_code == 0 and bool(result.stdout) and FOLDER_KEPT.encode() not in result.stderr


def _cut_off(result: ProcessResult) -> bool:
    """Return whether a program may have ended without its script: by a signal, or with a code that wrappers use."""
    return not result.timed_out and not result.stopped and (result.exit_code is None or not 0 <= result.exit_code < 126)


def evaluate(
    result: ProcessResult, limit: int, cancelled: bool, explain: Callable[[], Problem | None]
) -> tuple[Outcome, str]:
    """Return the outcome and reason of a run."""
    if cancelled:
        return Outcome.CANCELLED, "The task was cancelled; the script and its children were ended."
    if result.timed_out or (result.seconds >= limit and result.exit_code in ENDED_BY_TIMEOUT):
        return Outcome.TIMED_OUT, f"The script was ended after {limit} s with all its children."
    if result.exit_code != 0:
        problem = explain()
        return (problem.outcome, problem.reason) if problem else (_ended(result), _failure(result))
    if result.disk_full:
        return Outcome.DISK_FULL, "The script succeeded, but no space was left for its output."
    try:
        packages = parse(result.stdout)
    except ValueError as error:
        return Outcome.BAD_OUTPUT, str(error)
    notes = note.read(result.stdout)
    outcome = Outcome.OK if packages or notes.restarted else Outcome.NOTHING_TO_DO  # a restart needs the probes too
    return outcome, describe(len(packages), notes)


def describe(count: int, notes: note.Notes) -> str:
    """Return the reason of a run that has succeeded with so many changes."""
    return " ".join([_summary(count, notes.left), *describe_restarts(notes)])


def describe_restarts(notes: note.Notes) -> list[str]:
    """Name the services that were restarted, and those that were left though a restart was ordered."""
    left = [service.describe() for service in notes.stale if service.why]
    return [
        f"{start}: {', '.join(names[:NAMED])}{' and others' if len(names) > NAMED else ''}."
        for start, names in (("Restarted", notes.restarted), ("Not restarted", left))
        if names
    ]


def _summary(count: int, left: list[RemainingPackage]) -> str:
    """Count the changes, and name the security updates that are left; without changes, any that are left."""
    waiting = [package for package in left if package.version]
    if not count and not waiting:
        return "There is nothing to update."
    changes = f"{count} package{'s' if count > 1 else ''}." if count else "No package changes."
    fixes = [package for package in waiting if package.security]
    if count and not fixes:
        return changes
    named = fixes or waiting
    names = ", ".join(f"{package.name} ({package.why.replace('_', ' ')})" for package in named[:NAMED])
    noun = ("security " if fixes else "") + ("updates are" if len(named) > 1 else "update is")
    return f"{changes} {len(named)} {noun} left: {names}{' and others' if len(named) > NAMED else ''}."


def _ended(result: ProcessResult) -> Outcome:
    word, outcome = EXIT_OUTCOMES.get(result.exit_code or 0, ("", Outcome.SCRIPT_FAILED))
    return outcome if word and note.read(result.stdout).ended == word else Outcome.SCRIPT_FAILED


def _failure(result: ProcessResult) -> str:
    """Return the last line of stderr; a long one loses its middle, since the cause is at its start or at its end."""
    text = masked_end(result.stderr, STDERR_END).decode("utf-8", "replace")
    last = next((line.strip() for line in reversed(text.splitlines()) if line.strip()), "")
    if len(last) > REASON_LINE:
        last = f"{last[: REASON_LINE // 2]} ... {last[-REASON_LINE // 2 :]}"
    return f"The script ended with exit code {shell_code(result.exit_code)}{f': {plain(last)}' if last else '.'}"


def shell_code(code: int | None) -> int | None:
    """Convert death by signal to the exit code that shells use: 128 plus the signal number."""
    return 128 - code if code is not None and code < 0 else code


def packages_or_none(stdout: bytes) -> list[PackageChange] | None:
    """Return the list that a run has printed, None where there is none."""
    try:
        return parse(stdout)
    except ValueError:
        return None
