"""Options of ``nanny-ops schedule`` as fields of a schedule."""

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from nanny_ops.cli.operator.patching.run_options import NAMES, fields_of, to_terms
from nanny_ops.cli.operator.schedules import exclusion_list
from nanny_ops.cli.operator.support.duration import parse_duration
from nanny_ops.cli.operator.support.time_of_day import with_24_hours
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.maintenance import MaintenanceOptions
from nanny_ops.protocol.schedule import SAFEGUARDS

_DRAIN = {name.removesuffix("_seconds"): name for name in vars(MaintenanceOptions())} | {"max_wait": "wait_seconds"}
_NESTED = ("policy", "select", "exclude")
_HOOKS = frozenset({"pre_hook", "post_hook"})
_SELECTING = frozenset({"every", *(name for name in NAMES if any(part == "select" for part, _ in fields_of(name)))})
#: The name of a schedule that is given only a time.
DEFAULT_NAME = "patch-night"
_DAY = "(?:(?:mon|fri|sun)(?:day)?|tue(?:sday)?|wed(?:nesday)?|thu(?:rsday)?|sat(?:urday)?)"
_WEEKDAYS = re.compile(rf"{_DAY}(?:(?:\.\.|[-,]){_DAY})*", re.IGNORECASE)


def name_and_time(first: str, rest: Sequence[str]) -> tuple[str, str]:
    """Split the arguments of ``schedule add``. In ``sat 02:00`` the weekday is no name, or it would run every day."""
    time = with_24_hours(" ".join(rest).strip())
    is_time = _WEEKDAYS.fullmatch(first) and not time[:1].isalpha() if time else re.search(r"[0-9]:[0-9]|\*|^@", first)
    return (DEFAULT_NAME, f"{first} {time}".strip()) if is_time else (first, time)


def new_time(words: Sequence[str], option: str | None) -> str | None:
    """Return the time of ``schedule change``: its further arguments, or else ``--time``. Raises SettingsError."""
    text = " ".join(words)
    if not text:
        return option
    # Proxmox VE's syntax would read a stray number, as in '--exclude-guest 101 5', as a minute of each hour.
    if option or not (re.search(r"[:*@]|^(dai|week|month)ly$", with_24_hours(text)) or _WEEKDAYS.fullmatch(text)):
        raise SettingsError(
            f"'{text}' was not understood. Give one time, as in 'nanny-ops schedule change NAME sun 03:00', and "
            "separate the values of an option by commas."
        )
    return text


def to_new(typed: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of the typed options; the control plane fills in the others. Raises SettingsError."""
    return _without_empty_parts(_typed_fields(typed, is_maintenance=False))


def to_change(
    stored: Mapping[str, Any], typed: Mapping[str, Any], unset: Collection[str], ended: Collection[tuple[str, str]]
) -> dict[str, Any]:
    """Return the fields that change a stored schedule; the control plane keeps the others. Raises SettingsError.

    A request replaces a list or the selection as a whole, so these are sent with the stored entries that stay.
    """
    added = {option: value for option, value in typed.items() if option in exclusion_list.LISTS}
    replaced = {option: value for option, value in typed.items() if option not in added}
    request = _typed_fields(replaced, is_maintenance=stored["maintenance"] is not None)
    for option in {*added, *unset, *dict(ended)} & exclusion_list.LISTS.keys():
        part, names = exclusion_list.LISTS[option]
        request[part] |= {name: [] if option in unset else list(stored[part][name]) for name in names}
    exclusion_list.end(request, [one for one in ended if one[0] not in unset], stored["guest_names"])
    for option in added:
        exclusion_list.add(request, option, to_terms(added))
    touched = {*replaced, *unset}
    if touched & _HOOKS:
        kept = [hook for hook in stored["policy"]["hooks"] if f"{hook['stage']}_hook" not in touched]
        request["policy"]["hooks"] = [*request["policy"].get("hooks", ()), *kept]
    if touched & _SELECTING:
        request["select"] = _kept_criteria(stored["select"], touched) | request["select"]
        request.setdefault("all", stored["all"] and "every" not in unset)
    reset = _to_reset({*unset} - {*typed, *exclusion_list.LISTS, *_HOOKS, *_SELECTING})
    if reset or typed.get("careful"):
        request["reset"] = [*reset, SAFEGUARDS] if typed.get("careful") else reset
    return _without_empty_parts(request)


def can_unset(option: str) -> bool:
    """Return whether an option has a default to return to."""
    return option in _DRAIN or option in NAMES


def _typed_fields(typed: Mapping[str, Any], *, is_maintenance: bool) -> dict[str, Any]:
    request = to_terms(typed)
    if "apply" in typed:
        request["policy"]["mode"] = "apply" if typed["apply"] else "dry-run"
    drain = {
        name: parse_duration(typed[option]) if name.endswith("_seconds") else typed[option]
        for option, name in _DRAIN.items()
        if option in typed
    }
    if typed.get("maintenance", is_maintenance):
        return request | ({"maintenance": drain} if drain or "maintenance" in typed else {})
    if stray := sorted(typed.keys() & _DRAIN.keys() - {"max_wait"}):
        raise SettingsError(f"--{stray[0].replace('_', '-')} is for a node maintenance; add --maintenance.")
    return request | ({"maintenance": None} if "maintenance" in typed else {})


def _kept_criteria(select: Mapping[str, Any], touched: Collection[str]) -> dict[str, Any]:
    """Return a stored selection with the criteria of some options emptied."""
    names = {name for option in _SELECTING if option in touched for _, name in fields_of(option)}
    if "guest" in touched:  # the option replaces all guests that were given by number
        names.add("guest_ids")
    return {name: type(value)() if name in names else value for name, value in select.items()}


def _to_reset(options: Collection[str]) -> list[str]:
    """Return the paths of the fields of some options, such as ``policy.protect``."""
    terms = {f"{part}.{name}".lstrip(".") for option in options if option in NAMES for part, name in fields_of(option)}
    return sorted(terms | {f"maintenance.{_DRAIN[option]}" for option in options if option in _DRAIN})


def _without_empty_parts(request: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in request.items() if value or name not in _NESTED}
