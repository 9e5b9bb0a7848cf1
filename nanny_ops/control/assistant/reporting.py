"""The last step: the results as Markdown. It computes nothing, so each number of a report is one of a result."""

import re
from collections.abc import Iterator, Sequence
from typing import Any

from nanny_ops.control.assistant import registry
from nanny_ops.control.assistant.run_state import PREVIOUS, RunState
from nanny_ops.control.assistant.tool import join_first
from nanny_ops.control.support.shown_text import visible
from nanny_ops.protocol.assistant import Action, Evidence, Recommendation, Report, ToolResult, Triage
from nanny_ops.protocol.logic.package_list import plain

#: Characters of a reference that are quoted if no tool answers.
QUOTED = 4000
#: The start of a heading, unless it is a comment in a block of code.
_HEADING = re.compile(r"(?P<code>^```.*?(?:^```|\Z))|^(?P<indent> {0,3})#", re.MULTILINE | re.DOTALL)
_HEADINGS = {"percent": "%", "gib": "GiB", "kib s": "KiB/s", "vcpus": "vCPUs", "vmid": "VMID", "cpu": "CPU", "ha": "HA"}


def write(state: RunState) -> Report:
    """Return the report of a run."""
    triage = state.results.triage or Triage()
    parts = [escape(triage.reply)] if triage.reply else []
    shown: dict[str, Evidence] = {}
    for evidence in state.evidence:  # a proposal repeats its estimate
        shown.setdefault(render(evidence.result), evidence)
    parts += [render(evidence.result, evidence.id) for evidence in shown.values()]
    if not parts:
        parts = [f"{escape(name)}: {text[:QUOTED]}" for name, text in state.references.items()]
    if advice := [item for found in state.findings for item in found.recommendations]:
        parts.append("Recommended:\n\n" + "\n".join(map(_recommendation, advice)))
    if state.pending_actions:
        steps = [
            step for found in state.findings for step in found.steps if step.kind not in {"manual", "proxmox_config"}
        ]
        parts.append("Plan (nothing is changed until an operator approves it):\n\n" + "\n".join(map(_step, steps)))
    gaps = list(dict.fromkeys(found.reason for found in state.findings if found.status in {"partial", "failed"}))
    if state.evidence and not state.calls:
        parts.append(escape(f"Read as: {' '.join(dict.fromkeys(map(_reading, state.evidence)))}"))
    parts += [escape(note) for note in (*triage.notes, *(f"This answer is incomplete. {gap}" for gap in gaps))]
    if sources := list(_sources(list(shown.values()))):
        parts.append(f"Sources: {'; '.join(sources)}")
    markdown = "\n\n".join(parts)
    return Report(markdown=markdown, summary=markdown.partition("\n\n")[0], partial=bool(gaps))


def render(result: ToolResult, evidence_id: str = "") -> str:
    """Return a result as a paragraph and a table."""
    first, _, rest = escape(result.summary).partition("\n\n")
    parts = [
        f"{first} [{evidence_id}]" if evidence_id and result.status != "error" else first,
        rest,
        table(result.rows),
    ]
    if result.total > len(result.rows):
        parts.append(f"These are the first of {result.total} rows; say 'show all' for more.")
    return "\n\n".join(filter(None, parts))


def table(rows: Sequence[dict[str, Any]]) -> str:
    """Return a table that is also aligned as plain text, without empty columns."""
    names = [
        name
        for name in dict.fromkeys(name for row in rows for name in row)
        if any(_cell(row.get(name)) for row in rows)
    ]
    if not set(names) - {"name", "vmid", "node"} and len(rows) < 2:
        return ""
    lines = [[_heading(name) for name in names], *([_cell(row.get(name)) for name in names] for row in rows)]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    lines.insert(1, ["-" * width for width in widths])
    return "\n".join(f"| {' | '.join(map(str.ljust, line, widths))} |" for line in lines)


def escape(text: str, *, keep_headings: bool = False) -> str:
    """Keep text from machines, documents and models from becoming HTML, links, images, headings or controls."""
    lines = visible("\n".join(map(plain, text.expandtabs(4).splitlines())))
    if not keep_headings:
        lines = _HEADING.sub(lambda found: found["code"] or f"{found['indent']}\\#", lines)
    return re.sub(r"\\(?=[\\<(:|])|<(?=[\w/!?])|(?<=\])[(:]", r"\\\g<0>", lines)


def _reading(evidence: Evidence) -> str:
    """Return the purpose of a call's tool, and the arguments that the question was taken to mean."""
    purpose = re.split(r"[;.\n]", registry.find(evidence.tool).run.__doc__ or "")[0]
    terms = [
        f"{_heading(key)}: {join_first(value) if isinstance(value, list) else _cell(value)}"
        for key, value in evidence.arguments.items()
        if key not in {"text", "issue"} and value != [PREVIOUS]
    ]
    return f"{purpose} ({'; '.join(terms)})." if terms else f"{purpose}."


def _heading(name: str) -> str:
    return re.sub(rf"\b({'|'.join(_HEADINGS)})\b", lambda found: _HEADINGS[found[0]], name.replace("_", " "))


def _cell(value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, int | float):
        return str(value).removesuffix(".0")
    return escape(" ".join(str(value or "").split())).replace("|", "\\|")


def _recommendation(item: Recommendation) -> str:
    command = f": `{plain(item.command).replace('`', '')}`" if item.command else ""
    return f"- {escape(f'{item.action} ({item.impact})')}{command} [{', '.join(item.evidence)}]"


def _step(action: Action) -> str:
    risk = f" ({action.risk} risk)" if action.requires_approval else ""
    return f"- {action.step_id}: {escape(' '.join(action.preview.split()))}{risk}. {escape(action.caution)}".rstrip()


def _sources(evidence: Sequence[Evidence]) -> Iterator[str]:
    for item in evidence:
        if item.result.status != "error":
            yield f"{item.id} {item.tool}" + (f" ({', '.join(item.result.sources)})" if item.result.sources else "")
