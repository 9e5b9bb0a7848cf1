"""Let an upgrade that has failed wait for a person's repair, and finish its installation afterwards.

The wait is a step of the job and its end is in the journal, so it needs neither the agent nor the control plane, and
the job's lock keeps other jobs off the guest.
"""

from collections.abc import Iterator
from contextlib import suppress
from datetime import timedelta

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.launch import repair_decision
from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import ending, hook, rollback, step_script
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Failure
from nanny_ops.machine.procedure.remedies import decision
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import power
from nanny_ops.machine.release import network, reboot
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.progress import WATCH
from nanny_ops.protocol.logic.step_end import Next
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.repair_wait import MAX_LINE, MAX_LINES, MAX_WAITS, RepairWait
from nanny_ops.protocol.text import clock, duration
from nanny_ops.protocol.text.plural import first_of

#: Seconds between two looks for a decision.
PAUSE = 1.0
#: Suspects that are named.
NAMED = 5
#: The steps that judge the upgraded guest; they run again after each repair.
_JUDGING = (reboot.STEP, network.STEP, "bake", "probe", WATCH)


def were_prepared(run_result: RunResult) -> bool:
    """Return whether a run of the script has included prepared repairs."""
    return run_result.done is not None and note.read(run_result.done.stdout).has_run_repairs


def may_wait(context: JobContext, failure: RunResult) -> bool:
    """Return whether a failure is one that the job would roll back, and may first wait with."""
    facts = context.journal.facts
    rolls_back = step_end.follows(ending.of_failure(failure)) is Next.UNDO
    is_due = rolls_back and facts.rollback_cause is None and decision.may_roll_back(context)
    return is_due and _seconds(context) > 0 and facts.repair_waits < MAX_WAITS


def begin(context: JobContext, failure: RunResult, run_result: RunResult) -> None:
    """Record a new wait, which the agent then reports. Raises OSError."""
    number = context.journal.facts.repair_waits + 1
    until = clock.stamp((context.now() + timedelta(seconds=_seconds(context))).replace(microsecond=0))
    lines = [plain(line)[:MAX_LINE] for line in dict.fromkeys(_describe(context, failure, run_result))]
    if number == MAX_WAITS:
        lines.insert(0, "This is its last wait: after one more failure the guest is rolled back at once.")
    context.journal.note(
        repair_waits=number,
        repair_wait=RepairWait(number=number, until=until, failure=lines[:MAX_LINES]),
        repair_cause=Failure(failure.outcome, failure.reason),
    )


def wait(context: JobContext) -> RunResult | None:
    """Wait until the open wait ends; return the failure with which the job ends, or None to continue it."""
    open_wait, cause = context.journal.facts.repair_wait, context.journal.facts.repair_cause
    assert open_wait is not None and cause is not None  # noqa: S101, PT018  recorded together
    try:
        context.step(f"wait-{open_wait.number}", lambda: _await_decision(context, open_wait))
        _forget_verdict(context, open_wait.number)
    except StepFailed as error:
        if error.problem.outcome is Outcome.CANCELLED:
            context.remember(repair_wait=None)
            return RunResult(
                Outcome.CANCELLED, f"The upgrade was cancelled while it was waiting for a repair. {cause.reason}"
            )
        failure = Failure(cause.outcome, f"{cause.reason} {error.problem.reason}")
    except OSError as error:  # without its journal the job cannot go on, but it can go back
        context.log(error)
        failure = cause
    else:
        return None
    context.remember(repair_wait=None, rollback_cause=failure)
    _await_idle(context)
    return RunResult(failure.outcome, failure.reason)


def step_name(context: JobContext) -> str:
    """Return the name of the step that follows the last wait."""
    return f"continue-{context.journal.facts.repair_waits}"


def resume(context: JobContext) -> RunResult:
    """Run the script again from where it has stopped, which also finishes dpkg and runs the prepared repairs."""
    name, results = step_name(context), list[RunResult]()
    was_begun = context.journal.begun(name)

    def work() -> str:
        if was_begun:
            step_script.await_end(context, name, context.wait)
        results.append(done := step_script.run(context, context.target, name, [*context.job.argv, "--resume"]))
        if done.outcome not in GOOD:
            raise StepFailed(done.outcome, done.reason)
        return done.reason

    try:
        context.step(name, work)
    except StepFailed as error:
        if not results:
            return RunResult(error.problem.outcome, error.problem.reason)
    return results[0]


def _seconds(context: JobContext) -> int:
    return context.plan.release_upgrade.wait_for_repair_seconds if context.plan.release_upgrade else 0


def _describe(context: JobContext, failure: RunResult, run_result: RunResult) -> Iterator[str]:
    facts = context.journal.facts
    yield failure.reason
    if run_result.outcome not in GOOD:
        yield run_result.reason
    if facts.suspects:
        yield f"Suspected updates: {first_of([suspect.name for suspect in facts.suspects], NAMED)}."
    yield from (f'{saved.subject} said: "{saved.line}"' for saved in facts.evidence if saved.line)


def _await_decision(context: JobContext, open_wait: RepairWait) -> str:
    """Return once a person continues the upgrade. Raises StepFailed for any other end."""
    until = clock.parse_stamp(open_wait.until)
    while (answer := repair_decision.read(context.directory, open_wait.number)) is None:
        if context.now() >= until:
            raise StepFailed(Outcome.UNHEALTHY, f"Nobody continued it within {duration.write(_seconds(context))}.")
        context.wait(PAUSE)
    if answer.action == "rollback":
        raise StepFailed(Outcome.UNHEALTHY, "A user chose the rollback.")
    return "A user has continued the upgrade."


def _await_idle(context: JobContext) -> None:
    """Wait for a backup: the end of a long wait may fall into one, and a rollback waits only minutes for a lock."""
    if context.pve is not None:
        with suppress(ProxmoxError, StepFailed):  # the rollback says what stands in its way
            power.await_idle(context.pve.api, context.pve.find(), rollback.SECONDS, pace=context.pace)


def _forget_verdict(context: JobContext, number: int) -> None:
    """Set aside all that has judged the guest before its repair; a hook that succeeded does not run again."""
    journal = context.journal
    hooks = [hook.step_name(place) for place, planned in enumerate(context.plan.hooks) if planned.stage == "post"]
    failed = [name for name in hooks if (step := journal.ended(name)) and step.outcome != "ok"]
    journal.set_aside([*_JUDGING, *failed], f"-try-{number}")
    journal.note(
        repair_wait=None,
        must_resume=True,
        rebooted=False,
        network_lost=[],
        watch_after=None,
        changes_after=None,
        profile_after=[],
        pages_after=[],
        evidence=[],
        suspects=[],
    )
    context.probes[:] = [result for result in context.probes if result.stage != "after"]


def add_to_output(context: JobContext) -> None:
    """Append the output of the resumed script to that of the job, which is all that users get to read."""
    name = step_name(context)
    for stream in ("stdout", "stderr"):
        try:
            with (context.directory / stream).open("ab") as whole:
                room = max(0, context.job.output_cap - whole.tell())
                whole.write((context.directory / f"{name}.{stream}").read_bytes()[:room])
        except OSError as error:
            context.log(error)
