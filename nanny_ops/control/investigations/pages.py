"""Investigations: ask, watch the steps, read the evidence, approve an action."""

from typing import Any

from fastapi import Response

from nanny_ops.control.activity import order_history
from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.page import Paging
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations import transcripts
from nanny_ops.control.investigations.api import investigation as investigation_api
from nanny_ops.protocol.investigation import as_issue, effect
from nanny_ops.protocol.logic.opinion import UNVERIFIED, in_order, remark
from nanny_ops.protocol.logic.timeline import result_of, timeline_lines

router = make_router("/console/investigations")


@router.get("")
@directory.page("Investigations", "investigations")
async def list_investigations(visit: AsVisit, paging: Paging) -> Response:
    """Show investigations, newest first."""
    wanted = order_history.visible(visit.person, "investigation")
    found = await visit.control.database.read(lambda tx: order_history.page(tx, wanted, paging.limit, paging.offset))
    return visit.render("investigation_list.html", listed=paging.of(*found))


@router.post("")
@directory.action("Investigate a guest", "/console/guests", also="diagnose")
async def create_investigation(visit: AsVisit) -> Response:
    """Start an investigation."""
    sent = await visit.request.form()
    body = {**sent, "issue": as_issue(str(sent.get("issue", "")).strip())}
    created = await investigation_api.create_investigation(body, visit.person, visit.control, str(sent.get("key", "")))
    return created if isinstance(created, Response) else visit.redirect(f"/console/investigations/{created.id}")


@router.get("/{investigation_id}")
@directory.page("Investigation", "investigations")
async def show_investigation(visit: AsVisit, investigation_id: str, command: str = "") -> Response:
    """Show an investigation; operators also get its steps, with the whole output of one ``command``."""

    def read(tx: Tx) -> dict[str, Any]:
        order = investigation_kind.get(tx, visit.person, investigation_id)
        is_operator = order.team_id in visit.person.teams_as("operator")
        return {
            "row": order_history.with_names(tx, [order])[0],
            "investigation": investigation_kind.KIND.to_detail(tx, order, visit.now),
            "is_operator": is_operator,
            "steps": transcripts.read_steps(tx, visit.person, order.id, visit.now) if is_operator else [],
        }

    texts = {"effect": effect, "result_of": result_of, "timeline_lines": timeline_lines}
    opinion = {"in_order": in_order, "remark": remark, "unverified": UNVERIFIED}
    found = await visit.control.database.read(read)
    return visit.render("investigation.html", **found, **texts, **opinion, whole=command)


@router.post("/{investigation_id}/actions/{number}/approve")
@directory.action("Approve a proposed action", "/console/investigations")
async def approve_action(visit: AsVisit, investigation_id: str, number: int) -> Response:
    """Approve a proposed action."""
    await investigation_api.approve_investigation_action(investigation_id, number, visit.person, visit.control)
    return visit.back("Approved. The action runs if a new check confirms it.")
