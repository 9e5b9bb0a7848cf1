"""Settings that admins change without a restart. A value from the file or the environment takes precedence."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Literal, get_args

from pydantic import ValidationError

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.admin.store import runtime_setting_store
from nanny_ops.control.db import setting_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict, Forbidden, ValidationFailed

#: Names by group. Each must be read from the process's one ``Settings`` at every use, and never copied at the start.
GROUPS = {
    "Patching": (
        "survey_hours",
        "image_checks",
        "application_checks",
        "patch_node_limit",
        "patch_storage_limit",
        "patch_cluster_limit",
    ),
    "CVEs": (
        "advisory_feeds",
        "cve_exploited_days",
        "cve_critical_days",
        "cve_high_days",
        "cve_medium_days",
        "cve_low_days",
        "cve_unrated_days",
    ),
    "Snapshots": ("snapshot_keep", "snapshot_max_age_hours", "snapshot_prune"),
    "Investigations": ("investigation_after_patch", "investigation_schedule_hours", "llm_daily_tokens"),
    "Conversations": ("rate_limit_requests", "max_message_length", "max_thread_messages"),
    "Sign-in": ("second_factor",),
    "Retention": (
        "metrics_retention_hours",
        "event_retention_hours",
        "output_retention_days",
        "operation_retention_days",
    ),
}
NAMES = {name: group for group, names in GROUPS.items() for name in names}
#: Maximum by the last word of a name: a century, so that dates do not overflow. Other numbers fit 32 bits.
MAX_BY_UNIT = {"days": 36_500, "hours": 876_000}


@dataclass(frozen=True)
class RuntimeSetting:
    """A setting with its value; one whose ``source`` is the configuration can be changed only there."""

    name: str
    group: str
    description: str
    value: int | str
    default: int | str
    choices: list[str]
    source: Literal["default", "database", "configuration"]


async def refresh(database: Database, settings: Settings) -> None:
    """Put the stored values into this process's settings, which are otherwise frozen."""
    stored = Settings.model_validate(
        {k: v for k, v in (await database.read(runtime_setting_store.read)).items() if k in NAMES}
    )
    vars(settings).update({name: getattr(stored, name) for name in NAMES.keys() - settings.model_fields_set})


def publish(tx: Tx, settings: Settings) -> None:
    """Store those values of the configuration that rollouts and schedules need."""
    for name in setting_store.PUBLISHED:
        if name in settings.model_fields_set:
            runtime_setting_store.put(tx, setting_store.CONFIGURED + name, str(getattr(settings, name)))
        else:
            runtime_setting_store.remove(tx, setting_store.CONFIGURED + name)


def describe(person: Person, settings: Settings) -> list[RuntimeSetting]:
    """Return the settings as this process enforces them. Raises Forbidden."""
    person.teams_for("admin", "read")
    return [_describe(settings, name) for name in NAMES]


def change(tx: Tx, person: Person, settings: Settings, values: Mapping[str, int | str | None], now: datetime) -> None:
    """Store values; None restores the default. Raises Forbidden, ValidationFailed, Conflict."""
    if not person.is_admin:
        how = " An API token belongs to one team; sign in with 'nanny-ops login'." if person.token_id else ""
        raise Forbidden(f"Only an admin of the installation may change settings.{how}")
    stored = runtime_setting_store.read(tx)
    for name, given in values.items():
        value, default = _check(name, given), str(Settings.model_fields[name].default)
        if name in settings.model_fields_set:
            raise Conflict(f"{name} is set in the configuration file or the environment; change it there.", field=name)
        if value == (before := stored.get(name, default)):
            continue
        if (name, value) == ("second_factor", "required") and person.by_password_alone:
            raise Conflict(
                "Set up your own second factor first, under Your account: this would sign you out.", field=name
            )
        if value == default:
            runtime_setting_store.remove(tx, name)
        else:
            runtime_setting_store.put(tx, name, value)
        audit.note(tx, "setting.change", name, now, before=before, after=value)


def _check(name: str, given: int | str | None) -> str:
    if name not in NAMES:
        raise ValidationFailed(f"'{name[:64]}' cannot be changed at run time; GET /api/settings lists what can.")
    try:
        value = getattr(Settings.model_validate({} if given is None else {name: given}), name)
    except ValidationError as error:
        raise ValidationFailed(f"{name}: {error.errors()[0]['msg']}.", field=name) from None
    if isinstance(value, int) and value > (largest := MAX_BY_UNIT.get(name.rpartition("_")[2], 2**31 - 1)):
        raise ValidationFailed(f"{name}: use at most {largest}.", field=name)
    return str(value)


def _describe(settings: Settings, name: str) -> RuntimeSetting:
    field, value, is_fixed = Settings.model_fields[name], getattr(settings, name), name in settings.model_fields_set
    return RuntimeSetting(
        name=name,
        group=NAMES[name],
        description=field.description or "",
        value=value,
        default=field.default,
        choices=list(get_args(field.annotation)),
        source="configuration" if is_fixed else "default" if value == field.default else "database",
    )
