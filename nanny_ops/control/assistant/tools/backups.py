"""Backups, snapshots and replication of guests."""

from dataclasses import replace
from typing import Literal

from pydantic import Field

from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.target_filter import Amount, Check
from nanny_ops.control.assistant.tool import GUESTS, Tool, Verdict, count, extend, join_first, minute, tally
from nanny_ops.protocol.assistant import ToolResult

DAY = 86_400


class BackupCheck(Check):
    """Selects guests, and what counts as backed up."""

    days: Amount = Field(default=7, description="Age in days from which a backup is too old")
    require: Literal["both", "job", "backup"] = "both"


class SnapshotCheck(Check):
    """Selects guests, and snapshots by age."""

    days: Amount = Field(default=7, description="Minimum age in days")


def backup_coverage(view: FleetView, args: BackupCheck) -> ToolResult:
    """List guests that no backup job includes, or that have no recent backup."""
    verdicts: list[Verdict] = []
    stale = 0
    for guest in args.guests(view):
        backup = guest.body.get("backup") or {}
        last, covered = backup.get("last_at"), backup.get("covered")
        never = backup.get("found") is False
        recent = view.now.timestamp() - last <= args.days * DAY if last else False if never else None
        stale += recent is False
        parts = {"both": (covered, recent), "job": (covered,), "backup": (recent,)}[args.require]
        values = {"in_backup_job": covered, "last_backup": minute(last) or ("never" if never else "unknown")}
        verdicts.append((guest, True if False in parts else None if None in parts else False, values))
    recently = f"backup from the last {count(round(args.days, 2), 'day')}"
    needs = {"both": ["backup job", recently], "job": ["backup job"], "backup": [recently]}[args.require]
    yes, no = f"have no {' or no '.join(needs)}", f"have a {' and a '.join(needs)}"
    result = tally(verdicts, args, yes, no, "the agent has not read the jobs or the backup storage", GUESTS)
    if args.require != "both" or args.invert or not result.subjects:
        return result
    jobless = sum(values["in_backup_job"] is False for _, _, values in verdicts)
    return extend(result, f"Without a job: {jobless}; without such a backup: {stale}.", jobless=jobless, stale=stale)


def snapshot_age_audit(view: FleetView, args: SnapshotCheck) -> ToolResult:
    """List snapshots that were left behind, oldest first."""
    verdicts: list[Verdict] = []
    rows, now = [], view.now.timestamp()
    for guest in args.guests(view):
        snapshots = guest.body.get("snapshots")
        ages = {item["name"]: max(0, now - item["at"]) / DAY if item.get("at") else None for item in snapshots or []}
        old = {name: age for name, age in ages.items() if age is None or age >= args.days}
        rows += [guest.row(snapshot=name, age_days=age and round(age, 1)) for name, age in old.items()]
        verdicts.append((guest, None if snapshots is None else bool(old), {}))
    subject = f"snapshots older than {count(round(args.days, 2), 'day')}" if args.days else "snapshots"
    result = tally(verdicts, args, f"have {subject}", f"have no {subject}", "the agent has not read them", GUESTS)
    if args.invert or not rows:
        return result
    rows.sort(key=lambda row: -(row["age_days"] or 0))
    return extend(replace(result, rows=rows), f"Snapshots found: {len(rows)}.", snapshots=len(rows))


def replication_status(view: FleetView, args: Check) -> ToolResult:
    """List guests whose storage replication fails."""
    verdicts: list[Verdict] = []
    for guest in args.guests(view):
        jobs = guest.body.get("replication")
        if jobs is None:
            verdicts.append((guest, None, {}))
        elif jobs:
            errors = [job.get("error") or "failed" for job in jobs if job.get("error") or job.get("fail_count")]
            values = {"last_sync": minute(min(job.get("last_sync", 0) for job in jobs)), "error": join_first(errors)}
            verdicts.append((guest, bool(errors), values))
    if not verdicts:
        return ToolResult(summary="No selected guest has a replication job.", sources=[GUESTS])
    yes, no = "have a failing replication job", "replicate without errors"
    return tally(verdicts, args, yes, no, "the agent has not read the jobs", GUESTS)


TOOLS = (Tool(backup_coverage, "backup"), Tool(snapshot_age_audit, "backup"), Tool(replication_status, "backup"))
