"""Orders, selections, policies and windows in the words of Proxmox VE."""

import re
from calendar import day_name
from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple

import msgspec

from nanny_ops.control.console.display import duration, plural, short, words
from nanny_ops.control.patching.spec import PatchSummary
from nanny_ops.control.windows import rhythm
from nanny_ops.protocol.logic import careful, probe_text, target_key
from nanny_ops.protocol.order import Order
from nanny_ops.protocol.patch_batch import Select
from nanny_ops.protocol.readiness import state_text
from nanny_ops.protocol.rollout import RolloutTerms
from nanny_ops.protocol.window import WindowRequest

#: How many things a confirmation names; it counts the others.
NAMED = 8
#: Kinds of orders and modes of patches whose own word is no good label.
ORDER_LABELS = {
    "dry-run": "Dry run",
    "update": "Agent update",
    "prune": "Snapshot removal",
    "restart": "Service restart",
    "playbook": "Playbook run",
    "readiness": "Readiness check",
}
_DRAIN_LABELS = {
    "check": "Node check",
    "evacuate": "Node evacuation",
    "start": "Start of guests",
    "restore": "Return of guests",
}
PROTECTIONS = {
    "prefer-snapshot": "Snapshot if possible",
    "require-snapshot": "Snapshot required",
    "require-backup": "Recent backup required",
    "none": "No snapshot, no rollback",
}
NO_PROTECTION = careful.NO_PROTECTION
REBOOTS = {"never": "No reboot", "if-required": "Reboot if required", "always": "Always reboot"}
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
_POLICY = {
    "apply": "Install updates",
    "dry-run": "Dry run",
    "security only": "security updates only",
    f"backup storage {careful.ANY_STORAGE}": "backup on any storage with room",
    "start stopped": "start stopped guests",
    **{f"reboot {key}": label.lower() for key, label in REBOOTS.items()},
    **{f"protect {key}": label.lower() for key, label in PROTECTIONS.items()},
}
_CRON = re.compile(rf"(\d\d?) (\d\d?) \* \* (\*|(?:{'|'.join(DAYS)})(#[1-4])?(?:,(?:{'|'.join(DAYS)})(?(4)\4))*)")
_EVENT = re.compile(r"([a-z,]+ )?([0-9]{1,2}):([0-9]{2})")


class SimpleRule(NamedTuple):
    """A start rule of days, their week in the month as cron writes it, and one time."""

    days: list[str]
    week: str
    start: str


def order_label(order: Order) -> str:
    """Return what an order is called, such as ``Dry run``."""
    if order.kind == "drain":
        return _DRAIN_LABELS[order.spec["action"]]
    if order.spec.get("release_upgrade"):
        return "Release upgrade"
    if order.kind == "rollout" and order.spec.get("by_hand"):
        return "Patch request"
    key = order.spec.get("mode", "") if order.kind == "patch" else order.kind
    return ORDER_LABELS.get(key, words(order.kind).capitalize())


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
    return "It has rebooted." if order.kind == "reboot" and order.outcome == "ok" else ""


def readiness_state(state: str) -> str:
    """Return the state of a readiness check, or the level of one of its findings."""
    return state_text(state)


def maintenance_state(state: str, is_plan: bool) -> str:
    """Return the state of a maintenance or of one of its nodes; a plan completes nothing, but finds them ready."""
    return {"completed": "ready", "done": "ready", "failed": "blocked"}.get(state, state) if is_plan else state


def names(items: Sequence[object], total: int = 0) -> str:
    """Write ``a, b and c``; of many, or of a page of ``total``, the first and how many more there are."""
    shown = [short(item, 40) for item in items[:NAMED]]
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


def policy(terms: RolloutTerms, *, brief: bool = False) -> list[str]:
    """Return the mode, the reboot rule and all options but defaults; ``brief`` omits how snapshots expire."""
    keep, hours = terms.policy.snapshot_keep, terms.policy.snapshot_max_age_hours
    expiry = {
        f"snapshot keep {keep}": f"keep {plural(keep or 0, 'snapshot')}",
        f"snapshot max age hours {hours}": f"snapshots expire after {hours} h",
    }
    probes = " and ".join(f"{probe.kind} {probe_text.subject(probe)}".strip() for probe in terms.policy.probes)
    found = [f"probe {probes}" if term.startswith("probes ") else term for term in terms.describe_policy()]
    return [(_POLICY | expiry).get(term, term) for term in found if not (brief and term in expiry)]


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
