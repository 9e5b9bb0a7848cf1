"""Filter the traffic between an investigation and its agent: only permitted steps, and only their results."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import datetime

import msgspec

from nanny_ops.control.investigations.transcripts import RULES, Transcript
from nanny_ops.diagnosis import catalogue, trace
from nanny_ops.diagnosis.catalogue.entry import FOR_RULES
from nanny_ops.diagnosis.catalogue.guards import without_guest_secrets
from nanny_ops.errors import Forbidden, NannyError, ValidationFailed
from nanny_ops.protocol.diagnosis import (
    CommandResult,
    DiagnosticCommand,
    DiagnosticStep,
    Scope,
    StepResults,
    TraceResult,
)
from nanny_ops.protocol.investigation import InvestigationStep
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.text.redaction import masked_text

LOOPBACK = frozenset({"localhost", "127.0.0.1", "::1"})
NO_RESULT = "The agent sent no result for it."
#: Rows that are kept of a trace, and characters of an error.
MAX_ROWS, ERROR_CAP = 1000, 2000


def check_step(
    transcript: Transcript,
    requested: DiagnosticStep,
    provider: str,
    now: datetime,
    *,
    uses_shell: bool,
    folders: Sequence[str] = (),
) -> InvestigationStep:
    """Split the next step into what the catalogue permits and what it refuses.

    An agent that ``uses_shell`` checks nothing itself, so a model may only contact hosts that the rules have found
    in the target's configuration. ``folders`` are those that the node's policy adds to what may be read.
    """
    permitted, refused = DiagnosticStep(reasoning=requested.reasoning), StepResults()
    peers = _known_peers(transcript) if uses_shell and provider != RULES else None
    for command in requested.commands:
        try:
            _check_command(command, transcript.scope, peers, folders, by_model=provider != RULES)
            permitted.commands.append(command)
        except NannyError as error:
            refused.command_results.append(replace(_failed(command, error.message), status="refused"))
    for request in requested.ebpf_programs:
        try:
            trace.resolve(request)
            permitted.ebpf_programs.append(request)
        except NannyError as error:
            refused.ebpf_results.append(TraceResult(name=request.name, error=error.message))
    return InvestigationStep(
        number=len(transcript.steps) + 1,
        provider=provider,
        started_at=stamp(now),
        requested=requested,
        permitted=permitted if permitted.commands or permitted.ebpf_programs else None,
        refused=refused,
    )


def read_results(content: str, step: DiagnosticStep) -> StepResults:
    """Return one result for each command of a step, and those of its traces. Raises ValidationFailed."""
    try:
        results = msgspec.json.decode(content, type=StepResults)
    except (ValueError, RecursionError) as error:
        raise ValidationFailed(f"messages: expected the results of a step: {error}.", field="messages") from None
    by_id = {result.id: result for result in results.command_results}
    return StepResults(
        command_results=[result_of(command, by_id.get(command.id)) for command in step.commands],
        ebpf_results=results.ebpf_results[: len(step.ebpf_programs)],
    )


def result_of(command: DiagnosticCommand, result: CommandResult | None) -> CommandResult:
    """Return a result under the id and the text of its command; a missing result is a failure."""
    if result is None:
        return _failed(command, NO_RESULT)
    return replace(result, id=command.id, command=command.command, on=command.on)


def limit_results(results: StepResults, room: int) -> StepResults:
    """Mask secrets, and cut the longest outputs so that all fit into ``room`` bytes."""
    kept = list(results.command_results)
    for index, result in sorted(enumerate(kept), key=lambda item: len(item[1].output)):
        output = masked_text(without_guest_secrets(result.command, result.output)).encode()
        kept[index] = replace(
            result,
            output=output[: max(room, 0)].decode(errors="replace"),
            error=masked_text(result.error)[:ERROR_CAP],
            truncated=result.truncated or len(output) > max(room, 0),
        )
        room -= len(output)
    traces = [
        replace(result, rows=result.rows[:MAX_ROWS], summary=masked_text(result.summary)[:ERROR_CAP])
        for result in results.ebpf_results
    ]
    return StepResults(command_results=kept, ebpf_results=traces)


def with_omissions(results: StepResults) -> StepResults:
    """End each filtered output with what it lacks, since no match behind a pipe would read as "not set"."""
    return replace(results, command_results=[_with_omissions(result) for result in results.command_results])


def _with_omissions(result: CommandResult) -> CommandResult:
    notes = catalogue.omissions(result.command) if result.status == "exited" else []
    if not notes:
        return result
    ending = "\n" if result.output and not result.output.endswith("\n") else ""
    return replace(result, output=f"{result.output}{ending}[filtered: {'; '.join(notes)}]\n")


def _check_command(
    command: DiagnosticCommand, scope: Scope, peers: Collection[str] | None, folders: Sequence[str], *, by_model: bool
) -> None:
    """Raise unless a command may be sent; ``peers`` is set for a model's command to an agent that checks nothing."""
    pipeline = catalogue.parse(command.command, scope, command.on, folders)
    if by_model and any(stage.entry.program in FOR_RULES for stage in pipeline.stages):
        raise Forbidden("Only the rules visit pages; curl fetches a start page, a status page or one that has failed.")
    if peers is None:
        return
    if paths := pipeline.open_ended_paths:
        raise Forbidden(f"This agent cannot leave out secrets in {paths[0][:120]}; list the files, then name each.")
    if any(stage.entry.program in {"awk", "sed"} for stage in pipeline.stages):
        raise Forbidden("This agent cannot limit the memory of awk and sed; use grep, cut, head and tail.")
    if unknown := {*pipeline.peers, *pipeline.lookups}.difference(peers):
        raise Forbidden(f"The target is not known to use {min(unknown)}; network checks go only to hosts that it uses.")


def _known_peers(transcript: Transcript) -> frozenset[str]:
    steps = [step.permitted for step in transcript.steps if step.provider == RULES and step.permitted]
    commands = [command for step in steps for command in step.commands]
    pipelines = [catalogue.parse(command.command, transcript.scope, command.on) for command in commands]
    return LOOPBACK.union(*(pipeline.peers + pipeline.lookups for pipeline in pipelines))


def _failed(command: DiagnosticCommand, error: str) -> CommandResult:
    return CommandResult(
        id=command.id, command=command.command, on=command.on, status="failed", exit_code=-1, error=error
    )
