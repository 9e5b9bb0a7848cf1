"""Objects by the name under which they are listed, or by the beginning of their id."""

import re
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

import typer

from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal.value_format import join_first, printable
from nanny_ops.client import Client
from nanny_ops.errors import Conflict

#: A complete id, which needs no lookup.
UUID = re.compile(r"(?:[a-z]+-)?[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
FULL_ID = re.compile(rf"{UUID.pattern}|.+-[0-9a-f]{{16}}|[0-9a-f]{{32}}")
#: The list route of each kind, by the first word of its ids.
LISTS = {
    "patch": "patches",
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
#: How many objects of a list, the newest, are searched for a name.
MAX_SEARCHED = 2000
BY_NAME, BY_PLAYBOOK = "Name, id or unique id prefix.", "A playbook's name, an id or a unique id prefix."
Row = dict[str, Any]


class Named(NamedTuple):
    """The names in a row of a list, whether its object is still in use, and the list's filter for a name."""

    names: Callable[[Row], list[str]]
    is_current: Callable[[Row], bool]
    query: str = ""


_TOKENS = Named(lambda row: [row["name"]], lambda row: row["condition"] == "usable")
NAMED = {
    "rollouts": Named(
        lambda row: [row["name"]], lambda row: row["state"] not in {"completed", "aborted", "expired"}, "name"
    ),
    "maintenances": Named(lambda row: [node["name"] for node in row["nodes"]], lambda row: not row["finished_at"]),
    "package-exceptions": Named(lambda row: [row["package"]], lambda row: row["active"]),
    "playbook-runs": Named(lambda row: [row["playbook"]], lambda row: not row["outcome"], "playbook"),
    "play-reports": Named(lambda row: [row["playbook"]], lambda _: False, "playbook"),
    "releases": Named(lambda row: [row["version"]], lambda _: True),
    "signing-keys": Named(lambda row: [row["name"]], lambda row: not row["retired_at"]),
    "tokens": _TOKENS,
    "enrollment-tokens": _TOKENS,
}


def id_argument(metavar: str, *lists: str, text: str = "") -> Any:
    """Return an argument that takes an id from these lists, a prefix of one, or a name that they show."""
    return typer.Argument(metavar=metavar, help=text or "Id or unique id prefix.", callback=prefix_callback(*lists))


def prefix_callback(*lists: str) -> Callable[[Any], Any]:
    """Return a callback that expands a name or an id prefix; without ``lists`` its first word selects the list."""

    def completed(value: Any) -> Any:
        if isinstance(value, list | tuple):  # of hooks: SCRIPT, or SCRIPT:ignore
            return [completed(item.partition(":")[0]) + "".join(item.partition(":")[1:]) for item in value]
        if not value or FULL_ID.fullmatch(value):
            return value
        if UUID.fullmatch(value.lower()):
            return value.lower()
        places = lists or [place for kind, place in LISTS.items() if value.lower().startswith(kind)]
        with connect() as client:
            ids = (candidate for place in places for candidate in client.ids(place, value))
            # The name goes first: 'db' may also be the beginning of another object's id.
            return _find_named(client, lists, value) or match(value, ids) or value

    return completed


def _find_named(client: Client, lists: Iterable[str], name: str) -> str:
    """Return the id of the object with this name that is in use, else of the newest; else empty. Raises Conflict."""
    place = next((place for place in lists if place in NAMED), None)
    if place is None:
        return ""
    named = NAMED[place]
    rows = client.rows(f"/api/{place}", MAX_SEARCHED, **({named.query: name} if named.query else {}))
    found = {str(row.get("id") or row["key_id"]): row for row in rows if name in named.names(row)}
    current = [key for key, row in found.items() if named.is_current(row)]
    if len(current) > 1:
        raise Conflict(f"'{name}' is the name of {join_first(current, MAX_LISTED)}; give one of these ids.")
    chosen = next(iter(current or found), "")
    if len(found) > 1:
        which = "the one that has not ended" if current else "the newest"
        typer.echo(printable(f"{len(found)} have the name '{name}'; this is {which}, {chosen}."), err=True)
    return chosen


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
