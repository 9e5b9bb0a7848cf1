"""Schedules as a calendar, and one schedule with its runs."""

from calendar import Calendar
from collections import defaultdict
from datetime import date, timedelta
from typing import Annotated, Any

from fastapi import Form, Query, Response

from nanny_ops.control.console import directory
from nanny_ops.control.console import view as console_view
from nanny_ops.control.console.page import AsVisit, Visit, make_router
from nanny_ops.control.http.page import Paging
from nanny_ops.control.schedules.api import schedule as schedule_api
from nanny_ops.control.schedules.pages import guest_table
from nanny_ops.control.windows import api as window_api
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.schedule import CalendarEntry, ScheduleRunRequest

router = make_router()
Month = Annotated[str, Query(max_length=16)]
#: The tone of each state that is not plain. A closed window says nothing about its outcome, so it is not ``ok``.
TONES = {
    "active": "ok",
    "planned": "busy",
    "open": "ok",
    "paused": "warn",
    "skipped": "warn",
    "offline": "warn",
    "missed": "bad",
    "blocked": "bad",
    "failed": "bad",
}


@router.get("/schedules")
@directory.page("Schedules", "schedules", also="calendar patch night")
async def list_schedules(visit: AsVisit, paging: Paging, month: Month = "") -> Response:
    """Show a month of all schedules, and their list."""
    listed = await schedule_api.list_schedules(visit.person, visit.control, paging)
    return visit.render("schedule_list.html", listed=listed, **await _calendar(visit, month))


@router.get("/schedules/{schedule_id}")
@directory.page("Schedule", "schedules#control-a-schedule")
async def show_schedule(visit: AsVisit, schedule_id: str, paging: Paging, month: Month = "") -> Response:
    """Show a schedule with its window, its month and its runs."""
    schedule, plan = await schedule_api.read_with_plan(visit.control, visit.person, schedule_id, preview=True)
    window = await window_api.get_window(schedule.window_id, visit.person, visit.control)
    warnings = plan_words.unsaid(schedule.warnings or (), schedule.preview or ())
    runs = await schedule_api.list_schedule_runs(schedule.id, visit.person, visit.control, paging)
    calendar = await _calendar(visit, month, schedule.id)
    table = guest_table.rows(plan)
    return visit.render(
        "schedule.html", schedule=schedule, window=window, table=table, warnings=warnings, runs=runs, **calendar
    )


@router.post("/schedules/{schedule_id}/pause")
@directory.action("Pause a schedule", "/console/schedules")
async def pause_schedule(visit: AsVisit, schedule_id: str, until: Annotated[str, Form(max_length=64)] = "") -> Response:
    """Pause a schedule."""
    await schedule_api.pause_schedule(schedule_id, visit.person, visit.control, schedule_api.Pause(until=until))
    return visit.back("Schedule paused.")


@router.post("/schedules/{schedule_id}/resume")
@directory.action("Resume a schedule", "/console/schedules")
async def resume_schedule(visit: AsVisit, schedule_id: str) -> Response:
    """End a pause or a skip."""
    await schedule_api.resume_schedule(schedule_id, visit.person, visit.control)
    return visit.back("Schedule resumed.")


@router.post("/schedules/{schedule_id}/skip")
@directory.action("Skip the next run of a schedule", "/console/schedules")
async def skip_schedule(visit: AsVisit, schedule_id: str) -> Response:
    """Skip the next occurrence."""
    await schedule_api.skip_schedule(schedule_id, visit.person, visit.control)
    return visit.back("The next run will be skipped.")


@router.post("/schedules/{schedule_id}/run")
@directory.action("Run a schedule now", "/console/schedules")
async def run_schedule(visit: AsVisit, schedule_id: str, force: Annotated[bool, Form()] = False) -> Response:
    """Run a schedule now."""
    schedule = await schedule_api.run_schedule(
        schedule_id, visit.person, visit.control, ScheduleRunRequest(force=force)
    )
    return visit.redirect(f"/console/schedules/{schedule.id}", "Run started.")


@router.post("/schedules/{schedule_id}/delete")
@directory.action("Delete a schedule", "/console/schedules")
async def delete_schedule(visit: AsVisit, schedule_id: str) -> Response:
    """Delete a schedule, and the window that was added with it unless another schedule uses it."""
    schedule = await schedule_api.get_schedule(schedule_id, visit.person, visit.control)
    await schedule_api.delete_schedule(schedule.id, visit.person, visit.control)
    return visit.redirect("/console/schedules", f"Schedule {schedule.name} deleted.")


async def _calendar(visit: Visit, month: str, schedule_id: str = "") -> dict[str, Any]:
    zone = console_view.zone_of(visit.request)
    calendar = await schedule_api.get_schedule_calendar(visit.person, visit.control, month, str(zone), schedule_id)
    first, entries = date.fromisoformat(f"{calendar.month}-01"), defaultdict[date, list[CalendarEntry]](list)
    for entry in calendar.entries:
        entries[date.fromisoformat(entry.local_start[:10])].append(entry)
    return {
        "calendar": calendar,
        "first": first,
        "days": [(day, entries[day]) for day in Calendar().itermonthdates(first.year, first.month)],
        "today": visit.now.astimezone(zone).date(),
        "earlier": f"{first - timedelta(days=1):%Y-%m}",
        "later": f"{first + timedelta(days=31):%Y-%m}",
        "tones": defaultdict(lambda: "plain", TONES),
    }
