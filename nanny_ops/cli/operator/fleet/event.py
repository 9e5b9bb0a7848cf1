"""``nanny-ops event``: list and follow fleet events."""

from collections.abc import Callable
from functools import cache
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.list_follower import Every, Watched, tail
from nanny_ops.cli.operator.support.name_lookup import ALL, GUEST_NAMES, pick
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, Note, moment, show
from nanny_ops.cli.terminal.value_format import label, written
from nanny_ops.client import Client
from nanny_ops.errors import NotFound

app = Noun("Changes in the fleet.")
#: Maximum number of new events per poll.
MAX_EVENTS = 10_000
COLUMNS: dict[str, Column] = {
    "when (UTC)": ("at", moment),
    "what": "kind",
    "about": "about",
    "object": Extra("object"),
    "node": "node",
    "cluster": Extra("cluster_name"),
    "details": Note("more"),
    "order": Extra("order"),
}
#: Fields of events that have their own columns, or are too long for a column.
OMITTED_FIELDS = frozenset({"agent_id", "operation_id", "batch_id", "target", "failing_targets"})


@app.command("list")
def list_events(
    kind: Annotated[str, typer.Option(help="Only this kind (guest.started) or group (guest, node, quorum).")] = "",
    about: Annotated[
        str, typer.Option("--guest", help="Only about this guest; also takes a node, or an object such as lxc/101.")
    ] = "",
    as_json: AsJson = False,
    limit: Limit = 50,
    watch: Watched = False,
    every: Every = 5.0,
) -> None:
    """List events, oldest first; --watch follows new ones."""
    with connect() as client:
        subject = _subject(client, about)

        @cache
        def guests() -> dict[tuple[str, str], str]:
            return {
                (str(guest["cluster_name"]), str(guest["vmid"])): guest["name"]
                for guest in client.inventory("guests", MAX_EVENTS)
            }

        def fetch(after: int) -> list[dict[str, Any]]:
            return client.fleet_events(MAX_EVENTS if after else limit, kind=kind, after=str(after), **subject)

        def draw(rows: list[dict[str, Any]]) -> None:
            show(rows if as_json else [_row(row, guests) for row in rows], COLUMNS, as_json=as_json)

        if watch:
            tail(fetch, draw, every)
        else:
            draw(fetch(0)[::-1])


@app.callback()
def callback() -> None:
    """Keep ``list`` a command of its own: typer makes a program's only command the program."""


def format_detail(detail: dict[str, Any]) -> str:
    """Format an event's details: ``from pve1 to pve2``, ``ok: 4 packages.``."""
    if outcome := detail.get("outcome"):
        return ": ".join(filter(None, (f"{detail.get('mode', '')} {outcome}".strip(), detail.get("reason"))))
    if detail.keys() == {"from", "to"}:
        return f"from {detail['from']} to {detail['to']}"
    words = []
    for key, value in detail.items():
        if key in OMITTED_FIELDS or value in (None, "", []):
            continue
        change = isinstance(value, dict) and value.keys() == {"from", "to"}
        name, text = label(key), written(value, key).rstrip(".")
        words.append(f"{name} {value['from']} to {value['to']}" if change else f"{name} {text}")
    return ", ".join(words)


def _subject(client: Client, name: str) -> dict[str, str]:
    """Return the filter for the events of a guest, node or other object. Raises NotFound, Conflict."""
    if not name or "/" in name:
        return {"about": name}
    if any(node["name"] == name for node in client.inventory("nodes", ALL)):
        return {"about": f"node/{name}"}
    try:
        guest = pick(client.inventory("guests", ALL), name, GUEST_NAMES, "guest")
    except NotFound:
        raise NotFound(
            f"There is no guest or node '{name}'; write other objects as --json shows them: lxc/101."
        ) from None
    return {"guest_id": guest["id"]}


def _row(row: dict[str, Any], guests: Callable[[], dict[tuple[str, str], str]]) -> dict[str, Any]:
    kind, _, key = row["object"].partition("/")
    about = row["name"] or key
    if kind in {"lxc", "qemu"}:
        about = f"{key} {row['name'] or guests().get((str(row['cluster_name']), key), '')}".strip()
    order = row["detail"].get("operation_id") or row["detail"].get("batch_id")
    return {**row, "about": about, "more": format_detail(row["detail"]), "order": order}
