"""The built-in corpora, which are brought up to date before a corpus is read."""

import asyncio
import hashlib
import re
import uuid
from collections.abc import Collection, Iterable
from datetime import datetime
from functools import cache, partial
from typing import TYPE_CHECKING

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.documents import corpus
from nanny_ops.control.documents.corpus_text import Parsed, parse
from nanny_ops.control.documents.store import corpus_store
from nanny_ops.control.documents.store.corpus_store import CorpusRow
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations.trigger import SCHEDULE
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.playbooks.catalogue import META, shipped_directory
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.timeline import plan_of, timeline_lines
from nanny_ops.protocol.text.clock import stamp_optional

if TYPE_CHECKING:
    from nanny_ops.diagnosis.rule import Rule

#: Investigations that one transaction indexes.
BATCH_SIZE = 100
_ONLY_VALUES = re.compile(r"(?:\{\w+\}|[ :;,()])*")
ACRONYMS = frozenset({"aaaa", "cpu", "dns", "io", "mtu", "nic", "oom", "pve", "zfs"})


async def refresh(database: Database, teams: Collection[str], now: datetime) -> None:
    """Index what is missing in the built-in corpora of these teams."""
    await asyncio.to_thread(_shipped)  # the first call parses all rules, which writes must not wait for
    for team_id in teams:
        while await database.read(partial(_is_stale, team_id=team_id)):
            await database.write(partial(_update, team_id=team_id, now=now))


def runbook(rule: "Rule") -> str:
    """Return a rule as Markdown, with names in capitals for the values that an investigation fills in."""
    from nanny_ops.diagnosis.probes import PROBES  # 70 modules, which the start does without

    name = " ".join(word.upper() if word in ACRONYMS else word for word in rule.name.split("-"))
    parts = [
        f"# {name[0].upper()}{name[1:]}",
        f"{rule.title}.",
        _list("Signs", (item.say for item in rule.supporting if not _ONLY_VALUES.fullmatch(item.say))),
        _list("Less likely if", (item.say for item in rule.against)),
        _list("What to do", (step.do for step in rule.plan)),
        _list("Do not", rule.never),
        f"An investigation checks {PROBES[rule.probe].subject} for this (rule `{rule.name}`).",
    ]
    return re.sub(r"\{(\w+)\}", lambda found: found[1].upper(), "\n\n".join(filter(None, parts))) + "\n"


def incident(tx: Tx, order: StoredOrder) -> str:
    """Return an investigation as Markdown."""
    # A document's id is the hash of this text: other words change the ids of incidents that are indexed again.
    agent, diagnosis = agent_store.find(tx, order.agent_id), investigation_kind.diagnosis_of(order)
    place = f"{order.target} on {agent.hostname if agent else order.agent_id}"
    when = stamp_optional(order.finished_at or order.updated_at)
    parts = [
        f"# {_line(investigation_kind.spec_of(order).issue)}",
        f"Investigation {order.id} of {_line(place)}: {order.outcome or order.status} at {when}.",
    ]
    if diagnosis is None:
        parts.append(_line(order.result_as(investigation_kind.Conclusion).resolution or order.reason))
    else:
        parts += [
            f"Root cause ({diagnosis.confidence.lower()} confidence): {_line(diagnosis.root_cause)}",
            _list("Evidence", (line for cause in diagnosis.causes for line in cause.evidence)),
            _list("Plan", plan_of(diagnosis).splitlines()),
            _list("Leads", (lead.title for lead in diagnosis.leads)),
            _list("Recent changes", timeline_lines(diagnosis)),
        ]
    return "\n\n".join(filter(None, parts)) + "\n"


def _line(text: str) -> str:
    return plain(" ".join(text.split()))


def _list(label: str, items: Iterable[str]) -> str:
    lines = "\n".join(f"- {_line(item)}" for item in items if item.strip())
    return lines and f"{label}:\n\n{lines}"


@cache
def _shipped() -> dict[str, list[Parsed]]:
    from nanny_ops.diagnosis.rule import load_rules  # loads the probes

    folder = shipped_directory()
    playbooks = [
        f"# Playbook {file.name.removesuffix(META)}\n\n```yaml\n{file.read_text('utf-8')}```\n"
        for file in (sorted(folder.glob(f"*{META}")) if folder else ())
    ]
    runbooks = map(runbook, load_rules())
    return {"runbooks": list(map(parse, runbooks)), "playbooks": list(map(parse, playbooks)), "incidents": []}


def _digest(name: str) -> str:
    return hashlib.sha256("".join(parsed.sha256 for parsed in _shipped()[name]).encode()).hexdigest()


def _is_stale(tx: Tx, team_id: str) -> bool:
    rows = {row.slug: row for row in corpus_store.of_teams(tx, [team_id])}
    if any(name not in rows or rows[name].digest != _digest(name) for name in corpus.BUILT_IN):
        return True
    incidents = rows["incidents"]
    return bool(
        corpus_store.unindexed_investigations(tx, incidents, SCHEDULE, 1)
        or corpus_store.moved_investigations(tx, incidents)
    )


def _update(tx: Tx, team_id: str, now: datetime) -> None:
    corpus.lock(tx, team_id)
    rows = {row.slug: row for row in corpus_store.of_teams(tx, [team_id])}
    for name, description in corpus.BUILT_IN.items():
        if name not in rows:
            rows[name] = CorpusRow(f"corpus-{uuid.uuid4()}", team_id, name, name, description, {}, now, 0)
            corpus_store.add(tx, rows[name])
        if (row := rows[name]).digest != _digest(name):
            corpus_store.remove_documents(tx, row.id, source="shipped")
            for parsed in _shipped()[name]:
                corpus.index(tx, row.id, parsed, "shipped", now)
            corpus_store.change(tx, row.id, digest=_digest(name), version=row.version + 1)
    incidents = rows["incidents"]
    for document_id in corpus_store.moved_investigations(tx, incidents):
        corpus_store.remove_documents(tx, incidents.id, id=document_id)
    for order in corpus_store.unindexed_investigations(tx, incidents, SCHEDULE, BATCH_SIZE):
        corpus.index(tx, incidents.id, parse(incident(tx, order)), "investigation", order.updated_at, order.id)
