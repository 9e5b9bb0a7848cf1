"""The page on which the console asks before a form that loses something, or that has a question; and the undo."""

from dataclasses import asdict, replace
from hashlib import sha256
from typing import Any
from urllib.parse import quote

from fastapi import Response

from nanny_ops.control.admin import pages as admin_pages
from nanny_ops.control.console import directory
from nanny_ops.control.console import view as console_view
from nanny_ops.control.console.form_values import texts
from nanny_ops.control.console.page import ANSWER, QUESTION, AsVisit, Visit, make_router, parse
from nanny_ops.control.losses import api as loss_api
from nanny_ops.control.losses import forms as losing_forms
from nanny_ops.control.notifications import pages as notification_pages
from nanny_ops.control.schedules.api import schedule as schedule_api
from nanny_ops.control.schedules.pages import form as schedule_form_pages
from nanny_ops.control.windows import api as window_api
from nanny_ops.control.windows.pages import window as window_pages
from nanny_ops.errors import NotFound, ValidationFailed
from nanny_ops.protocol.action import Action
from nanny_ops.protocol.logic import losing_acts
from nanny_ops.protocol.logic.losing_acts import Act
from nanny_ops.protocol.loss import Loss, LossRequest

#: A form shows the values that it replaces, so these losses need no question of their own.
IN_SIGHT = frozenset({"settings", "address", "events"})
router = make_router()


@router.post("/saved-copies/{copy_id}/restore")
@directory.action("Undo a deletion or a change", "/console", also="restore schedule window notification")
async def restore_copy(visit: AsVisit, copy_id: str) -> Response:
    """Make an object as it was before the last form."""
    restored = await loss_api.restore_saved_copy(copy_id, visit.person, visit.control)
    return visit.back(f"The {restored.kind} {restored.name} is restored.")


async def confirmation(visit: Visit) -> Response | None:
    """Return the page that asks before a form is carried out; None if the form needs no answer, or has it.

    The page sends the same form again, with a digest of the losses. If these have changed meanwhile, it asks again.
    """
    sent = await texts(visit)
    if sent.get("step") == "preview":
        return None
    question = sent.get(f"{QUESTION}.{sent.get('step')}", sent.get(QUESTION))
    losses = await _losses(visit, keep=False)
    # Without the texts, which may contain ages.
    digest = sha256(repr([(loss.code, loss.names, loss.final) for loss in losses]).encode()).hexdigest()
    asks = question is not None or any(loss.asks or loss.code not in IN_SIGHT for loss in losses)
    if asks and sent.get(ANSWER) != digest:
        listing = directory.LISTINGS.get(visit.request.scope["endpoint"])
        label = sent.get("_label") or (listing.label if listing else "Continue")
        return visit.render(
            "confirmation.html",
            label=f"{label} {sent.get('_subject', '')}".strip(),
            lines=[*filter(None, [question]), *losing_acts.lines(losses, _way_back)],
            address=console_view.address_of(visit.request),
            fields=[field for field in (await visit.request.form()).multi_items() if field[0] != ANSWER],
            digest=digest,
            has_changed=ANSWER in sent,
        )
    if losses:
        await _losses(visit, keep=True)
    return None


def _way_back(command: str) -> str:
    if command == Action.UNDO().command:
        return "To undo this, choose “Undo” on the next page."
    return f"To undo this in a terminal, run: {command}"


async def _losses(visit: Visit, *, keep: bool) -> list[Loss]:
    sent = await texts(visit)
    if (form := losing_forms.find(quote(visit.request.scope["path"]))) is None:
        return []
    fields = {name: quote(sent.get(name, ""), safe="") for name in ("force", "team_id")}
    method, _, path = form[0].format(*form[1], **fields).partition(" ")
    try:
        request = parse(LossRequest, {"method": method, "path": f"/api/{path}", "keep": keep})
        if found := losing_acts.find(request):
            request = replace(request, body=await _body(visit, *found))
        return (await loss_api.describe(visit.request, request, visit.person, visit.control, is_form=True)).losses
    except (NotFound, ValidationFailed):  # the form itself is refused for that, and shows it at its field
        return []


async def _body(visit: Visit, act: Act, keys: list[str]) -> dict[str, Any]:
    """Read a form as its own page does."""
    form, sent = await visit.request.form(), await texts(visit)
    if act is Act.CHANGE_SCHEDULE:
        schedule = await schedule_api.get_schedule(keys[0], visit.person, visit.control)
        return await schedule_form_pages.read_request(visit, schedule, form)
    if act is Act.CHANGE_WINDOW:
        window = await window_api.get_window(keys[0], visit.person, visit.control)
        return asdict(window_pages.read_definition(window, form))
    if act is Act.CHANGE_NOTIFICATION:
        return asdict(await notification_pages.read_change(visit, keys[0]))
    if act is Act.CHANGE_SETTINGS:
        return admin_pages.read_changes(sent)
    if act is Act.PRUNE:
        return {"guest_id": sent.get("guest_id", ""), "keep": 0}
    names = ("agent_id", "vmid") if act is Act.PLACE_ORDER else ("name", "role", "team_id", "disabled")
    return {name: sent[name] for name in names if sent.get(name)}
