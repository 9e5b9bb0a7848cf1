"""Run the hooks before and after a job's script, with the same checks, staging and limits as the script itself."""

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace

from nanny_ops.machine.interface.plan import HookScript
from nanny_ops.machine.launch.integrity import sealed
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.system.shebang import parse as parse_shebang
from nanny_ops.machine.targets.script_run import RunResult, shell_code
from nanny_ops.machine.targets.target import Call
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import HookResult, Step
from nanny_ops.protocol.text.redaction import masked_end

#: Bytes of a hook's output that are kept, and of its end that are reported.
CAP, TAIL = 1024 * 1024, 2048
#: Outcomes of a successful hook; unlike a patch script it need not print a list of packages.
_RAN = (Outcome.OK, Outcome.NOTHING_TO_DO, Outcome.BAD_OUTPUT)


def pending(context: JobContext, chosen: Callable[[HookScript], bool]) -> list[int]:
    """Return the indexes of the chosen hooks that have not been started."""
    hooks = enumerate(context.plan.hooks)
    return [number for number, hook in hooks if chosen(hook) and not context.journal.begun(step_name(number))]


def step_name(number: int) -> str:
    """Return the name of a hook's step."""
    return f"hook-{number + 1}"


def run(context: JobContext, number: int) -> str:
    """Run a hook and record its result. Raises StepFailed if a hook that must succeed fails; OSError."""
    hook = context.plan.hooks[number]
    verdict = _run(context, hook, number)
    well = verdict.outcome in _RAN
    code = None if verdict.done is None else shell_code(verdict.done.exit_code)
    context.hooks.append(
        HookResult(
            stage=hook.stage,
            script_id=hook.script_id,
            outcome="ok" if well else "failed",
            exit_code=code,
            reason="" if well else plain(verdict.reason)[:4096],
            tail=_tail(verdict),
        )
    )
    if well:
        return f"Hook {hook.script_id} succeeded."
    message = f"Hook {hook.script_id}: {verdict.reason}"
    if hook.on_failure == "must-succeed":
        raise StepFailed(Outcome.CANCELLED if verdict.outcome is Outcome.CANCELLED else Outcome.HOOK_FAILED, message)
    return f"{message} The task continues without it."


def stop_interrupted(context: JobContext) -> None:
    """Stop hooks that were running when their supervisor was killed; they are not run again."""
    for number, hook in enumerate(context.plan.hooks):
        name = step_name(number)
        if context.journal.begun(name) and context.journal.ended(name) is None:
            context.target.halt(_job_id(context, number))
            reason = "The job's supervisor was killed while the hook ran; the hook was stopped and not run again."
            context.journal.end(Step(name=name, outcome="unknown", reason=reason))
            context.hooks.append(
                HookResult(stage=hook.stage, script_id=hook.script_id, outcome="unknown", reason=reason)
            )


def _run(context: JobContext, hook: HookScript, number: int) -> RunResult:
    interpreter = parse_shebang(hook.script)
    if interpreter is None:
        return RunResult(Outcome.INTERPRETER_MISSING, "The script has no '#!' line with the full path of a program.")
    with ExitStack() as stack:
        call = Call(
            job_id=_job_id(context, number),
            script=context.directory / f"hook-{number}",
            sealed=stack.enter_context(sealed(hook.script)),
            sha256=hook.sha256,
            interpreter=interpreter,
            arguments=hook.argv,
            timeout=hook.timeout_seconds,
        )
        runner = replace(context.scripts, cap=min(CAP, context.job.output_cap), at_once=True)
        return runner.run(call, on_start=lambda: None, prefix=f"hook-{number}.")


def _job_id(context: JobContext, number: int) -> str:
    return f"{context.job.job_id}-hook-{number + 1}"


def _tail(verdict: RunResult) -> str:
    if verdict.done is None:
        return ""
    both = masked_end(verdict.done.stdout, TAIL) + masked_end(verdict.done.stderr, TAIL)
    return "\n".join(plain(line) for line in both.decode("utf-8", "replace").splitlines())
