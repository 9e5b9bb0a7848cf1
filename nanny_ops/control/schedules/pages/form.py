"""One form that adds or changes a schedule, with its own window. Its preview makes all checks of the saving."""

import re
from dataclasses import asdict, replace
from typing import Any

from fastapi import Response
from starlette.datastructures import FormData

from nanny_ops.control.console import directory, freshness
from nanny_ops.control.console.form import FormState
from nanny_ops.control.console.form_values import sent_before
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.patching import safeguards
from nanny_ops.control.schedules import omitted, own_window
from nanny_ops.control.schedules.api import schedule as schedule_api
from nanny_ops.control.schedules.pages import fields as schedule_fields
from nanny_ops.control.schedules.pages import guest_table, node_ticks, ticks
from nanny_ops.control.windows import api as window_api
from nanny_ops.control.windows import store as window_store
from nanny_ops.control.windows.pages import fields as window_fields
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.rollout import RolloutPlan
from nanny_ops.protocol.schedule import SAFEGUARDS, Schedule, ScheduleRequest
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.window import Blackouts, WindowRequest

router = make_router()
#: Windows that the form offers.
MAX_WINDOWS = 500
#: The night after the one that is proposed for guests, which a maintenance would move while they are patched.
NIGHT_OF_NODES = "sun 02:00"
#: What the schedule does, and to which targets; only its safeguards and details have defaults.
_ALWAYS_SENT = ("name", "select", "all", "reboot", "maintenance")


@router.get("/new-schedule")
@directory.page("New schedule", "schedules", role="operator")
async def show_form(visit: AsVisit) -> Response:
    """Show the form with the defaults."""
    visit.require("operator")
    return await _render(visit, None, sent_before(visit))


@router.post("/new-schedule")
@directory.action("Add a schedule", "/console/new-schedule", also="patch night nodes maintenance")
async def add_schedule(visit: AsVisit) -> Response:
    """Show what the form means, or store schedule and window in one transaction."""
    sent = await visit.request.form()
    visit.person.team_for("operator", "patch", window_fields.text(sent, "team_id"))
    return await _submit(visit, None, sent)


@router.get("/schedules/{schedule_id}/edit")
@directory.page("Edit a schedule", "schedules#control-a-schedule", role="operator")
async def show_edit_form(visit: AsVisit, schedule_id: str) -> Response:
    """Show the form with a schedule in it."""
    old = await schedule_api.get_schedule(schedule_id, visit.person, visit.control)
    visit.person.require(old.team_id, "operator", "patch")
    return await _render(visit, old, sent_before(visit))


@router.post("/schedules/{schedule_id}/edit")
@directory.action("Change a schedule", "/console/schedules", also="edit rings probes blackouts")
async def change_schedule(visit: AsVisit, schedule_id: str) -> Response:
    """Show what the form means, or replace the schedule."""
    old = await schedule_api.get_schedule(schedule_id, visit.person, visit.control)
    visit.person.require(old.team_id, "operator", "patch")
    sent = await visit.request.form()
    freshness.require_current(sent, await _digest(visit, old), "schedule")
    return await _submit(visit, old, sent)


async def _digest(visit: Visit, old: Schedule) -> str:
    own = await _own_window(visit, old)
    return freshness.digest(freshness.editable(old, ScheduleRequest), freshness.editable(own, WindowRequest))


async def read_request(visit: Visit, old: Schedule | None, sent: FormData) -> dict[str, Any]:
    """Return the request of a form, with the terms that differ from those it began with. Raises ValidationFailed."""
    base = _base(visit, old, FormData())
    body = parse(ScheduleRequest, schedule_fields.read(sent, _base(visit, old, sent)) | {"window": base.window})
    apply = node_ticks.apply if body.maintenance else ticks.apply
    select, exclude = apply(sent, await _targets(visit, old, sent), body.select, body.exclude)
    body = replace(body, select=select, exclude=exclude, all=body.all or select == Select())
    new, before = asdict(body), asdict(base)
    request = _changed(new, before) | {"policy": _changed(new["policy"], before["policy"]) | {"mode": body.policy.mode}}
    request |= {name: new[name] for name in _ALWAYS_SENT} | {
        "careful": False,
        "reset": [SAFEGUARDS] if "careful" in sent else [],
    }
    return request | _when(sent, old, await _own_window(visit, old))


def _changed(new: dict[str, Any], old: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in new.items() if value != old[name]}


async def _submit(visit: Visit, old: Schedule | None, sent: FormData) -> Response:
    person, control = visit.person, visit.control
    try:
        request = await read_request(visit, old, sent)
        body = parse(schedule_api.ScheduleDefinition, request)
        if sent.get("step") != "save":
            key, changed = (old.id, request) if old else ("", None)
            checked = await schedule_api.check_definition(control, person, key, body, changed)
        else:
            if old is None:
                done = await schedule_api.create_schedule(body, person, control, Response())
            else:
                done = await schedule_api.replace_schedule(old.id, body, person, control, sent=request)
            return visit.redirect(f"/console/schedules/{done.id}", _notice(done))
    except ValidationFailed as error:
        raise _in_terms_of_form(error, sent) from None
    sent = _with_selection(sent, await _targets(visit, old, sent), checked.shown)
    visit.request.state.refused = FormState(sent)
    return await _render(visit, old, sent, checked.shown, checked.plan)


def _notice(stored: Schedule) -> str:
    if stored.changes is None:
        return f"Schedule {stored.name} added."
    return " ".join([f"Schedule {stored.name} saved.", *(stored.changes.lines or ["Nothing has changed."])])


async def _targets(visit: Visit, old: Schedule | None, sent: FormData) -> list[ticks.Choice]:
    """Return the guests or nodes to tick; none until a person with several teams has chosen one."""
    teams = visit.person.teams_as("operator")
    team_id = old.team_id if old else window_fields.text(sent, "team_id")
    if not team_id and len(teams) == 1:
        (team_id,) = teams
    if team_id not in teams:
        return []
    base = _base(visit, old, sent)
    if base.maintenance:
        return await visit.control.database.read(lambda tx: node_ticks.choices(tx, team_id))
    return await visit.control.database.read(lambda tx: ticks.choices(tx, team_id, base, visit.now))


def _with_selection(sent: FormData, targets: list[ticks.Choice], preview: Schedule) -> FormData:
    """Return the form with the selection of its preview, so that ticks and rules agree again."""
    ticked = _ticked(targets, preview)
    texts = schedule_fields.rules(preview) | {ticks.BEFORE: " ".join(ticked)}
    kept = [(name, value) for name, value in sent.multi_items() if name not in {*texts, ticks.FIELD}]
    return FormData([*kept, *texts.items(), *((ticks.FIELD, value) for value in ticked)])


def _base(visit: Visit, old: Schedule | None, sent: FormData) -> ScheduleRequest:
    """Return what the form starts from: the schedule, or the defaults that go with the chosen action."""
    mode = "dry-run" if sent.get("mode") == "dry-run" else "apply"
    work = {"name": "nodes", "maintenance": {}} if _is_for_nodes(visit) else {"name": "weekly"}
    return old or parse(
        ScheduleRequest, safeguards.schedule({**work, "window": "-", "careful": True, "policy": {"mode": mode}})
    )


def _is_for_nodes(visit: Visit) -> bool:
    return visit.request.query_params.get("of") == "nodes"


def _ticked(targets: list[ticks.Choice], request: ScheduleRequest) -> list[str]:
    ticked = node_ticks.ticked if request.maintenance else ticks.ticked
    return ticked(targets, request.select, request.exclude)


async def _own_window(visit: Visit, old: Schedule | None) -> WindowRequest:
    if old is None or not old.time:
        usual = window_fields.usual()
        return replace(usual, cron=NIGHT_OF_NODES) if _is_for_nodes(visit) else usual
    return await window_api.get_window(old.window_id, visit.person, visit.control)


def _when(sent: FormData, old: Schedule | None, own: WindowRequest) -> dict[str, Any]:
    window = window_fields.text(sent, "window")
    if old and not old.time and window_fields.has_new_time(sent, replace(own, cron="")):
        if window not in ("", old.window_id):
            raise ValidationFailed("window: choose either another window or a time of its own.", field="window")
        window = ""
    if window:
        typed = window_fields.read_blackouts(sent, own.blackouts)
        if typed not in (asdict(own.blackouts), asdict(Blackouts())):
            raise ValidationFailed("window: a shared window has its own blackouts; add them there.", field="window")
        return {"window": window}
    found = window_fields.read(sent, own)
    if not found["cron"]:
        raise ValidationFailed("rule: add a window with this rule under Windows, and choose it here.", field="rule")
    return {"time": found["cron"]} | {name: found[name] for name in ("duration_seconds", "time_zone", "blackouts")}


def _in_terms_of_form(error: ValidationFailed, sent: FormData) -> ValidationFailed:
    """Name a ring or probe by its row: the API counts from 0, and without the rows that are removed."""
    if error.field == "time":
        return ValidationFailed(f"rule: {error.problem}", field="rule")
    path = error.details.get("path", error.field)
    match = re.match(r"(?:policy\.)?(rings|probes)\.([0-9]+)\.?(\w*)", path)
    numbers = [number for number, row in window_fields.rows(sent, match[1]) if row.get("")] if match else []
    if not match or int(match[2]) >= len(numbers):
        return error
    number = numbers[int(match[2])]
    row = f"{match[1]}.{number}"
    field = f"{row}.{match[3]}" if f"{row}.{match[3]}" in sent else row
    problem = error.message.removeprefix(f"{path}: ")
    return ValidationFailed(f"{match[1][:-1].capitalize()} {number + 1}: {problem}", field=field)


async def _render(
    visit: Visit, old: Schedule | None, sent: FormData, preview: Schedule | None = None, plan: RolloutPlan | None = None
) -> Response:
    teams, base = [old.team_id] if old else visit.person.teams_as("operator"), _base(visit, old, FormData())
    windows, _ = await visit.control.database.read(lambda tx: window_store.page(tx, teams, MAX_WINDOWS, 0))
    # The time of a schedule cannot be edited while another schedule uses its window.
    choices = {window.id: window.name for window in windows if not own_window.is_own(window.definition)}
    choices |= {old.window_id: old.window} if old else {}
    if old and old.time:
        del choices[old.window_id]
    targets, own = await _targets(visit, old, sent), await _own_window(visit, old)
    return visit.render(
        "schedule_form.html",
        old=old,
        digest=await _digest(visit, old) if old else "",
        base=base,
        lacking=omitted.lacking(old) if old else [],
        targets=targets,
        ticked=_ticked(targets, base),
        has_rule=ticks.has_rule(preview or base),
        rules=schedule_fields.rules(base),
        rows=schedule_fields.shown(base, sent),
        time=window_fields.shown(replace(own, cron="") if old and not old.time else own, sent),
        windows=choices,
        preview=preview,
        table=guest_table.rows(plan),
        warnings=plan_words.unsaid(preview.warnings or (), preview.preview or ()) if preview else [],
    )
