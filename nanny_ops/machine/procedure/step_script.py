"""Run a job's script in a step of its own, with other arguments or on another target."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from nanny_ops.machine.launch.integrity import sealed
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.system.shebang import parse as parse_shebang
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.machine.targets.target import Call, RunState, Target

#: Seconds between two looks at a script that a killed supervisor has left running.
PAUSE = 5.0


def run(context: JobContext, target: Target, step: str, arguments: Sequence[str]) -> RunResult:
    """Run the job's script on a target; its output is kept under the name of the step."""
    job, interpreter = context.job, parse_shebang(context.job.script)
    assert interpreter is not None  # noqa: S101  the supervisor has checked it
    with sealed(job.script) as path:
        call = Call(
            job_id=run_id(context, step),
            script=context.directory / "script",
            sealed=path,
            sha256=job.sha256,
            interpreter=interpreter,
            arguments=arguments,
            timeout=job.timeout_seconds,
        )
        return replace(context.scripts, target=target, at_once=True).run(call, on_start=lambda: None, prefix=f"{step}.")


def run_id(context: JobContext, step: str) -> str:
    """Return the ID by which a target knows the script of a step."""
    return f"{context.job.job_id}-{step}"


def await_end(context: JobContext, step: str, wait: Callable[[float], None]) -> None:
    """Wait for the run that a killed supervisor may have started; to end it would interrupt dpkg."""
    until = context.pace.tick() + context.job.timeout_seconds
    while context.target.run_state(run_id(context, step)) is RunState.RUNNING and context.pace.tick() < until:
        wait(PAUSE)
