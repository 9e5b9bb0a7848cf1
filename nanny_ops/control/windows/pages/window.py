"""Windows: their list, and one form that previews, adds and changes them."""

from dataclasses import asdict, fields
from typing import Any

from fastapi import Response
from starlette.datastructures import FormData

from nanny_ops.control.console import directory, freshness
from nanny_ops.control.console.form import FormState
from nanny_ops.control.console.form_values import sent_before
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.page import Paging
from nanny_ops.control.schedules import conflict
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.support.computation import compute
from nanny_ops.control.windows import api as window_api
from nanny_ops.control.windows import members, window_service
from nanny_ops.control.windows.pages import fields as window_fields
from nanny_ops.protocol.window import Window, WindowPreview, WindowRequest

router = make_router()
#: Occurrences on the page of a window and in its preview.
OCCURRENCES = 6


@router.get("/windows")
@directory.page("Windows", "schedules#windows-and-blackouts", also="blackouts holidays")
async def list_windows(visit: AsVisit, paging: Paging) -> Response:
    """List windows with the schedules that use them."""
    listed = await window_api.list_windows(visit.person, visit.control, paging)
    users = await visit.control.database.read(
        lambda tx: {window.id: schedule_store.filter_by(tx, window_id=window.id) for window in listed.items}
    )
    return visit.render("window_list.html", listed=listed, users=users)


@router.get("/new-window")
@directory.page("New window", "schedules#windows-and-blackouts", role="operator")
async def show_new_window(visit: AsVisit) -> Response:
    """Show the empty form."""
    visit.require("operator")
    return await _render(visit, None, sent_before(visit))


@router.post("/new-window")
@directory.action("Add a window", "/console/new-window")
async def add_window(visit: AsVisit) -> Response:
    """Show when a new window opens, or store it."""
    sent = await visit.request.form()
    visit.person.team_for("operator", "patch", window_fields.text(sent, "team_id"))
    body = await _with_guests(visit, read_definition(None, sent), sent)
    if sent.get("step") != "save":
        return await _preview(visit, None, body, sent)
    added = await window_api.create_window(body, visit.person, visit.control, Response())
    return visit.redirect(f"/console/windows/{added.id}", f"Window {added.name} added.")


@router.get("/windows/{window_id}")
@directory.page("Window", "schedules#windows-and-blackouts")
async def show_window(visit: AsVisit, window_id: str) -> Response:
    """Show a window with its next occurrences, and to operators its form."""
    return await _render(visit, await window_api.get_window(window_id, visit.person, visit.control), sent_before(visit))


@router.post("/windows/{window_id}")
@directory.action("Change a window or its blackouts", "/console/windows", also="edit freeze holidays")
async def change_window(visit: AsVisit, window_id: str) -> Response:
    """Show when a changed window opens, or store it."""
    sent, old = await visit.request.form(), await window_api.get_window(window_id, visit.person, visit.control)
    visit.person.require(old.team_id, "operator", "patch")
    freshness.require_current(sent, _digest(old), "window")
    body = await _with_guests(visit, read_definition(old, sent), sent)
    if sent.get("step") != "save":
        return await _preview(visit, old, body, sent)
    changed = await window_api.replace_window(old.id, body, visit.person, visit.control)
    return visit.redirect(f"/console/windows/{changed.id}", f"Window {changed.name} saved.")


@router.post("/windows/{window_id}/delete")
@directory.action("Delete a window", "/console/windows")
async def delete_window(visit: AsVisit, window_id: str) -> Response:
    """Delete a window that no schedule uses."""
    window = await window_api.get_window(window_id, visit.person, visit.control)
    await window_api.delete_window(window.id, visit.person, visit.control)
    return visit.redirect("/console/windows", f"Window {window.name} deleted.")


def _digest(window: Window) -> str:
    return freshness.digest(freshness.editable(window, WindowRequest))


def _base(old: Window | None) -> WindowRequest:
    return old or window_fields.usual()


def read_definition(old: Window | None, sent: FormData) -> window_api.WindowDefinition:
    """Return the window that a form defines."""
    base = _base(old)
    kept = {field.name: value for field in fields(WindowRequest) if (value := asdict(base)[field.name])}
    named = {name: window_fields.text(sent, name, getattr(base, name)) for name in ("name", "description", "team_id")}
    return parse(window_api.WindowDefinition, kept | named | window_fields.read(sent, base))


async def _with_guests(visit: Visit, body: window_api.WindowDefinition, sent: FormData) -> window_api.WindowDefinition:
    """Return a window with the guests and the tags of its form; a form without these fields keeps them."""
    if "guests" not in sent:
        return body
    team_id = visit.person.team_for("operator", "patch", body.team_id)
    names, tags = (window_fields.text(sent, name).replace(",", " ").split() for name in ("guests", "tags"))
    guest_ids = await visit.control.database.read(lambda tx: members.ids_of(tx, team_id, names, body.guest_ids))
    return parse(window_api.WindowDefinition, asdict(body) | {"guest_ids": guest_ids, "tags": tags})


async def _preview(visit: Visit, old: Window | None, body: WindowRequest, sent: FormData) -> Response:
    """Make all checks of the saving, and show the occurrences."""
    person, control = visit.person, visit.control
    new = await window_api.read_definition(control, person, body, old.id if old else "")

    def check(tx: Tx) -> None:
        stored = window_service.visible(tx, person, old.id) if old else None
        team_id = old.team_id if old else person.team_for("operator", "patch", body.team_id)
        window_service.WINDOWS.check_name(tx, team_id, body.name, body.description, stored)
        if stored is not None:
            conflict.check_window(tx, stored, new, visit.now)

    await control.database.read(check)
    visit.request.state.refused = FormState(sent)
    preview = await compute(person.id, lambda: window_service.preview(new, visit.now, OCCURRENCES))
    return await _render(visit, old, sent, preview, new.window)


async def _render(
    visit: Visit,
    window: Window | None,
    sent: FormData,
    coming: WindowPreview | None = None,
    previewed: WindowRequest | None = None,
) -> Response:
    values: dict[str, Any] = {"window": window, "previewed": previewed, "users": [], "named": []}
    values["digest"] = _digest(window) if window else ""
    if window is not None:
        coming = coming or await window_api.preview_window(window.id, visit.person, visit.control, OCCURRENCES)
        values["users"] = await visit.control.database.read(
            lambda tx: schedule_store.filter_by(tx, window_id=window.id)
        )
        values["named"] = await visit.control.database.read(lambda tx: members.names_of(tx, window))
    return visit.render("window.html", **values, coming=coming, time=window_fields.shown(_base(window), sent))
