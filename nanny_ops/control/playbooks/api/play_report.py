"""Reports of Ansible plays: receive from the callback plugin, list, show."""

from dataclasses import dataclass
from typing import Annotated, Any, ClassVar

from fastapi import Body, Header, Query, Response

from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import IdPrefix, Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders.api.order import KEY_LENGTH
from nanny_ops.control.playbooks import play_report
from nanny_ops.control.playbooks.store import play_report_store
from nanny_ops.control.state import Control
from nanny_ops.protocol.play_report import PlayOutcome, PlayReport, PlayReportDetail, PlayReportRequest

router = Router(prefix="/api/play-reports", tags=["playbooks"])
EXAMPLES: dict[str, Any] = {
    "drift of one host": {
        "value": {
            "playbook": "site.yml",
            "check": True,
            "started_at": "2026-01-31T02:00:00Z",
            "ended_at": "2026-01-31T02:00:41Z",
            "hosts": {"pve1": {"ok": 12, "changed": 1, "seconds": 38.2}},
            "tasks": [{"host": "pve1", "task": "Configure chrony", "state": "changed", "seconds": 1.3}],
        }
    }
}
MISSING: dict[int | str, dict[str, Any]] = {404: {"description": "No such report in your teams"}}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {
    200: {"description": "The report that was created with the same Idempotency-Key", "model": PlayReport},
    403: {"description": "The role does not allow it"},
    404: {"description": "No such team"},
    409: {"description": "The Idempotency-Key was used for another report"},
    422: {"description": "Invalid time, or messages and diffs are too long in total"},
}


@dataclass(frozen=True, kw_only=True)
class NewPlayReport(PlayReportRequest):
    """The result of a play; unknown fields are ignored, since a newer plugin may send more."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "ignore"}


@router.post("", status_code=201, responses=CREATE_RESPONSES)
async def create_play_report(
    body: Annotated[NewPlayReport, Body(openapi_examples=EXAMPLES)],
    person: AsPerson,
    control: Control,
    response: Response,
    idempotency_key: Annotated[str, Header(max_length=KEY_LENGTH)] = "",
) -> PlayReport:
    """Report a play that has ended. Needs the role operator; a token needs the scope patch."""
    report, new = await control.database.write(
        lambda tx: play_report.ingest(tx, person, body, idempotency_key, control.clock())
    )
    response.status_code = 201 if new else 200
    response.headers["Location"] = f"/api/play-reports/{report.id}"
    return play_report.to_response(report)


@router.get("")
async def list_play_reports(
    person: AsPerson,
    control: Control,
    paging: Paging,
    playbook: Annotated[str | None, Query(max_length=255)] = None,
    outcome: PlayOutcome | None = None,
    check: Annotated[bool | None, Query(description="Only checks, or only real runs")] = None,
    id_prefix: IdPrefix = "",
) -> Listed[PlayReport]:
    """List reports, newest first, without hosts and tasks; all filters must match."""
    filters = {"playbook": playbook, "outcome": outcome and outcome.value, "checking": check}
    given = {name: value for name, value in filters.items() if value is not None}
    found, total = await control.database.read(
        lambda tx: play_report_store.page(tx, person.teams, paging.limit, paging.offset, id_prefix, **given)
    )
    return paging.of([play_report.to_response(report) for report in found], total)


@router.get("/{report_id}", responses=MISSING)
async def get_play_report(report_id: str, person: AsPerson, control: Control) -> PlayReportDetail:
    """Show one report with the recap of each host and the tasks that changed or failed."""
    return await control.database.read(lambda tx: play_report.detail(tx, person, report_id, control.clock()))
