"""Abbreviated ids: a prefix is enough if it matches one object."""

import re
from collections.abc import Callable, Iterable
from typing import Any

import typer

from nanny_ops.cli.credential import connect
from nanny_ops.errors import Conflict

#: A complete id, which needs no lookup.
UUID = re.compile(r"(?:[a-z]+-)?[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
FULL_ID = re.compile(rf"{UUID.pattern}|.+-[0-9a-f]{{16}}|[0-9a-f]{{32}}")
#: The list route of each kind, by the first word of its ids.
LISTS = {
    "patch": "patches",
    "batch": "patch-batches",
    "reboot": "reboots",
    "rollout": "rollouts",
    "maintenance": "maintenances",
    "inv": "investigations",
    "update": "updates",
    "exception": "package-exceptions",
    "run": "playbook-runs",
    "play": "play-reports",
    "token": "tokens",
    "agent": "agents",
    "snapshot": "snapshots",
}
#: Maximum number of candidates in an error message.
MAX_LISTED = 10


def id_argument(metavar: str, *lists: str, text: str = "") -> Any:
    """Return an argument that takes an id from these lists, or a prefix of one."""
    return typer.Argument(metavar=metavar, help=text or "Id or unique id prefix.", callback=prefix_callback(*lists))


def prefix_callback(*lists: str) -> Callable[[Any], Any]:
    """Return a callback that expands an id prefix; without ``lists`` its first word selects the list."""

    def completed(value: Any) -> Any:
        if isinstance(value, list | tuple):  # of hooks: SCRIPT, or SCRIPT:ignore
            return [completed(item.partition(":")[0]) + "".join(item.partition(":")[1:]) for item in value]
        if not value or FULL_ID.fullmatch(value):
            return value
        if UUID.fullmatch(value.lower()):
            return value.lower()
        places = lists or [place for kind, place in LISTS.items() if value.lower().startswith(kind)]
        with connect() as client:
            return match(value, (candidate for place in places for candidate in client.ids(place, value))) or value

    return completed


def match(typed: str, ids: Iterable[str]) -> str:
    """Return the id with this prefix, in any case, with or without its first word; else empty. Raises Conflict."""
    if not typed:
        return typed
    found: list[str] = []
    for item in ids:
        if item == typed:
            return typed
        if item not in found and (
            item.lower().startswith(typed.lower()) or _strip_prefix(item).lower().startswith(typed.lower())
        ):
            found.append(item)
        if len(found) > MAX_LISTED:  # there may be a hundred thousand
            break
    if len(found) > 1:
        more = " and more" if len(found) > MAX_LISTED else ""
        raise Conflict(f"'{typed}' is the beginning of {', '.join(found[:MAX_LISTED])}{more}; type more of it.")
    return found[0] if found else ""


def _strip_prefix(known: str) -> str:
    return known.partition("-")[2] if UUID.fullmatch(known) else known
