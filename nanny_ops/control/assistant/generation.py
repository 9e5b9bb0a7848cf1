"""Performs generation jobs. Documents consist of tool results and quotations, so each figure has a source."""

import asyncio
import re
from collections import Counter
from dataclasses import dataclass, field, replace
from typing import Any

from msgspec import convert

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.assistant import reference as assistant_reference
from nanny_ops.control.assistant import registry, reporting, triage
from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.assistant.run_state import RunState
from nanny_ops.control.db.database import Tx
from nanny_ops.control.documents import corpus, corpus_builtin, generation, synthetic, telemetry
from nanny_ops.control.documents.store import generation_store
from nanny_ops.control.documents.store.generation_store import FileSpec
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.orders.jobs import Job
from nanny_ops.control.playbooks import draft
from nanny_ops.protocol.documents.generation import ContentRequest
from nanny_ops.protocol.text.local_times import moment

#: Rows of a table, and quoted documents, by length.
ROWS, QUOTES = {"brief": 5, "standard": 20, "detailed": 100}, {"brief": 1, "standard": 3, "detailed": 6}
#: The sections of each type of document: heading and tool.
OUTLINES = {
    "documentation": {
        "Inventory": "inventory_search",
        "Capacity": "node_capacity",
        "Storage": "storage_pools",
        "Backups": "backup_coverage",
    },
    "runbook": {"State of the fleet": "fleet_health"},
    "maintenance_report": {
        "Patches": "patch_history",
        "Still pending": "pending_updates",
        "Reboots needed": "reboot_required",
        "Failed tasks": "failed_tasks",
    },
    "maintenance_plan": {
        "Security updates": "security_updates",
        "All updates": "pending_updates",
        "Duration": "patch_estimate",
        "Backups": "backup_coverage",
        "Quorum": "quorum_check",
        "Schedules": "schedule_overview",
    },
    "postmortem": {"Recent events": "recent_events", "Recent patches": "patch_history", "State now": "fleet_health"},
}
#: Characters up to which a document is quoted whole; of a longer one only the matching passage.
MAX_UNSPLIT = 8000
_INVESTIGATION = re.compile(r"\binv-[0-9a-f-]{36}")


async def perform(job: Job) -> dict[str, Any]:
    """Write a job's file and return its metadata. Raises RunFailed, NotFound, ValidationFailed."""
    order = job.order
    if types := order.request_as(FileSpec).request.get("log_types"):
        templates: Counter[str] = Counter()
        records = telemetry.logs(types, order.request_as(FileSpec).records, synthetic.sampling_of(order), templates)
        return {**await generation.write_records(job, records), "templates": dict(templates)}
    request = convert(order.request_as(FileSpec).request, ContentRequest)
    await corpus_builtin.refresh(job.database, [order.team_id], job.clock())
    # The owner's rights are checked when the job is ordered, and again when its file is downloaded.
    reader = Person(order.created_by, "", "", is_admin=False, roles={order.team_id: "viewer"})

    def compose(tx: Tx) -> tuple[str, list[str]]:
        document = _Document(FleetView(tx, reader, job.settings, job.clock()), request)
        return document.text(), list(dict.fromkeys(document.sources))

    text, sources = await job.database.read(compose)
    if request.content_type == "playbook_draft":
        await asyncio.to_thread(draft.check_syntax, text)
    with generation_store.create_file(job.settings.data_dir, order) as file:
        file.write(text.encode())
        return {**await generation.keep(job, file), "sources": sources, "content_type": request.content_type}


@dataclass
class _Document:
    view: FleetView
    request: ContentRequest
    sources: list[str] = field(default_factory=list)

    def text(self) -> str:
        kind, scope = self.request.content_type, self._scope()
        if kind == "playbook_draft":
            return draft.compose(self.request.topic, [target.name for target in scope])
        parts = [
            f"# {reporting.escape(' '.join(self.request.topic.split()))}",
            f"{kind.replace('_', ' ').capitalize()}, generated at {moment(self.view.now)}.",
        ]
        if kind == "postmortem":
            parts += self._investigations() or self._quotes("incidents") or ["No investigation matches the topic."]
        elif kind == "runbook":
            parts += self._quotes("") or ["No document matches the topic; add your own to the corpus 'runbooks'."]
        elif kind == "documentation":
            parts += self._topic_sections(scope)
        parts += [self._section(heading, tool, {}, scope) for heading, tool in OUTLINES[kind].items()]
        return "\n\n".join(parts) + "\n"

    def _scope(self) -> list[Target]:
        names = self.request.parameters.scope.replace(",", " ").split()
        return [] if names in (["all"], ["fleet"]) else [target for name in names for target in self.view.find(name)]

    def _topic_sections(self, scope: list[Target]) -> list[str]:
        """Return a section for each read-only tool that the topic would call as a question."""
        calls = triage.plan_calls(self.view, RunState(question=self.request.topic)).tool_recommendations
        return [
            self._section(call.tool.replace("_", " ").capitalize(), call.tool, call.arguments, scope)
            for call in calls
            if registry.find(call.tool).execute is None and call.tool not in OUTLINES["documentation"].values()
        ]

    def _section(self, heading: str, tool: str, arguments: dict[str, Any], scope: list[Target]) -> str:
        parameters = self.request.parameters
        arguments = {**arguments, "limit": ROWS[parameters.length]}
        if scope and "targets" in registry.find(tool).arguments.model_fields:
            arguments["targets"] = [target.ref for target in scope]
        result = assistant_reference.compute(self.view, tool, **arguments)
        self.sources += result.sources
        if parameters.style == "executive":
            result = replace(result, rows=[], total=0)
        advice = "\n".join(reporting.escape(f"- {item.action} {item.impact}") for item in result.recommendations)
        cited = ", ".join(f"`{source}`" for source in result.sources)
        return "\n\n".join(
            filter(None, [f"## {heading}", assistant_reference.render(result), advice, cited and f"Source: {cited}"])
        )

    def _investigations(self) -> list[str]:
        view = self.view
        found = [
            investigation_kind.get(view.tx, view.person, key) for key in _INVESTIGATION.findall(self.request.topic)
        ]
        return [
            self._quote(
                reporting.escape(corpus_builtin.incident(view.tx, order), keep_headings=True),
                f"/api/investigations/{order.id}",
            )
            for order in found
        ]

    def _quotes(self, name: str) -> list[str]:
        view, quotes = self.view, []
        limit = QUOTES[self.request.parameters.length]
        for hit in corpus.search(view.tx, view.person.teams, self.request.topic, name=name, limit=limit):
            document = corpus.document(view.tx, view.person, hit.corpus_id, hit.document_id)
            text = document.content
            text = text.removeprefix(f"# {hit.title}\n").strip() if len(text) <= MAX_UNSPLIT else hit.text
            text = f"# {hit.title}\n\n{text}"
            if document.operation_id:  # it quotes machines, while other documents are Markdown by intent
                text = reporting.escape(text, keep_headings=True)
            quotes.append(self._quote(text, f"/api/corpus/{hit.corpus_id}/documents/{hit.document_id}"))
        return list(dict.fromkeys(quotes))

    def _quote(self, markdown: str, source: str) -> str:
        self.sources.append(source)
        return f"#{markdown.strip()}\n\nSource: `{source}`"
