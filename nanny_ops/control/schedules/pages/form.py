"""Add a schedule together with its window, after a preview of its guests and runs."""

from dataclasses import dataclass, replace
from datetime import time
from typing import Annotated, Literal

from annotated_types import Ge, Le
from fastapi import Response

from nanny_ops.control.console import terms
from nanny_ops.control.console.form import FormState
from nanny_ops.control.console.form_values import read_record, split
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import selection, selection_warning
from nanny_ops.control.http import agent_query
from nanny_ops.control.patching import options
from nanny_ops.control.schedules import forecast as schedule_forecast
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.schedules.run import SCHEDULES
from nanny_ops.control.windows import api as window_api
from nanny_ops.control.windows import window_service
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.clock import parse_stamp
from nanny_ops.protocol.patch import Mode
from nanny_ops.protocol.patch_order import Protect
from nanny_ops.protocol.rollout import RebootRule
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.window import Name

router = make_router("/console/new-schedule")
#: Marks a window that is deleted with its schedule.
OWN_WINDOW = "Added with its schedule in the console."
#: Runs in the preview; share and bake time of a first ring.
RUNS, CANARY = 3, {"name": "canary", "percent": 10, "bake_seconds": 900}


@dataclass(frozen=True, kw_only=True)
class Fields:
    """The form, without its weekdays."""

    name: Name
    week: Literal["", "#1", "#2", "#3", "#4"] = ""
    start: time
    hours: Annotated[int, Ge(1), Le(24)]
    time_zone: str
    kinds: Literal["lxc", "qemu", "lxc qemu"]
    tags: str = ""
    pools: str = ""
    nodes: str = ""
    except_tags: str = ""
    mode: Mode
    security_only: bool = False
    protect: Protect
    reboot: RebootRule
    canary: bool = False
    approval: bool = False
    team_id: str = ""


@router.get("")
async def show_form(visit: AsVisit) -> Response:
    """Show the empty form."""
    return visit.render("schedule_form.html", preview=None)


@router.post("")
async def add_schedule(visit: AsVisit) -> Response:
    """Show what the form means, or store window and schedule in one transaction."""
    person, control, sent = visit.person, visit.control, await visit.request.form()
    fields = await read_record(visit, Fields, *Fields.__annotations__)
    fields = replace(fields, team_id=person.team_for("operator", "patch", fields.team_id))
    window, request = (
        _window(fields, [day for day in terms.DAYS if day in sent.getlist("days")]),
        _terms(visit, fields),
    )
    runs = await window_api.preview_new_window(window, person, control, RUNS)
    if sent.get("step") != "add":
        chosen = await control.database.read(
            lambda tx: selection.choose(tx, fields.team_id, request.select, request.exclude, start_stopped=False)
        )
        starts = [parse_stamp(run.start) for run in runs.occurrences]
        warnings = await agent_query.plan(
            control, lambda tx: schedule_forecast.of_request(tx, fields.team_id, request, starts, visit.now)
        )
        unmatched = await control.database.read(
            lambda tx: selection_warning.find(tx, fields.team_id, request.select, request.exclude, chosen.targets)
        )
        visit.request.state.refused = FormState(sent)
        values = {"window": window, "runs": runs, "chosen": chosen, "warnings": [*runs.warnings, *unmatched, *warnings]}
        return visit.render("schedule_form.html", preview=request, **values)

    def write(tx: Tx) -> str:
        SCHEDULES.check_name(tx, fields.team_id, fields.name, "", None)
        window_service.create(tx, person, window, control.clock())
        return schedule_service.create(tx, person, request, control.clock()).id

    return visit.redirect(f"/console/schedules/{await control.database.write(write)}", "Schedule added.")


def _window(fields: Fields, days: list[str]) -> window_api.WindowDefinition:
    if not days:
        raise ValidationFailed("Tick at least one day.", field="days")
    cron = f"{fields.start.minute} {fields.start.hour} * * {','.join(day + fields.week for day in days)}"
    values = {"name": fields.name, "description": OWN_WINDOW, "time_zone": fields.time_zone, "team_id": fields.team_id}
    return parse(window_api.WindowDefinition, {**values, "cron": cron, "duration_seconds": fields.hours * 3600})


def _terms(visit: Visit, fields: Fields) -> ScheduleRequest:
    values = {
        "name": fields.name,
        "window": fields.name,
        "select": {name: split(getattr(fields, name)) for name in ("kinds", "tags", "pools", "nodes")},
        "exclude": {"tags": split(fields.except_tags)},
        "policy": {"mode": fields.mode, "security_only": fields.security_only, "protect": fields.protect},
        "reboot": fields.reboot if fields.mode == "apply" else "never",
        "rings": [CANARY] if fields.canary else [],
        "approvers": int(fields.approval),
        "team_id": fields.team_id,
    }
    request, settings = parse(ScheduleRequest, values), visit.control.settings
    policy = options.with_defaults(request.policy, settings.snapshot_keep, settings.snapshot_max_age_hours)
    return replace(request, policy=policy)
