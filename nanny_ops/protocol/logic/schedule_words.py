"""A schedule in plain words: its targets, its settings, and how two versions of it differ."""

from collections.abc import Iterator, Mapping
from dataclasses import asdict
from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

from nanny_ops.protocol.logic import probe_text
from nanny_ops.protocol.logic.plan_words import pace
from nanny_ops.protocol.maintenance import MaintenanceOptions
from nanny_ops.protocol.option import Line
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.patch_order import ANY_STORAGE, DECLARED
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.rollout import Ring
from nanny_ops.protocol.schedule import Schedule, ScheduleRequest
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.text import duration
from nanny_ops.protocol.text.plural import counted

_KINDS = {"host": "hosts", "lxc": "containers", "qemu": "virtual machines"}
#: What stands before the values of a field of a selection.
_CRITERIA = {
    "names": "named",
    "tags": "with the tag",
    "pools": "in the pool",
    "nodes": "on",
    "clusters": "in the cluster",
    "agents": "of the agent",
    "os": "with the system",
}
_UPDATES = {"security": "with security updates", "any": "with updates", "unknown": "with unknown updates"}
_PROTECTION = {
    "none": "none",
    "prefer-snapshot": "a snapshot where one is possible",
    "require-snapshot": "a snapshot, or no patch",
    "require-backup": "a backup, or no patch",
}
_PROBES = {
    "services": "all services that ran before the patch still run",
    "unit": "the unit {} is active",
    "tcp": "port {} accepts a connection",
    "http": "{} answers",
    "check": "the script {} in checks.d succeeds",
    "command": "the command {} succeeds",
    "load": "the load per CPU is at most {}",
}
_REBOOTS = {"never": "never", "if-required": "if the updates require it", "always": "always"}
#: The fields of a schedule and of its policy that have words of their own; any other is named as it is.
_WORDED = frozenset(
    {"name", "description", "window", "team_id", "policy", "select", "exclude", "all", "maintenance", "offline"}
    | {"reboot", "rings", "versions", "min_age_hours", "after_failure", "recheck_minutes", "approvers"}
    | {"mode", "only", "security_only", "cves", "update_images", "run_updaters", "protect", "rollback", "probes"}
    | {"restart_services", "restart_except", "snapshot_keep", "snapshot_max_age_hours", "hooks", "backup_storage"}
    | {name for name, option in DECLARED.items() if option.words}
)


def targets(schedule: ScheduleRequest) -> str:
    """Return what a schedule selects, such as ``All guests except web1 (101)`` or ``Guests with the tag web``."""
    select = schedule.select
    names = schedule.guest_names if isinstance(schedule, Schedule) else {}
    noun = " and ".join(_KINDS[kind] for kind in select.kinds) or ("hosts" if select.agents else "guests")
    if schedule.maintenance is not None:
        noun = "nodes"
    criteria = list(_criteria(select))
    if numbers := _numbers(select, names):
        criteria.insert(0, ", ".join(numbers))
    text = f"{noun.capitalize()} {', '.join(criteria)}" if criteria else f"All {noun}"
    return f"{text} except {excluded}" if (excluded := exclusions(schedule.exclude, names)) else text


def exclusions(unwanted: Select, names: Mapping[str, str]) -> str:
    """Return what a schedule excludes, such as ``web1 (101), db1, those with the tag prod``; empty if nothing."""
    others = [f"those {text}" for text in _criteria(unwanted, without="names")]
    kinds = [_KINDS[kind] for kind in unwanted.kinds]
    return ", ".join([*_numbers(unwanted, names), *unwanted.names, *kinds, *others])


def time(schedule: Schedule) -> str:
    """Return when a schedule runs, such as ``every Saturday at 02:00 (UTC), for 4 h``."""
    text = f"{schedule.rhythm or f'in the window {schedule.window}'} ({schedule.time_zone})"
    if schedule.duration_seconds:
        return f"{text}, for {duration.describe(schedule.duration_seconds)}"
    return f"{text}, in the window {schedule.window}" if schedule.rhythm else text


def interruptions(schedule: Schedule) -> list[str]:
    """Return a sentence on a schedule's pause, and one on the run that it skips; none if it has neither."""
    lines = []
    if schedule.state == "paused" and schedule.paused_until:
        lines.append(f"It is paused until {_local(schedule.paused_until, schedule.time_zone)}.")
    elif schedule.state == "paused":
        lines.append("It is paused until it is resumed.")
    if schedule.skip_at:
        lines.append(f"The run of {_local(schedule.skip_at, schedule.time_zone)} is skipped.")
    return lines


def settings(schedule: ScheduleRequest) -> dict[str, str]:
    """Return each setting of a schedule but its name and its time, by a label; one that it does not use is empty."""
    policy = schedule.policy
    return {
        "description": schedule.description,
        "targets": targets(schedule),
        "updates": _updates(policy) + _flags(policy, "updates"),
        "packages left out": ", ".join(policy.exclude),
        **_safety(schedule),
        **_course(schedule),
        "node maintenance": _maintenance(schedule.maintenance),
        "offline": "agents run it without the control plane" if schedule.offline else "",
        **_others(asdict(schedule), asdict(ScheduleRequest(name="", window="", policy=policy))),
        **_others(asdict(policy), asdict(PatchTerms(mode=policy.mode, optional_safeguards=policy.optional_safeguards))),
    }


def differences(old: Schedule, new: Schedule) -> list[str]:
    """Return a sentence for each setting that has changed, such as ``Reboot: never (was: always).``."""
    before = {"name": old.name, "time": time(old), **settings(old)}
    after = {"name": new.name, "time": time(new), **settings(new)}
    return changed_settings(before, after)


def changed_settings(before: Mapping[str, str], after: Mapping[str, str]) -> list[str]:
    """Return a sentence for each label whose words differ; both have the same labels."""
    return [
        f"{label.capitalize()}: {_difference(before[label], words)}."
        for label, words in after.items()
        if words != before[label]
    ]


def _difference(before: str, after: str) -> str:
    """Return the new and the old words of a setting, without the clauses that both have."""
    old, new = before.split("; "), after.split("; ")
    added = "; ".join(clause for clause in new if clause not in old)
    removed = "; ".join(clause for clause in old if clause not in new)
    if not (before and after and (added or removed)):
        return f"{after or 'not set'} (was: {before or 'not set'})"
    if added and removed:
        return f"{added} (was: {removed})"
    return f"{added} (added)" if added else f'"{removed}" no longer applies'


def _numbers(select: Select, names: Mapping[str, str]) -> list[str]:
    guests = [f"{names[vmid]} ({vmid})" if vmid in names else vmid for vmid in map(str, select.vmids)]
    return [*guests, *(names.get(key, key) for key in select.guest_ids), *select.ranges]


def _criteria(select: Select, without: str = "") -> Iterator[str]:
    for name, words in _CRITERIA.items():
        if name != without and (values := getattr(select, name)):
            yield f"{words} {' or '.join(values)}"
    if select.updates:
        yield _UPDATES[select.updates]


def _local(instant: str, zone: str) -> str:
    return f"{datetime.fromisoformat(instant).astimezone(ZoneInfo(zone)):%a %Y-%m-%d %H:%M}"


def _updates(policy: PatchTerms) -> str:
    text = "security updates" if policy.security_only else "all updates"
    if policy.only:
        text += f" of {', '.join(policy.only)}"
    if policy.cves:
        text += f" that fix {', '.join(policy.cves)}"
    if policy.update_images:
        text += ", also of Docker images"
    if policy.run_updaters:
        text += ", also by the updaters of applications"
    return f"installs {text}" if policy.mode == "apply" else f"only lists {text} (a dry run)"


def _flags(policy: PatchTerms, line: Line) -> str:
    """Return the clauses that the flags of a policy add to a line."""
    active = [option for name, option in DECLARED.items() if getattr(policy, name) and option.matters(vars(policy))]
    declared = [option.words for option in active if option.words]
    return "".join(f"; {words}" for own_line, words in declared if own_line == line)


def _safety(schedule: ScheduleRequest) -> dict[str, str]:
    policy = schedule.policy
    protection = _PROTECTION.get(policy.protect, policy.protect)
    if policy.protect != "none" and policy.backup_storage:
        storage = "any storage" if policy.backup_storage == ANY_STORAGE else policy.backup_storage
        protection += f"; backups go to {storage}"
    restarts = "services that use replaced files" if policy.restart_services else "none"
    if policy.restart_except:
        restarts += f", except {', '.join(policy.restart_except)}"
    found = {
        "protection": protection,
        "snapshots kept": _kept(policy),
        "health check": "; ".join(map(_probe, policy.probes)) or "none",
        "rollback": {"auto": "automatic, if a downgrade cannot repair the guest"}.get(policy.rollback, policy.rollback),
        "restarts": restarts,
        "reboot": _REBOOTS[schedule.reboot],
        "hooks": "; ".join(f"{hook.stage} {hook.script_id} ({hook.on_failure})" for hook in policy.hooks),
    }
    if schedule.maintenance is not None:
        found |= {"protection": "none: a node has no snapshot", "snapshots kept": "", "rollback": "never"}
    return found


def _kept(policy: PatchTerms) -> str:
    parts = []
    if policy.protect != "none" and policy.snapshot_keep is not None:
        parts.append(f"at most {policy.snapshot_keep}")
    if policy.protect != "none" and policy.snapshot_max_age_hours is not None:
        parts.append(f"for {counted(policy.snapshot_max_age_hours, 'hour')}")
    return ", ".join(parts)


def _probe(probe: Probe) -> str:
    return _PROBES[probe.kind].format(probe_text.subject(probe))


def _course(schedule: ScheduleRequest) -> dict[str, str]:
    found = dict.fromkeys(("order", "versions", "minimum age", "after a failure", "last check", "approval"), "")
    found["order"] = ", then ".join(map(_ring, schedule.rings))
    if schedule.versions == "tested":
        found["versions"] = "those tested on the first guests"
    if schedule.min_age_hours:
        found["minimum age"] = duration.describe(schedule.min_age_hours * 3600)
    failure = "the run continues without the suspected updates" if schedule.continues else "a halted run waits for you"
    failure += _flags(schedule.policy, "after a failure")
    found["after a failure"] = failure
    if schedule.recheck_minutes:
        found["last check"] = f"{counted(schedule.recheck_minutes, 'minute')} after the last patch"
    if schedule.approvers:
        found["approval"] = f"by {counted(schedule.approvers, 'user')}"
    return found


def _ring(ring: Ring) -> str:
    text = " ".join(_criteria(Select(names=ring.names, tags=ring.tags)))
    if ring.canary:
        text = f"a canary {text}".strip()
    elif ring.percent:
        text = f"up to {ring.percent} % {text}".strip()
    else:
        text = f"those {text}" if text else "the rest"
    details = [] if ring.canary else [pace(ring)]
    budget = [str(ring.max_failures)] if ring.max_failures else []
    if ring.max_failure_percent:
        budget.append(f"{ring.max_failure_percent} %")
    if budget:
        details.append(f"{' or '.join(budget)} may fail")
    if ring.bake_seconds:
        details.append(f"{duration.describe(ring.bake_seconds)} of waiting afterwards")
    if ring.accept:
        details.append(f"{' or '.join(ring.accept)} is accepted")
    return f"{text} ({', '.join(details)})" if details else text


def _maintenance(options: MaintenanceOptions | None) -> str:
    if options is None:
        return ""
    unusual = _others(asdict(options), asdict(MaintenanceOptions()))
    return "; ".join(["one node after the other", *(f"{label}: {text}" for label, text in unusual.items() if text)])


def _others(values: Mapping[str, Any], usual: Mapping[str, Any]) -> dict[str, str]:
    """Return the fields that have no words of their own; those with their usual value are empty."""
    found = {}
    for name in usual:
        if name not in _WORDED:
            label = name.removesuffix("_seconds").replace("_", " ")
            found[label] = "" if values[name] == usual[name] else _value(name, values[name])
    return found


def _value(name: str, value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, list):
        return ", ".join(map(str, value)) or "none"
    if isinstance(value, int) and name.endswith("_seconds"):
        return duration.describe(value)
    return str(value)
