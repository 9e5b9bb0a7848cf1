"""Search runbooks and past incidents."""

from pydantic import Field

from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.target_filter import Arguments
from nanny_ops.control.assistant.tool import Tool, insufficient
from nanny_ops.control.services import corpus
from nanny_ops.protocol.assistant import ToolResult


class Query(Arguments):
    """A question or some words."""

    text: str = Field(min_length=1, max_length=2000)
    limit: int = Field(default=3, ge=1, le=100, description="Rows to return")


def runbook_search(view: FleetView, args: Query) -> ToolResult:
    """Find the passages of runbooks and of the team's documents that best match a question."""
    return _search(view, args, "", "runbook")


def incident_search(view: FleetView, args: Query) -> ToolResult:
    """Find past investigations of a similar problem, with their cause and plan."""
    return _search(view, args, "incidents", "past incident")


def _search(view: FleetView, args: Query, name: str, noun: str) -> ToolResult:
    hits = corpus.search(view.tx, view.person.teams, args.text, name=name, limit=args.limit)
    if not hits:
        return insufficient(f"no {noun} has these words.", "/api/corpus")
    return ToolResult(
        summary=f'The closest {noun} by its words is "{hits[0].title}".\n\n{hits[0].text}',
        rows=[{"title": hit.title, "document": hit.document_id} for hit in hits],
        sources=[f"/api/corpus/{hits[0].corpus_id}/documents/{hits[0].document_id}"],
    )


TOOLS = (Tool(runbook_search, "knowledge"), Tool(incident_search, "knowledge"))
