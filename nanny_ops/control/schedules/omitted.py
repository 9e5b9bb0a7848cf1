"""A change of a schedule keeps the stored value of each field that it leaves out."""

from collections.abc import Iterable, Mapping
from dataclasses import asdict, fields
from typing import Any

from nanny_ops.control.patching import safeguards
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.maintenance import MaintenanceOptions
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.rollout import RolloutTerms
from nanny_ops.protocol.schedule import SAFEGUARDS, ScheduleRequest
from nanny_ops.protocol.window import WindowRequest

Json = dict[str, Any]
#: The parts whose own fields are kept one by one. The criteria of ``select`` narrow each other, so it is replaced.
_PARTS = ("policy", "exclude", "maintenance")
_TIMING = frozenset({"time", "time_zone", "duration_seconds", "blackouts"})
_OFF = asdict(ScheduleRequest(name="", window="", policy=PatchTerms(mode="apply")))
_RUN = frozenset(field.name for field in fields(safeguards.Run))
_POLICY = frozenset(field.name for field in fields(safeguards.Policy)) | {"optional_safeguards"}
#: The fields that a change can reset. The selection and the mode have no default that is safe for a stored schedule.
_RESETTABLE = frozenset(
    {field.name for field in fields(RolloutTerms)}
    | {f"policy.{field.name}" for field in fields(PatchTerms)}
    | {f"maintenance.{field.name}" for field in fields(MaintenanceOptions)}
) - {*_PARTS, "select", "all", "policy.mode"}
#: What the console calls the safeguards that a schedule lacks.
_WORDS = {
    "protect": "a snapshot or backup",
    "probes": "the health check",
    "restart_services": "restarts of services",
    "save_packages": "saved packages",
    "undo_losses": "the rollback after a failed service",
    "rings": "a canary",
    "versions": "tested versions",
    "after_failure": "continuing after a failure",
    "recheck_minutes": "a second health check before the report",
}


def completed(sent: Mapping[str, Any], stored: ScheduleRequest, own: WindowRequest | None) -> Json:
    """Return the whole definition for a change whose JSON has passed validation; ``own`` is the schedule's window."""
    reset = sent.get("reset", ())
    kept = _without(_still_applying(asdict(stored), sent), reset)
    found = kept | dict(sent) | _timing(sent, own) | _selection(sent, kept)
    for part in _PARTS:
        if kept[part] is not None and sent.get(part) is not None:
            found[part] = kept[part] | sent[part]
    policy = found["policy"]
    if policy["mode"] != "apply" and "reboot" not in sent:
        found["reboot"] = "never"
    filled = safeguards.schedule(found | {"careful": False})
    if "probes" in kept["policy"] and policy["probes"] == kept["policy"]["probes"] and SAFEGUARDS not in reset:
        filled["policy"]["probes"] = policy["probes"]  # also if its owner has left out the health check
    return filled | {"careful": sent.get("careful")}


def lacking(stored: ScheduleRequest) -> list[str]:
    """Return in words the default safeguards that a schedule which installs has switched off."""
    if stored.policy.mode != "apply":
        return []
    old, new = asdict(stored), completed({"reset": [SAFEGUARDS]}, stored, None)
    old, new = old | old["policy"], new | new["policy"]
    return [words for name, words in _WORDS.items() if old[name] != new[name]]


def _without(stored: Json, reset: Iterable[str]) -> Json:
    """Return the stored fields without those that return to their default. Raises ValidationFailed."""
    paths = set(reset) - {SAFEGUARDS}
    if unknown := sorted(paths - _RESETTABLE):
        problem = f"'{unknown[0]}' cannot be reset; name a field such as 'reboot' or 'policy.protect'."
        raise ValidationFailed(f"reset: {problem}", field="reset")
    found = {name: value for name, value in stored.items() if name not in paths}
    for part in filter(stored.get, _PARTS):
        found[part] = {name: value for name, value in stored[part].items() if f"{part}.{name}" not in paths}
    if "policy.protect" in paths and not found["policy"].get("backup_storage"):
        found["policy"].pop("backup_storage", None)
    return found


def _still_applying(stored: Json, sent: Mapping[str, Any]) -> Json:
    """Return the stored fields without those that another kind of work, mode or protection gives a new default."""
    old, new = stored["policy"], stored["policy"] | sent.get("policy", {})
    work = safeguards.work_of(stored | dict(sent))
    is_other_work = work != safeguards.work_of(stored)
    if is_other_work or (old["mode"], new["mode"]) == ("dry-run", "apply") or SAFEGUARDS in sent.get("reset", ()):
        old = {name: value for name, value in old.items() if name not in _POLICY or value != _OFF["policy"][name]}
        stored = {
            name: value
            for name, value in stored.items()
            if name not in _RUN or not (is_other_work or value == _OFF[name])
        }
    if is_other_work and work == "offline":
        del stored["reboot"]
    has_own_storage = old.get("backup_storage") not in {"", safeguards.Policy.backup_storage}
    if new["protect"] != stored["policy"]["protect"] and not has_own_storage:
        old = {name: value for name, value in old.items() if name != "backup_storage"}
    return stored | {"policy": old}


def _timing(sent: Mapping[str, Any], own: WindowRequest | None) -> Json:
    if sent.get("window") or not any(sent.get(name) for name in _TIMING):
        return {}
    if own is None:
        return {"window": ""} if sent.get("time") else {}
    kept = {"time": own.cron, "time_zone": own.time_zone, "duration_seconds": own.duration_seconds}
    return {"window": ""} | {name: sent.get(name, value) for name, value in kept.items()}


def _selection(sent: Mapping[str, Any], stored: Json) -> Json:
    """Let ``select`` and ``all`` replace each other. The IDs of guests stay with a selection that is sent again."""
    if "select" not in sent:
        return {"select": {}} if sent.get("all") and not stored["all"] else {}
    select = sent["select"]
    if _OFF["select"] | select == stored["select"] | {"guest_ids": []} and "guest_ids" not in select:
        return {"select": stored["select"]}
    return {"all": sent.get("all", stored["all"] and not any(select.values()))}
