"""The question that the console asks before a form that loses something; ``form.js`` fetches it."""

from dataclasses import asdict, replace
from typing import Any
from urllib.parse import quote

from fastapi import Response
from fastapi.responses import JSONResponse

from nanny_ops.control.admin import pages as admin_pages
from nanny_ops.control.console.form_values import texts
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.losses import api as loss_api
from nanny_ops.control.losses import forms as losing_forms
from nanny_ops.control.notifications import pages as notification_pages
from nanny_ops.control.schedules.api import schedule as schedule_api
from nanny_ops.control.schedules.pages import form as schedule_form_pages
from nanny_ops.control.windows import api as window_api
from nanny_ops.control.windows.pages import window as window_pages
from nanny_ops.errors import NotFound, ValidationFailed
from nanny_ops.protocol.logic import losing_acts
from nanny_ops.protocol.logic.losing_acts import Act
from nanny_ops.protocol.loss import Loss, LossRequest

router = make_router()
#: A form shows the values that it replaces, so these losses need no question of their own.
IN_SIGHT = frozenset({"settings", "address", "events"})


@router.post("/losses")
async def describe_form(visit: AsVisit) -> Response:
    """Return the lines of the question for the form whose address is in ``_action``; none if it needs no question.

    The copy is kept at once if there is no question, and else by a second request, with ``_agreed``.
    """
    try:
        is_agreed = "_agreed" in await texts(visit)
        losses = await _losses(visit, keep=is_agreed)
        if losses and not _asks(losses):
            await _losses(visit, keep=True)
    except (NotFound, ValidationFailed):  # the form itself is refused for that, and shows it at its field
        losses = []
    return JSONResponse({"lines": losing_acts.lines(losses) if _asks(losses) else []})


def _asks(losses: list[Loss]) -> bool:
    return any(loss.asks or loss.code not in IN_SIGHT for loss in losses)


async def _losses(visit: Visit, *, keep: bool) -> list[Loss]:
    sent = await texts(visit)
    if (form := losing_forms.find(sent.get("_action", ""))) is None:
        return []
    fields = {name: quote(sent.get(name, ""), safe="") for name in ("force", "team_id")}
    method, _, path = form[0].format(*form[1], **fields).partition(" ")
    request = parse(LossRequest, {"method": method, "path": f"/api/{path}", "keep": keep})
    if found := losing_acts.find(request):
        request = replace(request, body=await _body(visit, *found))
    return (await loss_api.describe(visit.request, request, visit.person, visit.control, is_form=True)).losses


async def _body(visit: Visit, act: Act, keys: list[str]) -> dict[str, Any]:
    """Read a form as its own page does."""
    form, sent = await visit.request.form(), await texts(visit)
    if act is Act.CHANGE_SCHEDULE:
        schedule = await schedule_api.get_schedule(keys[0], visit.person, visit.control)
        return asdict(await schedule_form_pages.read_definition(visit, schedule, form))
    if act is Act.CHANGE_WINDOW:
        window = await window_api.get_window(keys[0], visit.person, visit.control)
        return asdict(window_pages.read_definition(visit, window, form))
    if act is Act.CHANGE_NOTIFICATION:
        return asdict(await notification_pages.read_change(visit, keys[0]))
    if act is Act.CHANGE_SETTINGS:
        return admin_pages.read_changes(sent)
    if act is Act.PRUNE:
        return {"guest_id": sent.get("guest_id", ""), "keep": 0}
    names = ("agent_id", "vmid") if act is Act.PLACE_ORDER else ("name", "role", "team_id", "disabled")
    return {name: sent[name] for name in names if sent.get(name)}
