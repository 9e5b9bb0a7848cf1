"""When a guest is patched: its schedules, its windows and its next patch, for all pages and commands."""

from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.control.schedules import next_run
from nanny_ops.control.schedules.next_run import PlannedRun
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.windows import occurrence
from nanny_ops.control.windows.guest_windows import Allowance, GuestWindows
from nanny_ops.protocol.patch_times import PatchTimes
from nanny_ops.protocol.text.clock import stamp_optional


def of_guest(tx: Tx, guest: Guest | None, now: datetime) -> PatchTimes | None:
    """Return when a guest is patched; None for a template, and for a guest that is gone."""
    if guest is None or guest.gone_at is not None or guest.body.get("template"):
        return None
    schedules, own = schedule_cover.schedules_of(tx, guest), GuestWindows.of_team(tx, guest.team_id).of(guest)
    pause = pause_store.of_team(tx, guest.team_id, now)
    # A pause with an end skips the runs before that end.
    since = pause.until if pause and pause.until else now
    runs = [run for run in next_run.by_target(tx, guest.team_id, now).get(guest.id, ()) if run.at >= since]
    run = runs[0] if runs and not (pause and pause.until is None) else None
    opening = own.opening(now) if own else None
    if run is not None:
        next_patch = f"{_local(tx, run)} ({run.name})"
    elif pause is not None and schedules:
        next_patch = "after the pause of all changes"
    else:
        next_patch = f"none, since {_why_none(tx, guest, schedules, own, now)}"
    return PatchTimes(
        schedules=schedules,
        windows=own.names if own else [],
        next_window=stamp_optional(opening.start if opening else None),
        next_patch=stamp_optional(run.at if run else None),
        facts={"schedules": ", ".join(schedules) or "none", "window": _window(own, now), "next patch": next_patch},
    )


def _window(own: Allowance | None, now: datetime) -> str:
    if own is None:
        return "none; the guest may be interrupted at any time"
    names, opening = ", ".join(own.names), own.opening(now)
    if opening is None:
        return f"{names}; no further opening is planned"
    if opening.start <= now:
        return f"{names}; open until {own.local(opening.end)}"
    return f"{names}; opens on {own.local(opening.start)}"


def _local(tx: Tx, run: PlannedRun) -> str:
    schedule = schedule_store.get(tx, run.schedule_id)
    at = run.at.astimezone(occurrence.load(tx, schedule.window_id).zone) if schedule else run.at
    return f"{at:%a %Y-%m-%d %H:%M %Z}"


def _why_none(tx: Tx, guest: Guest, schedules: list[str], own: Allowance | None, now: datetime) -> str:
    if left_alone.exclusion_of(guest, now):
        return "the guest is excluded"
    if not schedules:
        return "no schedule selects the guest"
    if own is not None and guest.id in schedule_cover.with_unmet_window(tx, guest.team_id, now):
        return "no schedule runs during the guest's window"
    return "the guest is stopped" if guest.status == "stopped" else "no schedule of the guest has a further run"
