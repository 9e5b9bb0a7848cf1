"""Clusters, nodes, guests, storages and failed tasks for users: the reported data, its source and its age.

An object that no agent reports now is ``unknown``, whatever its last state: not running, stopped or healthy.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Literal, NamedTuple

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import guest_system, patch_status, series, usage
from nanny_ops.control.fleet.data_source import (
    Sources,
    Thing,
    all_names,
    is_unreported,
    own_names,
    reading_of,
    reported_at,
    source,
    sources_of,
    values_of,
)
from nanny_ops.control.fleet.store import fact_store, proxmox_store, storage_store, task_store
from nanny_ops.control.fleet.store.exposition_store import ExportedGuest, guests_of
from nanny_ops.control.support import unknown_id
from nanny_ops.errors import NotFound
from nanny_ops.protocol.text.clock import age_seconds, stamp_optional

Measured = proxmox_store.Node | proxmox_store.Guest | storage_store.Storage
MeasuredNoun = Literal["guest", "node", "storage"]
#: Maximum number of objects of one kind in a response to a monitoring system.
MAX_ROWS = 100_000
#: Maximum number of names listed in an error message.
MAX_NAMED = 20
#: Prefixes of the sections that describe each kind of object.
SECTIONS: dict[type, frozenset[str]] = {
    proxmox_store.Cluster: frozenset({"cluster", "rights", "resources", "guests", "storages"}),
    proxmox_store.Node: frozenset({"node", "nodes"}),
    proxmox_store.Guest: frozenset({"guest", "guests", "rights", "resources"}),
    storage_store.Storage: frozenset({"storage", "storages"}),
    task_store.Task: frozenset({"task", "tasks"}),
}
#: The section that guests of a kind do not have: a fact about all guests does not apply to them.
_OTHER_KIND = {"lxc": "guest.agent", "qemu": "guest.addresses"}


@dataclass(frozen=True)
class Page:
    """One page of objects, and how many there are on all pages."""

    items: list[dict[str, Any]]
    total: int


class GuestReading(NamedTuple):
    """A guest with its current status, the seconds since its last report, and its last usage."""

    guest: ExportedGuest
    cluster_name: str | None
    status: str
    freshness_seconds: int
    usage: series.Row | None


@dataclass(frozen=True)
class Fleet:
    """Guests, to be read once, and the other objects as responses; ``bodies`` are the reports of nodes by our id."""

    clusters: list[dict[str, Any]]
    nodes: list[dict[str, Any]]
    guests: Iterable[GuestReading]
    storages: list[dict[str, Any]]
    bodies: Mapping[str, Mapping[str, Any]]


def clusters(tx: Tx, person: Person, limit: int, offset: int, name: str, now: datetime) -> Page:
    """List clusters."""
    found, total = proxmox_store.cluster_page(tx, person.teams, limit, offset, name)
    return Page(_to_responses(tx, found, now), total)


def nodes(tx: Tx, person: Person, limit: int, offset: int, cluster: str, name: str, now: datetime, **more: Any) -> Page:
    """List nodes; ``more`` are further filters of the store. Raises NotFound for a cluster that does not exist."""
    found, total = proxmox_store.node_page(tx, person.teams, limit, offset, cluster=cluster, name=name, now=now, **more)
    if not total:
        _require_exists(tx, person, cluster)
    return Page(_to_responses(tx, found, now), total)


def guests(tx: Tx, person: Person, limit: int, offset: int, wanted: proxmox_store.GuestFilter, now: datetime) -> Page:
    """List guests. Raises NotFound for a cluster or node that does not exist."""
    found, total = proxmox_store.guest_page(tx, person.teams, limit, offset, replace(wanted, now=now))
    if not total:
        _require_exists(tx, person, wanted.cluster, wanted.node)
    return Page(_to_responses(tx, found, now), total)


def storages(
    tx: Tx, person: Person, limit: int, offset: int, wanted: storage_store.StorageFilter, now: datetime
) -> Page:
    """List storages. Raises NotFound for a cluster or node that does not exist."""
    found, total = storage_store.page(tx, person.teams, limit, offset, replace(wanted, now=now))
    if not total:
        _require_exists(tx, person, wanted.cluster, wanted.node)
    return Page(_to_responses(tx, found, now), total)


def tasks(tx: Tx, person: Person, limit: int, offset: int, wanted: task_store.TaskFilter, now: datetime) -> Page:
    """List tasks that failed. Raises NotFound for a cluster or node that does not exist."""
    found, total = task_store.page(tx, person.teams, limit, offset, wanted)
    if not total:
        _require_exists(tx, person, wanted.cluster, wanted.node)
    return Page(_to_responses(tx, found, now), total)


def list_for_export(tx: Tx, person: Person, cluster: str, now: datetime) -> Fleet:
    """Return the objects to export as metrics, for a person's teams or for one cluster, by its id or name.

    Raises NotFound.
    """
    found_clusters, _ = proxmox_store.cluster_page(tx, person.teams, MAX_ROWS, 0)
    found_nodes, _ = proxmox_store.node_page(tx, person.teams, MAX_ROWS, 0, cluster=cluster, gone=False)
    found_guests = guests_of(tx, person.teams, cluster)
    found_storages, _ = storage_store.page(tx, person.teams, MAX_ROWS, 0, storage_store.StorageFilter(cluster=cluster))
    chosen = [item for item in found_clusters if cluster in {"", item.id, item.cluster_name}]
    if cluster and not chosen:
        _require_exists(tx, person, cluster)
    sources = sources_of(tx, [*chosen, *found_nodes, *found_storages], now, with_facts=False, guests=found_guests)
    return Fleet(
        clusters=_without_updates(chosen, sources),
        nodes=_without_updates(found_nodes, sources),
        guests=_for_export(found_guests, sources),
        storages=_without_updates(found_storages, sources),
        bodies={node.id: node.body for node in found_nodes},
    )


def cluster(tx: Tx, person: Person, key: str, now: datetime) -> dict[str, Any]:
    """Show one cluster with all reported details. Raises NotFound."""
    return _detail(tx, proxmox_store.cluster(tx, key, person.teams), "cluster", key, now)


def node(tx: Tx, person: Person, key: str, now: datetime) -> dict[str, Any]:
    """Show one node with all reported details. Raises NotFound."""
    return _detail(tx, proxmox_store.node(tx, key, person.teams), "node", key, now)


def guest(tx: Tx, person: Person, key: str, now: datetime) -> dict[str, Any]:
    """Show one guest with all reported details. Raises NotFound."""
    return _detail(tx, proxmox_store.guest(tx, key, person.teams), "guest", key, now)


def storage(tx: Tx, person: Person, key: str, now: datetime) -> dict[str, Any]:
    """Show one storage. Raises NotFound."""
    return _detail(tx, storage_store.find(tx, key, person.teams), "storage", key, now)


def task(tx: Tx, person: Person, key: str, now: datetime) -> dict[str, Any]:
    """Show one task that failed, by our id or its UPID. Raises NotFound."""
    return _detail(tx, task_store.find(tx, key, person.teams), "task", key, now)


def measured(tx: Tx, person: Person, noun: MeasuredNoun, key: str) -> Measured:
    """Return an object whose usage is kept. Raises NotFound."""
    finders: dict[str, Callable[[Tx, str, Collection[str]], Measured | None]] = {
        "guest": proxmox_store.guest,
        "node": proxmox_store.node,
        "storage": storage_store.find,
    }
    found = finders[noun](tx, key, person.teams)
    if found is None:
        raise unknown_id.not_found(noun, key)
    return found


def object_of(resource: Thing) -> str:
    """Return an object's name in usage readings."""
    match resource:
        case proxmox_store.Guest():
            return usage.guest_key(resource.kind, resource.vmid)
        case proxmox_store.Node():
            return usage.node_key(resource.name)
        case storage_store.Storage():
            return usage.storage_key(resource.node, resource.name)
    return ""


def _require_exists(tx: Tx, person: Person, cluster: str, node: str = "") -> None:
    """Raise NotFound if a list is empty because a filter names something that does not exist."""
    for noun, name in (("cluster", cluster), ("node", node)):
        existing = proxmox_store.names(tx, person.teams, noun) if name else {}
        if name and name not in existing and name not in existing.values():
            listed = ", ".join(sorted(set(existing.values()))[:MAX_NAMED]) or "none"
            raise NotFound(f"There is no {noun} '{name}'. There are: {listed}.")


def _detail(tx: Tx, resource: Thing | None, noun: str, key: str, now: datetime) -> dict[str, Any]:
    if resource is None:
        raise unknown_id.not_found(noun, key)
    shown = {**_to_responses(tx, [resource], now)[0], "known": _known(tx, resource, now)}
    return {**shown, "reported": resource.body} if hasattr(resource, "body") else shown


def _known(tx: Tx, resource: Thing, now: datetime) -> list[dict[str, Any]]:
    """Return the quality of each section; a fact about the object overrides one about the whole section."""
    scope = resource.id if isinstance(resource, proxmox_store.Cluster) else resource.scope
    lines = fact_store.for_objects(tx, scope, resource.reported_by, all_names(resource), SECTIONS[type(resource)])
    foreign = _OTHER_KIND.get(resource.kind) if isinstance(resource, proxmox_store.Guest) else None
    by_section: dict[str, fact_store.Fact] = {}
    for line in lines:
        if line.section != foreign and (line.object or line.section not in by_section):
            by_section[line.section] = line
    if isinstance(resource, proxmox_store.Guest):
        by_section = {
            name: replace(item, reason=guest_system.reason(item, resource)) for name, item in by_section.items()
        }
    return [_fact(line, now) for line in by_section.values()]


def _count_problems(resource: Thing, lines: Mapping[tuple[str, str], Mapping[str, str]]) -> dict[str, int]:
    """Count the sections whose data is not current, by state, including facts that apply to all objects."""
    found: dict[str, str] = {}
    for name in ("", *sorted(all_names(resource) - own_names(resource)), *sorted(own_names(resource))):
        found.update(lines.get((resource.reported_by, name), {}))
    own = SECTIONS[type(resource)]
    foreign = _OTHER_KIND.get(resource.kind) if isinstance(resource, proxmox_store.Guest) else None
    parts = [state for section, state in found.items() if section.partition(".")[0] in own and section != foreign]
    return dict(Counter(state for state in parts if state in fact_store.PROBLEM_STATES))


def _fact(line: fact_store.Fact, now: datetime) -> dict[str, Any]:
    return {
        "section": line.section,
        "state": line.state,
        "source": line.source,
        "at": stamp_optional(line.at),
        "age_seconds": None if line.at is None else age_seconds(line.at, now),
        "privilege": line.privilege or None,
        "reason": line.reason or None,
    }


def _to_responses(tx: Tx, resources: Sequence[Thing], now: datetime) -> list[dict[str, Any]]:
    """Return objects as responses, guests with their patch status."""
    if not resources:
        return []
    kept = patch_status.of_guests(
        tx, [resource for resource in resources if isinstance(resource, proxmox_store.Guest)], now
    )
    return [
        {**shown, **kept.get(shown["id"], {})} for shown in _without_updates(resources, sources_of(tx, resources, now))
    ]


def _without_updates(resources: Sequence[Thing], sources: Sources) -> list[dict[str, Any]]:
    return [{**_fields_by_kind(resource, sources), **source(resource, sources)} for resource in resources]


def _for_export(found: Sequence[ExportedGuest], sources: Sources) -> Iterator[GuestReading]:
    """Yield one at a time: thousands that stay in memory keep the garbage collector busy."""
    instant = sources.now
    for item in found:
        yield GuestReading(
            item,
            sources.clusters.get(item.cluster_pk or ""),
            _guest_status(item, sources),
            age_seconds(reported_at(item, sources), instant),
            values_of(item, usage.guest_key(item.kind, item.vmid), sources),
        )


def _fields_by_kind(resource: Thing, sources: Sources) -> dict[str, Any]:
    match resource:
        case proxmox_store.Cluster():
            return _cluster(resource, sources)
        case proxmox_store.Node():
            return {**_node(resource, sources), **_usage_and_quality(resource, sources)}
        case proxmox_store.Guest():
            return {**_guest(resource, sources), **_usage_and_quality(resource, sources)}
        case storage_store.Storage():
            return _storage(resource, sources)
    return _task(resource, sources)


def _place(
    resource: proxmox_store.Node | proxmox_store.Guest | storage_store.Storage | task_store.Task, sources: Sources
) -> dict[str, Any]:
    return {"cluster": resource.cluster_pk, "cluster_name": sources.clusters.get(resource.cluster_pk or "")}


def _cluster(resource: proxmox_store.Cluster, sources: Sources) -> dict[str, Any]:
    names = ("id", "cluster_id", "cluster_name", "nodes", "quorate", "version")
    known = not is_unreported(resource, sources)
    status = ("quorate" if resource.quorate else "no quorum") if known else "unknown"
    return {**{name: getattr(resource, name) for name in names}, "status": status}


def _node(resource: proxmox_store.Node, sources: Sources) -> dict[str, Any]:
    mute = resource.unknown_since is not None or is_unreported(resource, sources)
    status = "unknown" if mute else "online" if resource.online else "offline"
    return {
        **{name: getattr(resource, name) for name in ("id", "name", "ip", "online", "pve_version")},
        **_place(resource, sources),
        "status": status,
        "state_since": stamp_optional(resource.state_since),
        "unknown_since": stamp_optional(resource.unknown_since),
        "gone_at": stamp_optional(resource.gone_at),
    }


def _guest_status(resource: proxmox_store.Guest | ExportedGuest, sources: Sources) -> str:
    return "unknown" if resource.unknown_since is not None or resource.id in sources.mute else resource.status


def split_tags(text: str) -> list[str]:
    """Return a guest's tags as they were written."""
    return text.replace(";", " ").replace(",", " ").split()


def _guest(resource: proxmox_store.Guest, sources: Sources) -> dict[str, Any]:
    return {
        **{name: getattr(resource, name) for name in ("id", "vmid", "kind", "name", "node", "ostype")},
        "status": _guest_status(resource, sources),
        "last_status": resource.status,
        **_place(resource, sources),
        "tags": split_tags(resource.tags),
        "pool": resource.pool,
        "lock": resource.lock,
        "template": resource.template,
        "state_since": stamp_optional(resource.state_since),
        "unknown_since": stamp_optional(resource.unknown_since),
        "moved_at": stamp_optional(resource.moved_at),
        "gone_at": stamp_optional(resource.gone_at),
    }


def _storage(resource: storage_store.Storage, sources: Sources) -> dict[str, Any]:
    names = ("id", "name", "node", "kind", "shared", "used", "total")
    return {
        **{name: getattr(resource, name) for name in names},
        "status": "unknown" if is_unreported(resource, sources) else resource.status,
        "last_status": resource.status,
        "content": [word for word in resource.content.split(",") if word],
        "used_fraction": round(resource.used / resource.total, 4)
        if resource.total and resource.used is not None
        else None,
        "full_since": stamp_optional(resource.full_since),
        **_place(resource, sources),
    }


def _task(resource: task_store.Task, sources: Sources) -> dict[str, Any]:
    names = ("id", "upid", "node", "kind", "about", "user", "status")
    return {
        **{name: getattr(resource, name) for name in names},
        "started_at": stamp_optional(resource.started_at),
        "ended_at": stamp_optional(resource.ended_at),
        **_place(resource, sources),
    }


def _usage_and_quality(resource: proxmox_store.Node | proxmox_store.Guest, sources: Sources) -> dict[str, Any]:
    """Return the last usage reading or None, and the number of sections whose data is not current, by state."""
    reading = reading_of(resource, object_of(resource), sources)
    return {
        "usage": None if reading is None else {key: value for key, value in reading.items() if value is not None},
        "trouble": _count_problems(resource, sources.lines),
    }
