"""The audit log for admins, in pages or as a whole in JSON lines."""

from datetime import datetime
from typing import Annotated, Any

from fastapi import Query
from fastapi.responses import StreamingResponse

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.store import audit_store
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.known_filters import KNOWN_FILTERS
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.views.audit import AuditEntry

router = Router(prefix="/api/audit", tags=["audit"], dependencies=[KNOWN_FILTERS])
ADMINS: dict[int | str, dict[str, Any]] = {403: {"description": "Needs the role admin"}}
LINES: dict[int | str, dict[str, Any]] = {
    **ADMINS,
    200: {"content": {"application/x-ndjson": {"schema": {"type": "string"}}}, "description": "One object per line"},
}
Word = Annotated[str, Query(max_length=128)]
Instant = Annotated[str | None, Query(max_length=64, description="ISO 8601", examples=["2026-01-31T02:00:00Z"])]


@router.get("", responses=ADMINS)
async def list_audit_entries(
    person: AsPerson,
    control: Control,
    paging: Paging,
    action: Word = "",
    actor: Word = "",
    resource: Annotated[str, Query(max_length=128, alias="object")] = "",
    since: Instant = None,
    until: Instant = None,
) -> Listed[AuditEntry]:
    """List audit entries, newest first; all filters must match. Admins of a team see the entries of their team."""
    filters = {"action": action, "actor": actor, "object": resource, "since": _parse(since), "until": _parse(until)}
    wanted = audit.visible_entries(person, **filters)
    found, total = await control.database.read(lambda tx: audit_store.page(tx, wanted, paging.limit, paging.offset))
    return paging.of([audit.to_response(row) for row in found], total)


@router.get("/export", response_class=StreamingResponse, responses=LINES)
async def export_audit_log(person: AsPerson, control: Control) -> StreamingResponse:
    """Export all entries with their hashes, oldest first. Keep the export elsewhere to detect later manipulation."""
    wanted = audit.visible_entries(person)
    headers = {"Cache-Control": "no-store"}
    return StreamingResponse(audit.lines(control.database, wanted), headers=headers, media_type="application/x-ndjson")


def _parse(text: str | None) -> datetime | None:
    return parse_stamp(text) if text else None
