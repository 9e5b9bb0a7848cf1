"""Tasks, selections, policies and windows in the words of Proxmox VE."""

import re
from calendar import day_name
from collections.abc import Sequence
from dataclasses import fields, replace
from datetime import datetime
from typing import NamedTuple

import msgspec

from nanny_ops.control.console.display import duration, plural, short, words
from nanny_ops.control.orders.label import ORDER_LABELS as ORDER_LABELS
from nanny_ops.control.orders.label import order_label as order_label
from nanny_ops.control.patch_records.spec import PatchSummary
from nanny_ops.control.windows import rhythm
from nanny_ops.protocol.logic import plan_words, remedy, schedule_words, target_key
from nanny_ops.protocol.maintenance import MaintenanceOptions
from nanny_ops.protocol.order import Order
from nanny_ops.protocol.readiness import state_text
from nanny_ops.protocol.rollout import RolloutTerms
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.window import WindowRequest

#: How many things a confirmation names; it counts the others.
NAMED = 8
#: The orders of a rollout's target whose own word is no good label.
_STEP_LABELS = {
    "check": "dry run",
    "clients": "health check of clients",
    "probe": "health check",
    "undone_check": "failed check",
    "undo": "downgrade",
    "rollback_check": "health check after rollback",
    "recheck": "final health check",
}
_TRY = re.compile(r"(?:first|try(\d+))_(.+)")
PROTECTIONS = {
    "prefer-snapshot": "Snapshot if possible",
    "require-snapshot": "Snapshot required",
    "require-backup": "Recent backup required",
    "none": "No snapshot, no rollback",
}
NO_PROTECTION = remedy.NO_PROTECTION
alarms_of_plan = plan_words.alarms
REBOOTS = {"never": "No reboot", "if-required": "Reboot if required", "always": "Always reboot"}
#: What a maintenance may do to guests; the reasons of a plan name each by its option of the command line.
ALLOWANCES = {
    "restart_containers": "Restart containers to migrate them, once in each direction",
    "with_local_disks": "Copy local disks to the other node, and back",
    "remove_snapshots": "Remove the snapshot of a patch if it blocks the migration of a healthy guest",
    "allow_downtime": "Stop guests that cannot migrate during the reboot; a single node requires this",
    "allow_quorum_loss": "Reboot a node of a two-node cluster, although the cluster loses quorum meanwhile",
    "ignore_services": "Let members of one service be down at the same time",
}
KERNEL_TRIAL = "Boot a new kernel once on trial, and return to the old kernel if it fails"
#: The options of a maintenance that its forms show as checkboxes.
MAINTENANCE_SWITCHES = ALLOWANCES | {"kernel_trial": KERNEL_TRIAL}
#: Weekdays by their name in cron.
DAYS = {name[:3].lower(): name for name in day_name}
_KINDS = {"host": "hosts", "lxc": "containers", "qemu": "virtual machines"}
_FIELDS = {
    "agents": "of agent",
    "names": "named",
    "tags": "with tag",
    "pools": "in pool",
    "nodes": "on node",
    "clusters": "in cluster",
    "os": "with distribution",
}
_UPDATES = {"security": "with security updates", "any": "with updates", "unknown": "with unknown updates"}
#: Settings whose own name is no good label.
_SETTINGS = {
    "if gone": "If a tested version is unavailable",
    "if untested": "If no canary got an update",
    "accept outside data": "Updated despite data outside the snapshot",
    "include held": "Installed although held",
    "rehearse": "Tested on a clone first",
    "start stopped": "Starts stopped guests",
}
_CRON = re.compile(rf"(\d\d?) (\d\d?) \* \* (\*|(?:{'|'.join(DAYS)})(#[1-4])?(?:,(?:{'|'.join(DAYS)})(?(4)\4))*)")
_EVENT = re.compile(r"([a-z,]+ )?([0-9]{1,2}):([0-9]{2})")


class SimpleRule(NamedTuple):
    """A start rule of days, their week in the month as cron writes it, and one time."""

    days: list[str]
    week: str
    start: str


def step_label(step: str) -> str:
    """Return what an order of a rollout's target is called; ``first_patch`` is ``Attempt 1: patch``."""
    if match := _TRY.fullmatch(step):
        return f"Attempt {match[1] or 1}: {step_label(match[2]).lower()}"
    return _STEP_LABELS.get(step, words(step)).capitalize()


def patch_summary(order: Order) -> PatchSummary:
    """Return the result of a patch; for an order of another kind, or one without a result, it has only defaults."""
    if order.kind != "patch" or order.result is None:
        return PatchSummary()
    return msgspec.convert(order.result, PatchSummary)


def order_result(order: Order) -> str:
    """Say what a completed patch or reboot has done; empty for other orders."""
    summary = patch_summary(order)
    count = summary.package_count
    if order.status == "completed" and count is not None:
        change = "to change" if order.spec.get("mode") == "dry-run" else "changed"
        marks = order.verdict.marks() if order.verdict else []
        new = summary.image_count
        images = [f"new images for {plural(new, 'service')}"] if new else []
        return "; ".join([f"{plural(count, 'package')} {change}", *images, *summary.updated_applications, *marks])
    return "Rebooted." if order.kind == "reboot" and order.outcome == "ok" else ""


def readiness_state(state: str) -> str:
    """Return the state of a readiness check, or the level of one of its findings."""
    return state_text(state)


def maintenance_state(state: str, is_plan: bool) -> str:
    """Return the state of a maintenance or of one of its nodes; a plan completes nothing, but finds them ready."""
    return {"completed": "ready", "done": "ready", "failed": "blocked"}.get(state, state) if is_plan else state


def names(items: Sequence[object], total: int = 0) -> str:
    """Write ``a, b and c``; of many, or of a page of ``total``, the first and how many more there are."""
    shown = [short(item, 40) for item in (items if max(total, len(items)) == NAMED + 1 else items[:NAMED])]
    if (more := max(total, len(items)) - len(shown)) > 0:
        shown.append(f"{more:,} more")
    return " and ".join(filter(None, (", ".join(shown[:-1]), *shown[-1:])))


def noun(select: Select) -> str:
    """Return what one of the selected things is: a guest, a host, or a target if it may be either."""
    kinds = set(select.kinds or (["host"] if select.agents else []))
    return "guest" if "host" not in kinds else "host" if kinds == {"host"} else "target"


def target(key: str) -> str:
    """Write ``lxc:101`` as ``Container 101``."""
    kind, vmid, _ = target_key.parse(key)
    return f"{_KINDS[kind][:-1]} {vmid}".strip().capitalize() if kind in _KINDS else key


def selection(select: Select, kind: str = "") -> str:
    """Describe what matches all fields; ``kind`` replaces the first word."""
    kind = kind or " and ".join(_KINDS[name] for name in select.kinds) or f"{noun(select)}s"
    conditions = _conditions(select)
    return " ".join([kind.capitalize(), *conditions]) if conditions else f"All {kind}"


def _conditions(select: Select) -> list[str]:
    given = [(label, getattr(select, name)) for name, label in _FIELDS.items()]
    by_id = [f"that of {plural(len(select.guest_ids), 'chosen guest')}"] if select.guest_ids else []
    given.append(("with VMID", [*map(str, select.vmids), *select.ranges, *by_id]))
    found = [f"{label} {' or '.join(values)}" for label, values in given if values]
    return [*found, _UPDATES[select.updates]] if select.updates else found


def summary(terms: RolloutTerms) -> str:
    """Say in one line what a rollout does, such as ``Install updates, no reboot, snapshot required``."""
    updates = "security updates" if terms.policy.security_only else "updates"
    if terms.policy.mode != "apply":
        return f"Dry run of {updates}"
    return f"Install {updates}, {REBOOTS[terms.reboot].lower()}, {PROTECTIONS[terms.policy.protect].lower()}"


def settings(terms: RolloutTerms) -> dict[str, str]:
    """Return by label what a schedule or rollout does, in the words of ``schedule show``."""
    if not isinstance(terms, ScheduleRequest):
        shared = {field.name: getattr(terms, field.name) for field in fields(RolloutTerms)}
        terms = ScheduleRequest(name="", window="", **shared)
    found = schedule_words.settings(terms)
    hidden = {"description", "targets"}
    if terms.maintenance or terms.policy.protect == "none":
        hidden |= {"snapshots kept", "rollback"}
    if terms.maintenance:
        allowed = [text for name, text in ALLOWANCES.items() if getattr(terms.maintenance, name)]
        others = replace(terms.maintenance, **{name: getattr(MaintenanceOptions, name) for name in ALLOWANCES})
        found["node maintenance"] = schedule_words.settings(replace(terms, maintenance=others))["node maintenance"]
        found["guests"] = ". ".join(["Migrate virtual machines on shared storage live", *allowed]) + "."
    return {_SETTINGS.get(name, name.capitalize()): text for name, text in found.items() if text and name not in hidden}


def window(rule: WindowRequest, now: datetime) -> str:
    """Say when a window opens and for how long; a rule without simple words is quoted."""
    length = f", for {duration(rule.duration_seconds, exact=True)}" if rule.duration_seconds else ""
    start = rhythm.of(rule, now).words
    return f"{start[0].upper()}{start[1:]} ({rule.time_zone}){length}"


def simple_rule(cron: str) -> SimpleRule | None:
    """Return the days and the time of ``0 2 * * sat`` or ``sat 02:00``; None for a rule that says more."""
    line = cron.strip().lower()
    if event := _EVENT.fullmatch(line):
        line = f"{event[3]} {event[2]} * * {(event[1] or '*').strip()}"
    if (match := _CRON.fullmatch(line)) is None:
        return None
    days = [day for day in DAYS if day in match[3] or match[3] == "*"]
    return SimpleRule(days, match[4] or "", f"{int(match[2]):02}:{int(match[1]):02}")
