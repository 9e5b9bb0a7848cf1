"""What has happened in the fleet, and what is planned."""

from collections import Counter
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Literal

from pydantic import Field

from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.store import assistant_store
from nanny_ops.control.assistant.target_filter import Arguments, Check, Filter, Name
from nanny_ops.control.assistant.tool import Tool, Verdict, count, extend, join_first, minute, tally
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.store import proxmox_store, task_store
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.control.schedules import next_run, patch_times
from nanny_ops.control.schedules import view as schedule_view
from nanny_ops.control.windows import window_service
from nanny_ops.protocol import record_text
from nanny_ops.protocol.assistant import ToolResult
from nanny_ops.protocol.logic.remedy import NO_PROTECTION
from nanny_ops.protocol.operation import GOOD, OPEN, Outcome
from nanny_ops.protocol.report import as_text, last_night
from nanny_ops.protocol.rollout import FINAL_STATES
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.verdict import PASSED

#: Maximum number of recent rows that a tool searches.
SEARCHED = 5000
#: Reports among which that of the last run is looked for; the newer ones may be of single patches.
SEARCHED_REPORTS = 500


class PeriodFilter(Filter):
    """Selects targets, and a period."""

    days: float = Field(default=7, gt=0, le=3650, description="Days to look back")

    def start(self, view: FleetView) -> datetime:
        """Return the start of the period."""
        return view.now - timedelta(days=self.days)

    def summarize(self, noun: str, kinds: list[str], *, capped: bool) -> str:
        """Count what was found in the period by kind."""
        period = count(round(self.days * 24, 1), "hour") if self.days < 2 else count(round(self.days, 1), "day")
        counts = join_first([f"{number} {kind}" for kind, number in Counter(kinds).most_common()])
        found = (
            f"{count(len(kinds), noun)} in the last {period}: {counts}."
            if kinds
            else f"No {noun} in the last {period}."
        )
        return found + (f" Only the fleet's newest {SEARCHED} were searched." if capped else "")


class Orders(PeriodFilter):
    """Selects patches or reboots."""

    days: float = Field(default=90, gt=0, le=3650, description="Days to look back")
    order: Literal["patch", "reboot"] = "patch"
    failed: bool = False
    unfinished: bool = Field(default=False, description="Only tasks that wait or run")
    unprotected: bool = Field(default=False, description="Only patches that ran without a snapshot or backup")
    invert: bool = Field(default=False, description="List the targets without a successful task instead")


class Tasks(PeriodFilter):
    """Selects failed tasks."""

    task: Name | None = Field(default=None, description="A type of task, such as vzdump")


def patch_history(view: FleetView, args: Orders) -> ToolResult:
    """List patches or reboots with their outcome, newest first; dry runs are left out."""
    targets = dict.fromkeys(args.machines(view))
    found = assistant_store.orders_since(view.tx, view.person.teams, args.order, args.start(view), SEARCHED)
    orders = [
        (target, row) for row in found if (target := view.of_order(row.agent_id, row.target)) and target in targets
    ]
    if args.failed:
        orders = [(target, row) for target, row in orders if row.outcome and not went_well(row)]
    if args.unfinished:
        orders = [(target, row) for target, row in orders if row.status in OPEN]
    if args.unprotected:
        orders = [(target, row) for target, row in orders if _was_unprotected(row)]
    rows = [
        target.row(ordered=minute(row.created_at), outcome=row.outcome or row.status, reason=_reason(row), order=row.id)
        for target, row in orders
    ]
    traits = [trait for trait in ("failed", "unfinished", "unprotected") if getattr(args, trait)]
    noun = " ".join([*traits, args.order, "order"])
    summary = args.summarize(noun, [row["outcome"] for row in rows], capped=len(found) == SEARCHED)
    subjects = list(dict.fromkeys(target for target, _ in orders))
    if args.invert:
        done = {target for target, row in orders if went_well(row)}
        subjects = [target for target in targets if target not in done]
        rows = [target.row(status=target.status) for target in subjects]
        summary = f"{len(subjects)} of {count(len(targets), 'target')} had no successful {noun}. {summary}"
    elif rows and args.order == "patch":
        summary += " 'nanny-ops patch show ORDER' lists the packages, and the audit log has who requested it."
    return ToolResult(summary=summary, rows=rows, subjects=[target.ref for target in subjects], sources=["/api/orders"])


def went_well(order: Any) -> bool:
    """Return whether a patch has passed by its verdict, or a reboot by its outcome."""
    return bool(order.verdict["level"] in PASSED if order.verdict else order.outcome in GOOD)


def _reason(order: Any) -> str:
    verdict = patch_verdict.read(order.verdict) if order.verdict else None
    return (
        phrases.sentences(record_text.labelled(verdict.record()))
        if verdict and (verdict.breakage or verdict.marks())
        else str(order.reason)
    )


def _was_unprotected(order: Any) -> bool:
    """Return whether a patch lacked the protection that it asked for, or asked for none and changed packages."""
    return bool(order.unprotected) or (order.protect == "none" and order.outcome in {Outcome.OK, Outcome.PARTIAL})


def failed_tasks(view: FleetView, args: Tasks) -> ToolResult:
    """List tasks of Proxmox VE that failed, such as backups and migrations."""
    places = {(target.scope, str(target.vmid or target.node)) for target in args.machines(view)}
    found, _ = task_store.page(view.tx, view.person.teams, SEARCHED, 0, task_store.TaskFilter(kind=args.task or ""))
    start = args.start(view)
    found = [task for task in found if (task.ended_at or task.started_at) >= start]
    rows: list[dict[str, Any]] = [
        {
            "started": minute(task.started_at),
            "node": task.node,
            "task": task.kind,
            "object": task.about,
            "error": task.status,
        }
        for task in found
        if places & {(task.scope, task.about), (task.scope, task.node)}
    ]
    noun = f"failed {args.task} task" if args.task else "failed task"
    summary = args.summarize(noun, [row["task"] for row in rows], capped=len(found) == SEARCHED)
    return ToolResult(summary=summary, rows=rows, figures={"matching": len(rows)}, sources=["/api/proxmox/tasks"])


def recent_events(view: FleetView, args: PeriodFilter) -> ToolResult:
    """List what has changed: guests started, stopped, moved or resized, nodes offline, tasks ended."""
    targets, start = args.machines(view), args.start(view)
    # The names of clusters and nodes are not unique, so they identify only what an event gives no id for.
    places = {(place, target.key) for target in targets for place in (target.id, target.scope, target.node)}
    is_whole_fleet = len(targets) == len(Filter().matching(view))
    subjects = [fleet_events.subject(team) for team in view.person.teams]
    found, _ = event_store.page(
        view.tx, subjects, SEARCHED, 0, about=targets[0].key if len(targets) == 1 and not is_whole_fleet else ""
    )
    found, rows = [event for event in found if event.at >= start], []
    for event in found:
        record = event.payload["record"]
        detail = record.get("detail", {})
        guest_id = record.get("id") if record["kind"].startswith("guest.") else ""
        place = (
            guest_id or record.get("cluster") or detail.get("agent_id") or record.get("node"),
            record.get("object"),
        )
        if detail.get("mode") != "dry-run" and (is_whole_fleet or place in places):
            details = ", ".join(
                f"{key} {detail[key]}" for key in ("from", "to", "outcome", "reason") if detail.get(key)
            )
            rows.append(
                {
                    "at": minute(event.at),
                    "event": event.kind,
                    "name": record.get("name") or place[1],
                    "detail": details,
                }
            )
    summary = args.summarize("event", [str(row["event"]) for row in rows], capped=len(found) == SEARCHED)
    return ToolResult(summary=summary, rows=rows, sources=["/api/proxmox/events"])


def schedule_overview(view: FleetView, args: Arguments) -> ToolResult:
    """List schedules, maintenance windows and the latest rollouts."""
    windows, window_count = window_service.page(view.tx, view.person, args.limit, 0, "", view.now)
    schedules, schedule_count = schedule_view.page(view.tx, view.person, args.limit, 0, "", view.now)
    schedules = [
        schedule_view.with_forecast(view.tx, item, view.now) if item.state == "active" else item for item in schedules
    ]
    rollouts, _ = rollout_view.page(view.tx, view.person, args.limit, 0, by_hand="omit")
    rows: list[dict[str, Any]] = [
        {
            "type": "rollout",
            "name": item.name or item.id,
            "state": item.state,
            "start": item.started_at,
            "targets": join_first([f"{number} {state}" for state, number in item.counts.items()]),
            "reason": item.reason,
        }
        for position, item in enumerate(rollouts)
        if position == 0 or item.state not in FINAL_STATES
    ]
    rows += [
        {
            "type": "schedule",
            "name": item.name,
            "state": item.state,
            "start": item.next and item.next.start,
            "reason": " ".join([NO_PROTECTION if item.unprotected else "", *(item.warnings or ())]).strip(),
        }
        for item in schedules
    ]
    rows += [
        {
            "type": "window",
            "name": item.name,
            "state": "open" if item.current else "closed",
            "start": item.next and item.next.start,
        }
        for item in windows
    ]
    summary = f"{count(schedule_count, 'schedule')} and {count(window_count, 'maintenance window')}."
    summary += "".join(f" {pause.text}" for pause in pause_store.of_teams(view.tx, view.person.teams, view.now))
    if doubtful := [item.name for item in schedules if item.warnings]:
        summary += f" {join_first(doubtful)} may not work as requested."
    if len(windows) == window_count and (starts := [(item.next.start, item.name) for item in windows if item.next]):
        summary += f" The next window to open is {min(starts)[1]}, at {min(starts)[0]}."
    states = [f"{row['name']} ({row['state'].replace('_', ' ')})" for row in rows if row["type"] == "rollout"]
    summary += f" The latest and the unfinished rollouts: {join_first(states)}." if states else " There is no rollout."
    return ToolResult(summary=summary, rows=rows, sources=["/api/schedules", "/api/windows", "/api/rollouts"])


def next_runs(view: FleetView, args: Check) -> ToolResult:
    """List hosts and guests that a schedule will patch, with their next run."""
    verdicts: list[Verdict] = []
    for target in args.machines(view):
        runs = next_run.by_target(view.tx, target.team_id, view.now).get(target.patch_id)
        values = {"schedule": runs[0].name, "next_run": minute(runs[0].at)} if runs else {}
        if runs and (pause := pause_store.of_team(view.tx, target.team_id, view.now)):
            values["next_run"] = values["next_run"] if pause.until and pause.until <= runs[0].at else "after the pause"
        verdicts.append((target, bool(runs), {"status": target.status, **values}))
    result = tally(verdicts, args, "are in a schedule", "are in no schedule that will run", "", "/api/schedules")
    if len(verdicts) == 1 and (only := verdicts[0][0]).vmid:
        times = patch_times.of_guest(view.tx, proxmox_store.guest(view.tx, only.id, [only.team_id]), view.now)
        if times is not None:
            facts = " ".join(f"{label.capitalize()}: {text}." for label, text in times.facts.items())
            return replace(result, summary=f"Patch times of {only.name}. {facts}")
    if all(is_scheduled for _, is_scheduled, _ in verdicts):
        return result
    return extend(result, "A schedule does not count for an excluded guest, or a stopped one that it does not start.")


def last_report(view: FleetView, args: Arguments) -> ToolResult:
    """Show the report of the last patch run, as its mail has it."""
    del args
    others = "For what else has happened, ask 'which events were there last night?'"
    newest = last_night(report_service.page(view.tx, view.person, SEARCHED_REPORTS, 0)[0])
    if newest is None:
        return ToolResult(summary=f"There has been no patch run yet. {others}", sources=["/api/reports"])
    subject = report_subject.get(view.tx, view.person, newest.id, view.now)
    report = report_service.build(view.tx, subject, view.settings, view.now)
    is_old = parse_stamp(newest.started_at) < view.now - timedelta(days=1)
    start = "No patch run began in the last 24 hours. The last one was " if is_old else ""
    parts = [f"{start}{report.title}. {report.lead}", as_text(report.in_brief(), ""), others]
    return ToolResult(summary="\n\n".join(filter(None, parts)), sources=[f"/api/reports/{newest.id}"])


TOOLS = (
    Tool(patch_history, "patching"),
    Tool(failed_tasks, "availability"),
    Tool(recent_events, "reporting"),
    Tool(last_report, "reporting", "medium"),
    Tool(schedule_overview, "patching"),
    Tool(next_runs, "patching"),
)
