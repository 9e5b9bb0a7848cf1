"""A diagnosis as text for a terminal, for ``nanny-ops`` and ``nanny-agent``."""

from nanny_ops.protocol.diagnosis import Cause, Diagnosis
from nanny_ops.protocol.logic.opinion import UNVERIFIED, in_order, remark
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.timeline import result_of, timeline_lines


def render(diagnosis: Diagnosis) -> str:
    """Return the causes with evidence and plans, then disputes and leads, what changed, and what was checked."""
    sections = [("Partial result", diagnosis.partial.splitlines())]
    answers = in_order(diagnosis)
    for number, cause in enumerate(answers):
        word = "Also" if number else "Cause"
        if cause not in diagnosis.causes:
            word = "No cause"
        heading = f"{word} ({cause.rule}, {cause.confidence.lower()} confidence)"
        sections.append((heading, _cause_lines(diagnosis, cause)))
    if not answers:
        sections.append(("Result", "\n".join(result_of(diagnosis)).splitlines()))
    # Beside an answer, a lead is mostly something else, and gets no details.
    leads = [_title_lines(diagnosis, lead) if answers else _cause_lines(diagnosis, lead) for lead in diagnosis.leads]
    disputed = [line for cause in diagnosis.disputed for line in _title_lines(diagnosis, cause)]
    sections += [
        ("Other machines", [peer.describe() for peer in diagnosis.peers]),
        ("Found by the rules, disputed by the model", disputed),
        ("Leads (possibly intended or unrelated)", [line for lines in leads for line in lines]),
        ("Traces", diagnosis.ebpf_evidence.splitlines()),
        ("Recent changes", timeline_lines(diagnosis)),
        ("Normal", diagnosis.healthy),
        ("Not checked", diagnosis.unchecked),
    ]
    return "\n\n".join("\n  ".join(map(plain, [heading, *lines])) for heading, lines in sections if lines)


def _title_lines(diagnosis: Diagnosis, cause: Cause) -> list[str]:
    note = remark(diagnosis, cause)
    return [*cause.title.splitlines(), *([f"  {note}"] if note else [])]


def _cause_lines(diagnosis: Diagnosis, cause: Cause) -> list[str]:
    parts = {"Evidence:": cause.evidence, "Plan:": [step.text for step in cause.plan], "Avoid:": cause.warnings()}
    labelled = [f"{'' if row else label:<10}{text}" for label, texts in parts.items() for row, text in enumerate(texts)]
    return [*_title_lines(diagnosis, cause), *labelled, *(f"{UNVERIFIED}: {text}" for text in cause.unverified)]
