"""The options of a patch order: validation and storage."""

import re
import shlex
from collections.abc import Mapping
from dataclasses import asdict, replace
from typing import Any, TypeVar
from urllib.parse import urlsplit

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.patch_records.spec import ALWAYS_STORED, PatchSpec
from nanny_ops.control.scripts import scripts
from nanny_ops.control.settings import Settings
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.patch import PatchRecord, script_argv
from nanny_ops.protocol.patch_order import (
    ANY_STORAGE,
    OPTIONS,
    SNAPSHOT_KEEP,
    PatchOptions,
)
from nanny_ops.protocol.probe import CHECKS_FOLDER, Probe
from nanny_ops.protocol.text.example_address import WHY, is_example

ONE_ARGUMENT = (
    "this agent passes a script a single argument; a task for it may have one of exclude, only, security_only, the "
    "script's other options and a single argument in script_args"
)
T = TypeVar("T", bound=PatchOptions)
PLAIN = asdict(PatchOptions())
#: The defaults of the fields of a spec that are neither options nor stored for every order.
_FURTHER_FIELDS = {
    name: default for name, default in vars(PatchSpec(mode="apply")).items() if name not in (*ALWAYS_STORED, *OPTIONS)
}
#: Valid names of a systemd unit and of a Proxmox VE storage.
UNIT = re.compile(r"[A-Za-z0-9:_.@\\-]+")
STORAGE = re.compile(r"[A-Za-z][A-Za-z0-9._-]*")
SERVICE = re.compile(r"[A-Za-z0-9:_.@*?-]+")
PROJECT = re.compile(r"[a-z0-9][a-z0-9_-]*")
#: The required field of each kind of probe.
NEEDS = {"unit": ("unit",), "tcp": ("port",), "http": ("url", "port"), "command": ("argv",), "load": ("most",)}


def check(tx: Tx, options: PatchOptions, target: str, team_id: str) -> None:
    """Raise ValidationFailed for invalid options, and NotFound if a hook's script does not exist."""
    if target == "host" and options.protect not in {"none", "prefer-snapshot"}:
        raise ValidationFailed(
            "protect: a host has no snapshot or backup of its own; use none or prefer-snapshot.", field="protect"
        )
    if options.backup_storage not in {"", ANY_STORAGE} and not STORAGE.fullmatch(options.backup_storage):
        raise ValidationFailed("backup_storage: is not the name of a storage.", field="backup_storage")
    if wrong := [name for name in options.restart_except if not SERVICE.fullmatch(name)]:
        message = f"{wrong[0][:64]!r} is neither the name of a service nor a pattern such as 'postgresql*'"
        raise ValidationFailed(f"restart_except: {message}.", field="restart_except")
    if options.restart_except and not options.restart_services:
        raise ValidationFailed("restart_except: has no effect without restart_services.", field="restart_except")
    _check_images(options)
    for place, hook in enumerate(options.hooks):
        if hook.script_url:
            raise ValidationFailed(f"hooks.{place}: name the script by script_id only.", field="hooks")
        if any("\0" in word for word in hook.args):
            raise ValidationFailed(f"hooks.{place}: args must not contain a NUL character.", field="hooks")
        scripts.named(tx, hook.script_id, [team_id])
    for place, probe in enumerate(options.probes):
        _check_probe(f"probes.{place}", probe)


def script_arguments(spec: Mapping[str, Any]) -> list[str]:
    """Return the arguments of a patch script, beside the mode."""
    found = msgspec.convert(spec, PatchSpec)
    record = PatchRecord(id="", agent_id="", script_id="", script_url="", **{**found.shown(), "mode": "apply"})
    return script_argv(record, shlex.split(found.script_args))


def require_one_argument(spec: Mapping[str, Any]) -> None:
    """Raise ValidationFailed for an order whose script needs more than one argument.

    An agent that passes only one would drop an exclusion, and upgrade too much.
    """
    if len(script_arguments(spec)) > 1:
        raise ValidationFailed(f"script_args: {ONE_ARGUMENT}.", field="script_args")


def with_defaults(options: T, settings: Settings) -> T:
    """Return options with the configured number and age of snapshots to keep."""
    if not options.protect.endswith("snapshot"):
        return options
    keep, hours = options.snapshot_keep, options.snapshot_max_age_hours
    # A count removes snapshots before their time, so it applies only if somebody has chosen it.
    if keep is None and (settings.snapshot_keep != SNAPSHOT_KEEP or "snapshot_keep" in settings.model_fields_set):
        keep = settings.snapshot_keep
    if hours is None:
        hours = settings.snapshot_max_age_hours
    return replace(options, snapshot_keep=keep, snapshot_max_age_hours=hours)


def to_stored(options: PatchOptions) -> dict[str, Any]:
    """Return the options to store: those that differ from their defaults."""
    kept = {name: value for name, value in _plain(options).items() if value != PLAIN[name]}
    for hook in kept.get("hooks", ()):
        hook["script_url"] = f"/api/patches/{hook['script_id']}/script"
    return kept


def spec_to_stored(spec: PatchSpec) -> dict[str, Any]:
    """Return a spec as it is stored: the fields of every order, and those others that differ from their defaults."""
    stored = {name: getattr(spec, name) for name in ALWAYS_STORED} | to_stored(spec)
    for name, default in _FURTHER_FIELDS.items():
        if (value := getattr(spec, name)) != default:
            stored[name] = msgspec.to_builtins(value)
    if spec.images is not None:
        stored["images"] = {name: value for name, value in stored["images"].items() if value}
    if spec.updaters is not None:
        stored["updaters"] = {name: value for name, value in stored["updaters"].items() if value}
    return stored


def _plain(options: PatchOptions) -> dict[str, Any]:
    plain = {name: getattr(options, name) for name in OPTIONS}
    return {
        **plain,
        "hooks": [asdict(item) for item in options.hooks],
        "probes": [asdict(item) for item in options.probes],
    }


def _check_images(options: PatchOptions) -> None:
    if options.accept_outside_data and not (options.update_images or options.run_updaters):
        message = "accept_outside_data: has no effect without update_images (--images) or run_updaters (--updaters)."
        raise ValidationFailed(message, field="accept_outside_data")
    if wrong := [name for name in options.accept_outside_data if not PROJECT.fullmatch(name)]:
        message = (
            f"{wrong[0][:64]!r} is not the name of a Compose project or an application; see 'nanny-ops image list'"
        )
        raise ValidationFailed(f"accept_outside_data: {message}.", field="accept_outside_data")


def _check_probe(field: str, probe: Probe) -> None:
    names = NEEDS.get(probe.kind, ())
    if names and not any(getattr(probe, name) for name in names):
        needed = " or ".join(names)
        raise ValidationFailed(f"{field}: a probe of the kind {probe.kind} needs {needed}.", field="probes", path=field)
    if probe.kind == "unit" and not UNIT.fullmatch(probe.unit):
        raise ValidationFailed(f"{field}: {probe.unit!r} is not the name of a unit.", field="probes", path=field)
    if probe.kind == "check" and (not probe.unit or "/" in probe.unit):
        message = f"a probe of the kind check needs the file name of a script in {CHECKS_FOLDER}, without the folder"
        raise ValidationFailed(f"{field}: {message}.", field="probes", path=field)
    if probe.url and not _is_address(probe.url):
        raise ValidationFailed(
            f"{field}: url must begin with http:// or https:// and contain no password.", field="probes", path=field
        )
    for host in (probe.host, urlsplit(probe.url).hostname or ""):
        if is_example(host):
            raise ValidationFailed(f"{field}: {host} {WHY}.", field="probes", path=field)
    words = (probe.unit, probe.host, probe.url, probe.path, probe.body, *probe.argv)
    if any("\0" in word for word in words):
        raise ValidationFailed(f"{field}: must not contain a NUL character.", field="probes", path=field)


def _is_address(url: str) -> bool:
    try:
        parts = urlsplit(url)
        return parts.scheme in {"http", "https"} and bool(parts.hostname) and parts.password is None
    except ValueError:
        return False
