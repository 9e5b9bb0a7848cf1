"""Investigations as text for a terminal."""

import json
from collections.abc import Iterator, Sequence
from textwrap import indent

from nanny_ops.cli.terminal.diagnosis_view import render
from nanny_ops.cli.terminal.table import printable, shortened
from nanny_ops.protocol.diagnosis import StepResults
from nanny_ops.protocol.investigation import Investigation, InvestigationStep, ProposedAction, effect
from nanny_ops.protocol.logic.package_list import plain


def report(investigation: Investigation, where: str) -> str:
    """Return the state, the diagnosis and the proposed actions."""
    diagnosis, short_id = investigation.diagnosis, shortened(investigation.id)
    state = f"{short_id} {investigation.status}"
    lines = [f"{where}: {investigation.issue}"]
    if diagnosis is None:
        lines.append(f"{state}. {investigation.reason}".rstrip())
    else:
        tokens = f", {investigation.tokens} tokens" if investigation.tokens else ""
        lines += [f"{state}, answered by {investigation.provider}{tokens}", "", render(diagnosis)]
    if investigation.actions:
        lines += ["", f"Actions (nanny-ops investigation approve {short_id} NUMBER)"]
        lines += [f"  {action_line(action)}" for action in investigation.actions]
    return printable("\n".join(lines))


def action_line(action: ProposedAction) -> str:
    """Return an action with its state."""
    state = {
        "proposed": f"proposed by {action.rule}",
        "checking": f"approved; it runs if {action.check_id} confirms it",
        "ordered": f"started as {action.order_id}",
        "dropped": f"dropped. {action.reason}",
    }.get(action.state, action.state)
    return plain(f"{action.number}. {effect(action)}: {state}")


def log(steps: Sequence[InvestigationStep]) -> str:
    """Return each command and trace; output is indented, so that it cannot pass for a command."""
    lines = []
    for step in steps:
        lines.append(plain(f"Step {step.number} ({step.provider}): {step.requested.reasoning}"))
        lines += _result_lines(step.results) if step.results else ["  (no results)"]
    return printable("\n".join(lines)) or "It has no steps, or they were deleted because of their age."


def _result_lines(results: StepResults) -> Iterator[str]:
    for result in results.command_results:
        state = f"exit code {result.exit_code}" if result.status == "exited" else result.status
        yield plain(f"{result.on}$ {result.command}  ({state}{', truncated' if result.truncated else ''})")
        yield from (indent(text.rstrip(), "    ") for text in (result.output, result.error) if text.strip())
    for trace in results.ebpf_results:
        yield plain(f"trace {trace.name}: {trace.error}".rstrip())
        yield from indent(trace.summary, "    ").splitlines()
        yield from (f"    {json.dumps(row)}" for row in trace.rows)
