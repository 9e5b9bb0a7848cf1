"""Proxmox VE is read afresh before a run is planned, since the last poll may have met a guest in its restart."""

from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import fresh_reading, selection
from nanny_ops.control.schedules import conflict
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.schedules.store.schedule_store import Schedule

#: Seconds that a run waits for the answers; it is then planned with what is known.
PATIENCE = 15.0


def agents_for_tick(tx: Tx, key: str, now: datetime) -> list[str]:
    """Return the agents to ask before a schedule that is due is advanced; none if that will plan nothing."""
    schedule = schedule_store.get(tx, key)
    if schedule is None:
        return []
    opens = schedule.start_at is not None and schedule.start_at <= now
    plans_ahead = bool(schedule.definition.approvers) and schedule.prepared_for != schedule.next_at
    return agents_of(tx, schedule, now) if opens or plans_ahead else []


def agents_of(tx: Tx, schedule: Schedule, now: datetime) -> list[str]:
    """Return the agents that report a schedule's guests; first those where one is not known to run."""
    wanted, unwanted = conflict.selections(schedule.definition)
    doubted: list[str] = []
    others: list[str] = []
    for target in selection.matching(selection.all_candidates(tx, schedule.team_id), wanted, unwanted):
        if target.guest is None:
            continue
        if target.guest.status == "running" and target.guest.unknown_since is None:
            others.append(target.guest.scope)
        else:
            doubted.append(target.guest.scope)
    return fresh_reading.askable(tx, schedule.team_id, list(dict.fromkeys(doubted + others)), now)
