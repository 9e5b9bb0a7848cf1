"""Keep the result of a job's script in its journal, for the next supervisor if this one is killed."""

from pathlib import Path

from msgspec import UNSET

from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import ScriptResult
from nanny_ops.machine.run import TAIL, ProcessResult
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.operation import Outcome


def save(context: JobContext, run_result: RunResult, prefix: str = "") -> None:
    """Record how the script has ended; ``prefix`` begins the names of its output files. Raises OSError."""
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
        context.journal.note(script_result=stored, script_begun=False)
    else:
        context.journal.note(script_result=stored)


def load(context: JobContext, stored: ScriptResult) -> RunResult:
    """Return the recorded result of the script with the end of its output."""
    if stored.exit_code is UNSET:
        return RunResult(stored.outcome, stored.reason)
    done = ProcessResult(
        argv=(),
        exit_code=stored.exit_code,
        stdout=output_of(context, stored.prefix),
        stderr=_tail(context.directory / f"{stored.prefix}stderr"),
        timed_out=stored.timed_out,
        stopped=stored.stopped,
        stdout_truncated=stored.stdout_truncated,
        stderr_truncated=stored.stderr_truncated,
        seconds=stored.seconds,
    )
    return RunResult(stored.outcome, stored.reason, done)


def output_of(context: JobContext, prefix: str) -> bytes:
    """Return the end of what a run of the script has printed."""
    return _tail(context.directory / f"{prefix}stdout")


def _tail(path: Path) -> bytes:
    try:
        with path.open("rb") as file:
            file.seek(max(0, path.stat().st_size - TAIL))
            return file.read(TAIL)
    except FileNotFoundError:
        return b""
