"""Exclusions in ``schedule change``: an option adds to its list, and only ``--unset`` ends an exclusion."""

from collections.abc import Iterable, Mapping
from typing import Any

from nanny_ops.errors import SettingsError

_NUMBERS = ("vmids", "guest_ids", "ranges")
#: By option, the part of a definition and the fields in it that make up the option's list.
LISTS = {
    "exclude_guest": ("exclude", (*_NUMBERS, "names")),
    "exclude_tag": ("exclude", ("tags",)),
    "exclude_pool": ("exclude", ("pools",)),
    "exclude_node": ("exclude", ("nodes",)),
    "exclude": ("policy", ("exclude",)),
    "restart_except": ("policy", ("restart_except",)),
}
#: The fields whose values match a guest in any case.
_ANY_CASE = frozenset({"names", "tags"})


def add(request: dict[str, Any], option: str, given: Mapping[str, Any]) -> None:
    """Add to an option's list the values that the ``given`` definition has in it."""
    part, names = LISTS[option]
    for name in names:
        if values := given[part].get(name):
            request[part][name] = list(dict.fromkeys([*request[part].get(name, ()), *values]))


def end(request: dict[str, Any], ended: Iterable[tuple[str, str]], guest_names: Mapping[str, str]) -> None:
    """End exclusions, given by option and value; a VMID is also found by its guest's name. Raises SettingsError."""
    for option, word in ended:
        _remove(request, option, word, guest_names)


def _remove(request: dict[str, Any], option: str, word: str, guest_names: Mapping[str, str]) -> None:
    part, names = LISTS[option]
    entries = [(name, value) for name in names for value in request[part].get(name, ())]
    found = [(name, value) for name, value in entries if _is_meant(word, name, str(value), guest_names)]
    if not found:
        listed = ", ".join(str(value) for _, value in entries)
        advice = f"Give one of: {listed}." if listed else "The list is empty."
        raise SettingsError(f"--unset: '{word}' is not in the list of --{option.replace('_', '-')}. {advice}")
    for name, value in found:
        request[part][name].remove(value)


def _is_meant(word: str, field: str, value: str, guest_names: Mapping[str, str]) -> bool:
    if field in _ANY_CASE:
        return word.lower() == value.lower()
    return word == value or (field == "vmids" and word == guest_names.get(value))
