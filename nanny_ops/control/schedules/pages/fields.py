"""The fields of a schedule's form for its targets and its work. What the form does not show stays as it is."""

from dataclasses import asdict, fields
from typing import Any

from starlette.datastructures import FormData

from nanny_ops.control.console.form_values import split
from nanny_ops.control.console.terms import MAINTENANCE_SWITCHES
from nanny_ops.control.windows.pages.fields import rows, seconds, text, with_empty_rows
from nanny_ops.errors import SettingsError, ValidationFailed
from nanny_ops.protocol.logic import probe_text
from nanny_ops.protocol.patch_order import ANY_STORAGE
from nanny_ops.protocol.rollout import Ring, RolloutTerms
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.text import duration

RING_NUMBERS = ("percent", "concurrency", "max_failures", "max_failure_percent")
_RULES = ("kinds", "tags", "names", "pools", "nodes", "agents", "guest_ids")
_EXCEPTIONS = ("tags", "nodes", "agents", "guest_ids")
_NO_RING = dict.fromkeys(("takes", "name", "tags", "names", "bake", "widen", *RING_NUMBERS), "")
#: The form stores no reboot for a dry run, so the general advice to allow a reboot would not help.
_TRIAL_IN_DRY_RUN = "mode: a dry run boots no new kernel. Choose 'Install updates', or turn the kernel trial off."


def shown(base: ScheduleRequest, sent: FormData) -> dict[str, Any]:
    """Return the rows of rings and probes, each with an empty one."""
    probes = [{"kind": probe.kind, "subject": probe_text.subject(probe)} for probe in base.policy.probes]
    return {
        "rings": with_empty_rows([_ring_row(ring) for ring in base.rings], _NO_RING, sent, "rings"),
        "probes": with_empty_rows(probes, {"kind": "", "subject": ""}, sent, "probes"),
    }


def rules(base: ScheduleRequest) -> dict[str, str]:
    """Return the texts of the fields that select and exclude."""
    texts = {name: ", ".join(getattr(base.select, name)) for name in _RULES}
    texts |= {f"except_{name}": ", ".join(getattr(base.exclude, name)) for name in _EXCEPTIONS}
    return texts | {"vmids": _vmids(base.select), "except_vmids": _vmids(base.exclude)}


def read(sent: FormData, base: ScheduleRequest) -> dict[str, Any]:
    """Return the fields of a schedule, without its window. Raises ValidationFailed."""
    old = asdict(base)
    values = {field.name: old[field.name] for field in fields(ScheduleRequest) if field.name != "window"}
    values |= {name: text(sent, name, str(old[name])) for name in ("name", "team_id", "reboot", "approvers")}
    values |= {name: text(sent, name, str(old[name])) for name in ("versions", "min_age_hours", "after_failure")}
    of_tested = ("if_gone", "if_untested")
    values |= {name: text(sent, name, old[name]) for name in of_tested}
    if values["versions"] != "tested":
        values |= {name: getattr(RolloutTerms, name) for name in of_tested}
    select = _select(sent, base.select, "", *_RULES)
    policy = old["policy"] | {name: text(sent, name, old["policy"][name]) for name in ("mode", "protect")}
    policy |= {
        "backup_storage": text(sent, "backup_storage", base.policy.backup_storage),
        "security_only": "security_only" in sent,
        "exclude": _words(sent, "packages", base.policy.exclude),
        "probes": _probes(sent, base) if "probes.0" in sent else old["policy"]["probes"],
    }
    if base.maintenance:
        values["maintenance"] |= {name: name in sent for name in MAINTENANCE_SWITCHES}
        values["maintenance"]["parallel"] = text(sent, "parallel") or base.maintenance.parallel
        if "kernel_trial" in sent and policy["mode"] != "apply":
            raise ValidationFailed(_TRIAL_IN_DRY_RUN, field="mode")
    else:
        policy |= {name: name in sent for name in ("rehearse", "keep_backups")}
    restarts = "true" if base.policy.restart_services else ""
    policy["restart_services"] = text(sent, "restart_services", restarts) == "true"
    policy["restart_except"] = _words(sent, "restart_except", base.policy.restart_except) * policy["restart_services"]
    policy["undo_losses"] = text(sent, "undo_losses", "true" if base.policy.undo_losses else "") == "true"
    policy["update_images"] = text(sent, "update_images", "true" if base.policy.update_images else "") == "true"
    accepted = _words(sent, "accept_outside_data", base.policy.accept_outside_data)
    policy["run_updaters"] = text(sent, "run_updaters", "true" if base.policy.run_updaters else "") == "true"
    policy["accept_outside_data"] = accepted if policy["update_images"] or policy["run_updaters"] else []
    if policy["backup_storage"] == ANY_STORAGE and policy["protect"] in {"none", "require-snapshot"}:
        policy["backup_storage"] = ""
    if policy["mode"] == "apply" and not values["reboot"]:
        raise ValidationFailed("reboot: choose whether the schedule reboots after its updates.", field="reboot")
    return values | {
        "select": select,
        "all": base.all or not any(select.values()),
        "exclude": _select(sent, base.exclude, "except_", *_EXCEPTIONS),
        "policy": policy,
        "reboot": values["reboot"] if policy["mode"] == "apply" else "never",
        "rings": _rings(sent, base) if "rings.0" in sent else old["rings"],
    }


def _ring_row(ring: Ring) -> dict[str, Any]:
    return {name: getattr(ring, name) or "" for name in ("name", "widen", *RING_NUMBERS)} | {
        "takes": "canary" if ring.canary else "all",
        "tags": ", ".join(ring.tags),
        "names": ", ".join(ring.names),
        "bake": duration.write(ring.bake_seconds) if ring.bake_seconds else "",
    }


def _rings(sent: FormData, base: ScheduleRequest) -> list[dict[str, Any]]:
    found = []
    for number, row in _chosen_rows(sent, "rings", len(base.rings), "Choose the members of this ring."):
        old, key = base.rings[number] if number < len(base.rings) else Ring(), f"rings.{number}"
        found.append(
            {name: row[name] for name in ("name", *RING_NUMBERS) if row.get(name)}
            | {name: _words(sent, f"{key}.{name}", getattr(old, name)) for name in ("tags", "names")}
            | {"canary": row[""] == "canary", "widen": "widen" in row, "accept": old.accept}
            | {"bake_seconds": seconds(row.get("bake") or "0", "m", f"{key}.bake")}
        )
    return found


def _probes(sent: FormData, base: ScheduleRequest) -> list[dict[str, Any]]:
    found, stored = [], base.policy.probes
    for number, row in _chosen_rows(sent, "probes", len(stored), "Choose the kind of this probe."):
        kind, subject, field = row[""], row.get("subject", ""), f"probes.{number}.subject"
        old = stored[number] if number < len(stored) and stored[number].kind == kind else None
        if old and probe_text.subject(old) == subject:
            found.append(asdict(old))
            continue
        if kind == "services" and subject:
            raise ValidationFailed(f"{field}: leave it empty, or choose the kind unit for one service.", field=field)
        try:
            hidden = {"timeout_seconds": old.timeout_seconds, "body": old.body} if old else {}
            found.append(hidden | probe_text.parse(f"{kind}:{subject}"))
        except SettingsError as error:
            raise ValidationFailed(f"{field}: {error.message}", field=field) from None
    return found


def _chosen_rows(sent: FormData, name: str, stored: int, advice: str) -> list[tuple[int, dict[str, str]]]:
    """Return the rows whose first field is set; without it a stored row is removed, and a new one is incomplete."""
    for number, row in rows(sent, name):
        if number >= stored and not row.get("") and any(row.values()):
            raise ValidationFailed(advice, field=f"{name}.{number}")
    return [(number, row) for number, row in rows(sent, name) if row.get("")]


def _select(sent: FormData, old: Select, prefix: str, *names: str) -> dict[str, Any]:
    field = f"{prefix}vmids"
    numbers = split(text(sent, field, _vmids(old)))
    if wrong := [word for word in numbers if not word.replace("-", "", 1).isdecimal()]:
        raise ValidationFailed(f"{field}: '{wrong[0][:32]}' is not a VMID; write 100 or 100-120.", field=field)
    return asdict(old) | {
        **{name: _words(sent, prefix + name, getattr(old, name)) for name in names},
        "vmids": [word for word in numbers if "-" not in word],
        "ranges": [word for word in numbers if "-" in word],
    }


def _vmids(select: Select) -> str:
    return ", ".join([*map(str, select.vmids), *select.ranges])


def _words(sent: FormData, name: str, old: list[str]) -> list[str]:
    """Return the items of a field; if it is unchanged the stored ones, which may contain a blank or a comma."""
    joined = ", ".join(old)
    return old if text(sent, name, joined) == joined else split(text(sent, name))
