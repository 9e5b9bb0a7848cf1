"""Options of ``nanny-ops schedule`` as fields of a schedule."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from nanny_ops.cli.operator.patching.run_options import NAMES, fields_of, to_terms
from nanny_ops.cli.operator.schedules import exclusion_list
from nanny_ops.cli.operator.support.duration import parse_duration
from nanny_ops.cli.operator.support.time_of_day import with_24_hours
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.maintenance import MaintenanceOptions

_DRAIN = {name.removesuffix("_seconds"): name for name in vars(MaintenanceOptions())} | {"max_wait": "wait_seconds"}
_NESTED = ("policy", "select", "exclude")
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


def given_terms(typed: Mapping[str, Any]) -> dict[str, Any]:
    """Return only the fields of the options that were typed, so that the careful defaults fill in the others."""
    request: dict[str, Any] = {"policy": {"hooks": []}, "select": {}, "exclude": {}}
    apply_terms(request, typed, ())
    return {name: value for name, value in request.items() if value != {}}


def to_maintenance(
    old: Mapping[str, Any] | None, typed: Mapping[str, Any], unset: Collection[str] = ()
) -> dict[str, Any] | None:
    """Return the options of a node maintenance with those that were typed; None for a rollout. Raises SettingsError."""
    if not typed.get("maintenance", old is not None):
        if stray := sorted(typed.keys() & _DRAIN.keys() - {"max_wait"}):
            raise SettingsError(f"--{stray[0].replace('_', '-')} is for a node maintenance; add --maintenance.")
        return None
    found = dict(old or {})
    for option, name in _DRAIN.items():
        if option in typed:
            found[name] = parse_duration(typed[option]) if name.endswith("_seconds") else typed[option]
        elif option in unset:
            found[name] = getattr(MaintenanceOptions(), name)  # a field that is left out may keep its stored value
    return found


def can_unset(option: str) -> bool:
    """Return whether an option has a default to return to."""
    return option in _DRAIN or option in NAMES


def apply_terms(request: dict[str, Any], typed: Mapping[str, Any], unset: Iterable[str]) -> None:
    """Give the ``unset`` options their default, and set the typed ones; an exclusion is added to its list."""
    added = {option: value for option, value in typed.items() if option in exclusion_list.LISTS}
    typed = {option: value for option, value in typed.items() if option not in added}
    options = {option for option in (*typed, *unset) if option in NAMES}
    new = _flatten(to_terms({option: value for option, value in typed.items() if option in options}))
    # Two options share the list of hooks.
    kept = [hook for hook in request["policy"]["hooks"] if f"{hook['stage']}_hook" not in options]
    new["policy", "hooks"] = [*new.get(("policy", "hooks"), ()), *kept]
    if "apply" in typed:
        request["policy"]["mode"] = "apply" if typed["apply"] else "dry-run"
    for part, name in {field for option in options for field in fields_of(option)}:
        holder = request[part] if part else request
        holder.pop(name, None)
        if name == "vmids" and holder.get("guest_ids"):  # the option replaces all guests that were given by number
            holder["guest_ids"] = []
        if (part, name) in new:
            holder[name] = new[part, name]
    for option in added:
        exclusion_list.add(request, option, to_terms(added))


def _flatten(terms: Mapping[str, Any]) -> dict[tuple[str, str], Any]:
    nested = {(part, name): value for part in _NESTED for name, value in terms[part].items()}
    return nested | {("", name): value for name, value in terms.items() if name not in _NESTED}
