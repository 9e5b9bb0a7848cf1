"""A diagnosis as text for a terminal, for ``nanny-ops`` and ``nanny-agent``."""

from nanny_ops.protocol.diagnosis import Cause, Diagnosis
from nanny_ops.protocol.package_list import plain


def render(diagnosis: Diagnosis) -> str:
    """Return the causes with their evidence and plans, then what else was checked."""
    sections = [("Partial result", diagnosis.partial.splitlines())]
    for number, cause in enumerate(diagnosis.causes):
        heading = f"{'Also' if number else 'Cause'} ({cause.rule}, {cause.confidence.lower()} confidence)"
        sections.append((heading, _cause_lines(cause)))
    if not diagnosis.causes:
        sections.append(("Result", f"{diagnosis.root_cause}\n{diagnosis.resolution_plan}".splitlines()))
    sections += [
        ("Traces", diagnosis.ebpf_evidence.splitlines()),
        ("Recent changes", diagnosis.recent_changes),
        ("Normal", diagnosis.healthy),
        ("Not checked", diagnosis.unchecked),
    ]
    return "\n\n".join("\n  ".join(map(plain, [heading, *lines])) for heading, lines in sections if lines)


def _cause_lines(cause: Cause) -> list[str]:
    parts = {"Evidence:": cause.evidence, "Plan:": [step.text for step in cause.plan], "Never:": cause.never}
    labelled = [f"{'' if row else label:<10}{text}" for label, texts in parts.items() for row, text in enumerate(texts)]
    return [*cause.title.splitlines(), *labelled]
