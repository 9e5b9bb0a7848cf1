"""The results of investigations, findings, and the problems of nanny-ops itself."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from nanny_ops.control.db.database import Tx
from nanny_ops.control.investigations.kind import diagnosis_of
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.notifications.texts import endings, event_facts
from nanny_ops.control.notifications.texts.text import Text
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.finding import TOPICS, headline
from nanny_ops.protocol.logic.opinion import in_order, statement
from nanny_ops.protocol.logic.timeline import LEAD, timeline_lines
from nanny_ops.protocol.text.plural import counted


def of_investigation(tx: Tx, record: Record) -> Text:
    """Return the text of an investigation that finished, or that found a cause."""
    detail = record["detail"]
    happened = f"cause found: {detail['cause']}" if detail.get("cause") else endings.headline(record)
    lines = [detail.get("reason", ""), *_diagnosis(tx, detail.get("operation_id", ""))]
    lines += [f"{label}: {text}" for label, text in event_facts.details(record)]
    title = f"{event_facts.subject(tx, record)}: {happened}{event_facts.title_suffix(record)}"
    return Text(title, lines, event_facts.path(record))


def of_findings(detail: Mapping[str, Any], *, is_open: bool) -> Text:
    """Return the text of findings that were opened or resolved."""
    titles, lines = [], []
    for kind, topic in TOPICS.items():
        if named := [item for item in detail["findings"] if item["kind"] == kind]:
            total = detail["kinds"][kind]
            titles.append(headline(kind, named[0]["name"], total))
            lines += titles[-1:] if len(detail["kinds"]) > 1 else []
            lines += [f"{item['name']}: {item['detail']}" if is_open else item["name"] for item in named]
            lines += [f"and {total - len(named):,} more"] if total > len(named) else []
            lines += [f"Action: {topic.advice}"] if is_open else []
    title = counted(detail["count"], "new finding" if is_open else "finding") if titles[1:] else titles[0]
    if not is_open:
        return Text(f"Resolved: {title}", lines, "/console/findings?state=resolved")
    lines.append("If a finding is intended, mute it: nanny-ops finding mute NAME KIND")
    return Text(title, lines, "/console/findings")


def of_own_problems(detail: Mapping[str, Any]) -> Text:
    """Return the text of problems that stop patches or messages."""
    first = detail["problems"][0]
    if detail["count"] == 1:
        return Text(first["title"], [first["detail"]], detail["path"])
    lines = [f"{problem['title']}. {problem['detail']}" for problem in detail["problems"]]
    return Text(f"{first['title']}, and {detail['count'] - 1:,} more", lines, "/console", headlines=len(lines))


def _diagnosis(tx: Tx, order_id: str) -> list[str]:
    order = order_store.find(tx, order_id)
    diagnosis = order and diagnosis_of(order)
    if not diagnosis:
        return []
    entries = [entry for entry in diagnosis.timeline if entry.related] or diagnosis.timeline
    changes = [f"Changed: {line}" for line in timeline_lines(replace(diagnosis, timeline=entries))[:3]]
    peers = [peer.describe() for peer in diagnosis.peers]
    if not (answers := in_order(diagnosis)):  # the task's reason has the leads of its target
        return [*peers, *(f"{LEAD} {lead.title}" for lead in diagnosis.leads if lead.machine), *changes]
    first, *others = answers
    steps = [f"Action: {step.text}" for step in first.plan[:3]]
    if first == diagnosis.opinion:
        steps = [*(f"The model advises: {step.text}" for step in first.plan[:3]), *first.warnings()]
    found = [statement(diagnosis) if item == diagnosis.opinion else f"Also found: {item.title}" for item in others[:3]]
    disputed = [f"Disputed by the model: {cause.title}" for cause in diagnosis.disputed[:3]]
    return [*first.evidence[:3], *steps, *found, *disputed, *peers, *changes]
