"""``nanny-ops cluster|node|guest|storage``, and ``task list``: what agents have reported of Proxmox VE."""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Annotated, Any, get_args

import typer

from nanny_ops.cli.operator.fleet import condition, guest_exclusion, guest_patching
from nanny_ops.cli.operator.fleet.detail import show_detail
from nanny_ops.cli.operator.fleet.updates import waiting
from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun, NounGroup
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.list_follower import Every, Watched, follow
from nanny_ops.cli.operator.support.name_lookup import GUEST_NAMES, guest_filter, pick
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, Note, age, moment, show
from nanny_ops.client import Client
from nanny_ops.client.fleet import InventoryNoun
from nanny_ops.errors import NotFound, SettingsError
from nanny_ops.protocol.pve.inventory import FactState
from nanny_ops.protocol.pve.proxmox import GuestKind, GuestStatus, StorageStatus
from nanny_ops.protocol.text.units import measured, percent, rate, release, share, size


class NodeGroup(NounGroup):
    """The commands of ``node``; ``patch`` is loaded only when it is asked for."""

    def list_commands(self, ctx: Any) -> list[str]:
        """Return all commands."""
        return [*super().list_commands(ctx), "patch"]

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Return a command by its name."""
        if cmd_name == "patch":
            from nanny_ops.cli.operator.maintenance import maintenance

            return typer.main.get_command(maintenance.app)
        return super().get_command(ctx, cmd_name)


cluster = Noun("Proxmox VE clusters.")
node = Noun("Proxmox VE nodes.", cls=NodeGroup)
guest = Noun("Containers and virtual machines.")
storage = Noun("Storages of each node.")
#: The keys that identify objects; an id takes precedence over a name that looks like one.
CLUSTER_NAMES = ("id", "cluster_id", "cluster_name")
NODE_NAMES = ("id", "name")
CLUSTERS: dict[str, Column] = {
    "cluster": "cluster_name",
    "status": "status",
    "nodes": "nodes",
    "reported": Extra(("updated_at", age)),
    "by": Extra("agent_hostname"),
}
NODES: dict[str, Column] = {
    "node": "name",
    "cluster": "cluster_name",
    "status": "status",
    "status since": Extra(("since", age)),
    "cpu": "cpu",
    "memory": "memory",
    "disk": "disk",
    "ip": Extra("ip"),
    "version": ("pve_version", release),
    "missing data": "not_known",
    "reported": Extra(("updated_at", age)),
}
GUESTS: dict[str, Column] = {
    "vmid": "vmid",
    "kind": "kind",
    "name": "name",
    "node": "node",
    "status": "status",
    "status since": Extra(("since", age)),
    "updates": ("upkeep", waiting),
    "cpu": Extra("cpu"),
    "memory": Extra("memory"),
    "lock": "lock",
    "pool": Extra("pool"),
    "ostype": Extra("ostype"),
    "tags": "tags",
    "missing data": "not_known",
    "deleted": ("gone_at", age),
    "condition": "condition",
}
STORAGES: dict[str, Column] = {
    "storage": "name",
    "node": "node",
    "cluster": Extra("cluster_name"),
    "kind": "kind",
    "status": "status",
    "used": ("used", size),
    "size": ("total", size),
    "full": ("used_fraction", percent),
    "shared": Extra("shared"),
    "content": Extra("content"),
}
TASKS: dict[str, Column] = {
    "task": "id",
    "failed": ("started_at", age),
    "kind": "kind",
    "object": "about",
    "node": "node",
    "user": Extra("user"),
    "error": Note("status"),
}
InCluster = Annotated[str, typer.Option("--cluster", help="Only in this cluster: id or name.")]
OnNode = Annotated[str, typer.Option("--node", help="Only on this node.")]
Named = Annotated[str, typer.Option("--name", help="Only names that contain this text.")]
Fact = Annotated[str, choice(get_args(FactState), "Only with reported data in this state", "--fact")]
Gone = Annotated[bool, typer.Option("--gone", help="List removed ones instead.")]
History = Annotated[str, choice(("raw", "5min", "1h", "1d"), "Show usage over time, at this resolution", "--history")]
Since = Annotated[str, typer.Option("--since", help="With --history: start time, ISO 8601.")]
Until = Annotated[str, typer.Option("--until", help="With --history: end time, ISO 8601.")]
POINTS: dict[str, Column] = {
    "from": ("at", moment),
    "cpu": ("cpu", percent),
    "peak": ("cpu_max", percent),
    "memory": "memory",
    "disk": "disk",
    "received": ("netin_rate", rate),
    "sent": ("netout_rate", rate),
    "read": ("diskread_rate", rate),
    "written": ("diskwrite_rate", rate),
}


@cluster.command("list")
def list_clusters(
    name: Named = "", as_json: AsJson = False, limit: Limit = 1000, watch: Watched = False, every: Every = 5.0
) -> None:
    """List clusters, and whether they have quorum."""
    _list("clusters", CLUSTERS, {"name": name}, as_json=as_json, limit=limit, watch=watch, every=every)


@cluster.command("show")
def show_cluster(name: Annotated[str, typer.Argument(help="Id or name.")], as_json: AsJson = False) -> None:
    """Show a cluster and the quality of its data."""
    _show("clusters", name, CLUSTER_NAMES, as_json=as_json)


@node.command("list")
def list_nodes(
    in_cluster: InCluster = "",
    name: Named = "",
    status: Annotated[str, choice(("online", "offline", "unknown"), "Only with this status")] = "",
    fact: Fact = "",
    gone: Gone = False,
    as_json: AsJson = False,
    limit: Limit = 1000,
    watch: Watched = False,
    every: Every = 5.0,
) -> None:
    """List nodes with status and usage."""
    filters = {"cluster": in_cluster, "name": name, "status": status, "fact": fact, "gone": _flag(gone)}
    _list("nodes", NODES, filters, as_json=as_json, limit=limit, watch=watch, every=every)


@node.command("show")
def show_node(
    name: Annotated[str, typer.Argument(help="Id or name.")],
    history: History = "",
    since: Since = "",
    until: Until = "",
    as_json: AsJson = False,
) -> None:
    """Show a node and the quality of its data, or its usage history."""
    _show("nodes", name, NODE_NAMES, as_json=as_json, history=(history, since, until))


@guest.command("list")
def list_guests(
    in_cluster: InCluster = "",
    on_node: OnNode = "",
    name: Named = "",
    kind: Annotated[str, choice(get_args(GuestKind), "Only this kind")] = "",
    status: Annotated[str, choice(get_args(GuestStatus), "Only with this status, such as running or stopped")] = "",
    tag: Annotated[str, typer.Option(help="Only with this tag.")] = "",
    pool: Annotated[str, typer.Option(help="Only in this pool and its nested pools.")] = "",
    lock: Annotated[str, typer.Option(help="Only with this lock, such as backup or migrate.")] = "",
    fact: Fact = "",
    gone: Gone = False,
    as_json: AsJson = False,
    limit: Limit = 1000,
    watch: Watched = False,
    every: Every = 5.0,
) -> None:
    """List containers and virtual machines."""
    filters = {"cluster": in_cluster, "node": on_node, "name": name, "kind": kind, "status": status, "tag": tag}
    filters |= {"pool": pool, "lock": lock, "fact": fact, "gone": _flag(gone)}
    _list("guests", GUESTS, filters, as_json=as_json, limit=limit, watch=watch, every=every)


@guest.command("show")
def show_guest(
    name: Annotated[str, typer.Argument(help="Id, number or name.")],
    history: History = "",
    since: Since = "",
    until: Until = "",
    as_json: AsJson = False,
) -> None:
    """Show a guest and the quality of its data, or its usage history."""
    _show("guests", name, GUEST_NAMES, as_json=as_json, history=(history, since, until))


guest.command("exclude")(guest_exclusion.exclude)
guest.command("include")(guest_exclusion.include)


@storage.command("list")
def list_storages(
    in_cluster: InCluster = "",
    on_node: OnNode = "",
    name: Named = "",
    kind: Annotated[str, typer.Option(help="Only this type, such as zfspool, dir or nfs.")] = "",
    status: Annotated[str, choice(get_args(StorageStatus), "Only with this status")] = "",
    full: Annotated[bool, typer.Option("--full", help="Only those at least 90 % full.")] = False,
    as_json: AsJson = False,
    limit: Limit = 1000,
    watch: Watched = False,
    every: Every = 5.0,
) -> None:
    """List storages and how full they are."""
    filters = {"cluster": in_cluster, "node": on_node, "name": name, "kind": kind, "status": status}
    filters |= {"full": _flag(full)}
    _list("storages", STORAGES, filters, as_json=as_json, limit=limit, watch=watch, every=every)


@storage.command("show")
def show_storage(
    name: Annotated[str, typer.Argument(help="Id, or name if only one node has it.")],
    on_node: OnNode = "",
    history: History = "",
    since: Since = "",
    until: Until = "",
    as_json: AsJson = False,
) -> None:
    """Show a storage and the quality of its data, or its usage history."""
    filters = {"node": on_node}
    _show("storages", name, NODE_NAMES, as_json=as_json, history=(history, since, until), filters=filters)


def list_tasks(
    in_cluster: InCluster = "",
    on_node: OnNode = "",
    kind: Annotated[str, typer.Option(help="Only this type, such as vzdump or qmstart.")] = "",
    about: Annotated[str, typer.Option("--guest", help="Only for this guest: number or name.")] = "",
    as_json: AsJson = False,
    limit: Limit = 50,
    watch: Watched = False,
    every: Every = 5.0,
) -> None:
    """List the failed Proxmox VE tasks, newest first."""
    filters = {"cluster": in_cluster, "node": on_node, "kind": kind, "about": about}
    if about:
        with connect() as client, suppress(NotFound):  # a task may also be about a storage or a service
            if guest_id := guest_filter(client, about, is_narrowed=bool(in_cluster or on_node)).get("guest_id"):
                filters |= {"about": "", "guest_id": guest_id}
    _list("tasks", TASKS, filters, as_json=as_json, limit=limit, watch=watch, every=every)


def _with_status(row: Mapping[str, Any]) -> dict[str, Any]:
    """Format the condition, and call a template a template; Proxmox VE reports it as a stopped guest."""
    shown = {**row, "condition": condition.cell(row)}
    return {**shown, "status": "template"} if row.get("template") else shown


def _list(
    noun: InventoryNoun,
    columns: Mapping[str, Column],
    filters: Mapping[str, str],
    *,
    as_json: bool,
    limit: int,
    watch: bool,
    every: float,
) -> None:
    with connect() as client:

        def fetch() -> list[dict[str, Any]]:
            return client.inventory(noun, limit, **filters)

        def draw(rows: list[dict[str, Any]]) -> None:
            show(rows if as_json else [_with_status(measured(row)) for row in rows], columns, as_json=as_json)

        if watch:
            follow(fetch, draw, every)
        else:
            draw(fetch())


def _show(
    noun: InventoryNoun,
    name: str,
    names: tuple[str, ...],
    *,
    as_json: bool,
    history: tuple[str, str, str] = ("", "", ""),
    filters: Mapping[str, str] | None = None,
) -> None:
    resolution, since, until = history
    if (since or until) and not resolution:
        raise SettingsError("--since and --until go with --history.")
    with connect() as client:
        key = _key(client, noun, name, names, filters or {})
        if resolution:
            show_history(client.usage_history(noun, key, resolution, since, until), as_json=as_json)
        else:
            row = client.inventory_item(noun, key)
            patching = guest_patching.fields(client, row) if noun == "guests" and not as_json else None
            show_detail(row, as_json=as_json, patching=patching)


def _key(client: Client, noun: InventoryNoun, name: str, names: tuple[str, ...], filters: Mapping[str, str]) -> str:
    found = pick(client.inventory(noun, 100_000, **filters), name, names, noun.removesuffix("s"))
    return str(found["id"])


def _flag(value: bool) -> str:
    return "true" if value else ""


def show_history(found: Mapping[str, Any], *, as_json: bool) -> None:
    """Print points, oldest first."""
    if as_json:
        print(json.dumps(dict(found), indent=2))
        return
    rows = [
        {
            **point,
            "memory": share(point.get("mem"), point.get("maxmem")),
            "disk": share(point.get("disk"), point.get("maxdisk")),
        }
        for point in found["points"]
    ]
    show(rows, POINTS, as_json=False, title=f"{found['object']}, {found['resolution']}, times in UTC")
    if found["truncated"]:
        print("Earlier points are omitted; narrow the range with --since and --until, or use a coarser --history.")
