"""Findings in the console."""

from typing import Annotated, Literal

from fastapi import Form, Response

from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, make_router, parse
from nanny_ops.control.findings import api as finding_api
from nanny_ops.control.findings import finding_service
from nanny_ops.control.http.page import Paging
from nanny_ops.protocol.finding import TOPICS, FindingKind, FindingState

router = make_router("/console/findings")


@router.get("")
@directory.page("Findings", "fleet#findings", also="backup certificate snapshot muted")
async def list_findings(
    visit: AsVisit, paging: Paging, state: FindingState | Literal[""] = "", kind: FindingKind | Literal[""] = ""
) -> Response:
    """List the findings in a state, by default the open ones."""
    listed = await finding_api.list_findings(visit.person, visit.control, paging, state or "open", kind or None)
    gaps = await visit.control.database.read(lambda tx: finding_service.gaps(tx, visit.person.teams))
    unknown = [gap.describe() for gap in gaps if state in {"", "open"} and kind in {"", gap.kind}]
    unscheduled = [item for item in listed.items if item.kind == "no_schedule" and item.state == "open"]
    folded = unscheduled if len(unscheduled) > 1 and not kind else []
    values = {"listed": listed, "state": state, "kind": kind, "topics": TOPICS, "unknown": unknown}
    return visit.render("finding_list.html", **values, folded=folded)


@router.post("/{finding_id}/mute")
@directory.action("Mute a finding", "/console/findings", also="ignore silence")
async def mute_finding(
    visit: AsVisit, finding_id: str, reason: Annotated[str, Form()] = "", days: Annotated[str, Form()] = ""
) -> Response:
    """Mute a finding."""
    values = {"reason": reason.strip(), "days": int(days[:9]) if days.isdecimal() else days or None}
    found = await finding_api.mute_finding(
        finding_id, parse(finding_api.FindingMute, values), visit.person, visit.control
    )
    return visit.back(f"The finding about {found.name} is muted.")


@router.post("/{finding_id}/unmute")
@directory.action("Unmute a finding", "/console/findings?state=muted")
async def unmute_finding(visit: AsVisit, finding_id: str) -> Response:
    """End a mute."""
    found = await finding_api.unmute_finding(finding_id, visit.person, visit.control)
    return visit.back(f"The finding about {found.name} is no longer muted.")
