"""The fleet as one person may see it, in one transaction. Each part is read when a tool first needs it."""

import difflib
import json
import zlib
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from fnmatch import fnmatchcase
from functools import cached_property
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.assistant.store import assistant_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.fleet import patch_status, series, usage, usage_summary
from nanny_ops.control.fleet.data_source import Sources, reading_of, sources_of
from nanny_ops.control.fleet.fleet import MAX_ROWS
from nanny_ops.control.fleet.rollup import day_number
from nanny_ops.control.fleet.store import proxmox_store, selection_store, storage_store
from nanny_ops.control.fleet.store.inventory_store import chunks
from nanny_ops.control.fleet.usage_summary import DaySummary
from nanny_ops.control.settings import Settings
from nanny_ops.control.support.validators import tags
from nanny_ops.errors import NotFound, ValidationFailed
from nanny_ops.protocol.logic.package_list import plain

GIB = 2**30


@dataclass(eq=False, slots=True)
class Target:
    """A host, guest or storage. ``agent`` runs its orders; ``key`` is its name in usage and events."""

    id: str
    kind: str
    name: str
    node: str
    scope: str
    team_id: str
    status: str
    key: str
    created_at: datetime
    cluster: str = ""
    vmid: int | None = None
    agent: Agent | None = None
    is_node: bool = False
    tags: Sequence[str] = ()
    body: Mapping[str, Any] = field(default_factory=dict)
    #: The last reading; empty if the status is unknown.
    usage: Mapping[str, Any] = field(default_factory=dict)
    #: A name that no other host or guest has.
    ref: str = ""

    @property
    def is_up(self) -> bool:
        """Return whether it is known to run."""
        return self.status in {"running", "online"}

    @property
    def cores(self) -> float:
        """Return its CPUs, 0 if unknown."""
        return float(self.usage.get("cpus") or self.body.get("cpu_cores") or 0)

    @property
    def memory(self) -> float:
        """Return its memory in GiB, 0 if unknown."""
        return float(self.usage.get("maxmem") or 0) / GIB or float(self.body.get("memory_mb") or 0) / 1024

    @property
    def order_target(self) -> str:
        """Return its name as the target of an order."""
        return "host" if self.vmid is None else f"{self.kind}:{self.vmid}"

    @property
    def patch_id(self) -> str:
        """Return the id under which its patch status and its condition are kept; for a host, that of its agent."""
        return self.agent.id if self.kind == "host" and self.agent else self.id

    def row(self, **values: Any) -> dict[str, Any]:
        """Return a result row that begins with its identifying fields."""
        return {"name": self.name, "vmid": self.vmid, "node": self.node if self.vmid else None, **values}


@dataclass
class FleetView:
    """The data that tools read."""

    tx: Tx
    person: Person
    settings: Settings
    now: datetime

    @cached_property
    def agents(self) -> dict[str, Agent]:
        """Return the agents that are not revoked, by id."""
        found, _ = agent_store.page(self.tx, self.person.teams, MAX_ROWS, 0)
        return {agent.id: agent for agent in found if agent.status != "revoked"}

    @cached_property
    def targets(self) -> list[Target]:
        """Return hosts, then guests including templates."""
        return self._indexed[0]

    @cached_property
    def names(self) -> Mapping[str, list[Target]]:
        """Return hosts and guests by each lower-case name that they may be given."""
        return self._indexed[1]

    @cached_property
    def nodes(self) -> dict[tuple[str, str], Target]:
        """Return the nodes by scope and name."""
        return {(target.scope, target.name): target for target in self.targets if target.is_node}

    @cached_property
    def clusters(self) -> list[tuple[proxmox_store.Cluster, bool]]:
        """Return each cluster, and whether an agent reports it now."""
        found, _ = proxmox_store.cluster_page(self.tx, self.person.teams, MAX_ROWS, 0)
        mute = sources_of(self.tx, found, self.now, with_facts=False).mute
        return [(cluster, cluster.id not in mute) for cluster in found]

    @cached_property
    def storages(self) -> list[Target]:
        """Return each storage as each node sees it."""
        found, _ = storage_store.page(self.tx, self.person.teams, MAX_ROWS, 0, storage_store.StorageFilter())
        mute = sources_of(self.tx, found, self.now, with_facts=False).mute
        return [_storage(row, known=row.id not in mute) for row in found]

    @cached_property
    def update_status(self) -> dict[Target, patch_status.Assessment]:
        """Return the patch status of guests, and of hosts with an agent."""
        unknown = {target.id for target in self.targets if target.status == "unknown"}
        found = patch_status.assess(self.tx, list(self.agents.values()), self._guest_rows, unknown, self.now)
        return {target: found[target.patch_id] for target in self.targets if target.patch_id in found}

    def details_of(self, target: Target) -> target_details.TargetDetails:
        """Return the condition and the failure details of a host or guest."""
        return self._details.get(target.patch_id, target_details.SOUND)

    @cached_property
    def package_names(self) -> set[str]:
        """Return the names of all reported packages."""
        return assistant_store.package_names(self.tx, self.person.teams)

    def find(self, name: str) -> list[Target]:
        """Return the target with a name, or those matching a pattern. Raises NotFound, ValidationFailed."""
        found = self.names.get(name.lower(), [])
        if len(found) > 1:
            choices = ", ".join(f"{target.ref} ({target.name} on {target.node})" for target in found[:10])
            raise ValidationFailed(
                f"'{name}' is ambiguous. Which one do you mean: {choices}?", field="targets", name=name
            )
        found = found or [target for target in self.targets if fnmatchcase(target.name.lower(), name.lower())]
        if not found:
            raise missing("guest or host", name, {target.name for target in self.targets})
        return found

    def of_order(self, agent_id: str, target: str) -> Target | None:
        """Return the host or guest that an order was for, if it and its agent still exist."""
        agent = self.agents.get(agent_id)
        if agent is None:
            return None
        return self._by_order.get((agent_id if target == "host" else agent.cluster_pk or agent_id, target))

    def metrics(self, agent_ids: Iterable[str]) -> dict[str, dict[str, Any]]:
        """Return the newest metrics of those agents that are not silent."""
        responsive = [key for key in agent_ids if not is_silent(self.agents[key], self.now)]
        found = [row for chunk in chunks(responsive) for row in assistant_store.last_metrics(self.tx, chunk).items()]
        return {key: json.loads(zlib.decompress(body)) for key, body in found}

    def history(self, targets: Sequence[Target], days: int) -> dict[Target, dict[int, DaySummary]]:
        """Return the summaries of today and some days before, by the day since 1970 in UTC."""
        scopes: dict[str, dict[str, Target]] = defaultdict(dict)
        for target in targets:
            scopes[target.scope][target.key] = target
        found: dict[Target, dict[int, DaySummary]] = {target: {} for target in targets}
        for scope, by_key in scopes.items():
            for keys in chunks(list(by_key)):
                for key, day, packed, body in assistant_store.day_summaries(
                    self.tx, scope, keys, day_number(self.now) - days
                ):
                    if day >= day_number(by_key[key].created_at):  # another guest may have had its VMID before
                        summary = packed or usage_summary.summarize(series.unpack(body))
                        found[by_key[key]][day] = usage_summary.unpack(summary)
        return found

    @cached_property
    def _details(self) -> dict[str, target_details.TargetDetails]:
        return target_details.by_id(self.tx, self.person.teams)

    @cached_property
    def _guest_rows(self) -> list[proxmox_store.Guest]:
        return selection_store.all_guests(self.tx, self.person.teams)

    @cached_property
    def _by_order(self) -> dict[tuple[str, str], Target]:
        return {
            (target.agent.id if target.kind == "host" and target.agent else target.scope, target.order_target): target
            for target in self.targets
        }

    @cached_property
    def _indexed(self) -> tuple[list[Target], dict[str, list[Target]]]:
        targets = self._load()
        names: dict[str, list[Target]] = {}
        for target in targets:
            short, number = target.name.partition(".")[0], str(target.vmid or target.name)
            for name in {name.lower() for name in (*_refs(target), short, number, target.key)}:
                names.setdefault(name, []).append(target)
        for target in targets:
            target.ref = next((name for name in _refs(target) if len(names[name.lower()]) == 1), target.id)
        return targets, names

    def _load(self) -> list[Target]:
        nodes, _ = proxmox_store.node_page(self.tx, self.person.teams, MAX_ROWS, 0, gone=False)
        sources = sources_of(self.tx, [*nodes, *self._guest_rows], self.now, with_facts=False)
        # Agents that report object by object are known only by their host's name.
        on_node = {(row.cluster_pk or row.id, row.hostname.partition(".")[0]): row for row in self.agents.values()}
        reporting = selection_store.reporting(self.tx, self.person.teams)
        on_node |= {place: self.agents[key] for place, key in reporting.items() if key in self.agents}
        hosts = [_node(row, sources, on_node.get((row.scope, row.name))) for row in nodes]
        others = sorted(self.agents.keys() - {host.agent.id for host in hosts if host.agent})
        metrics = self.metrics(others)
        hosts += [_host(self.agents[key], metrics.get(key, {}), self.now) for key in others]
        unplaced = {key: self.agents[key] for key in others}
        return hosts + [
            _guest(row, sources, on_node.get((row.scope, row.node)) or unplaced.get(row.reported_by))
            for row in self._guest_rows
        ]


def missing(noun: str, name: str, known: Iterable[str]) -> NotFound:
    """Return the error for an unknown name, with similar ones."""
    similar = difflib.get_close_matches(name[:64].lower(), sorted(known))
    return NotFound(
        f"There is no {noun} '{plain(name[:64])}'." + (f" Did you mean {' or '.join(similar)}?" if similar else ""),
        name=plain(name[:64]),
    )


def _refs(target: Target) -> tuple[str, str, str]:
    return target.name, f"{target.cluster or target.node}/{target.vmid or target.name}", target.id


def _reported(
    row: proxmox_store.Node | proxmox_store.Guest, kind: str, key: str, status: str, sources: Sources
) -> Target:
    known = row.unknown_since is None and row.id not in sources.mute
    status = status if known else "unknown"
    target = Target(row.id, kind, row.name, row.name, row.scope, row.team_id, status, key, row.created_at)
    target.cluster, target.body = sources.clusters.get(row.cluster_pk or "", ""), row.body
    target.usage = (reading_of(row, key, sources) if known else None) or {}
    return target


def _node(row: proxmox_store.Node, sources: Sources, agent: Agent | None) -> Target:
    target = _reported(row, "host", usage.node_key(row.name), "online" if row.online else "offline", sources)
    target.is_node, target.agent, target.tags = True, agent, [tag.lower() for tag in agent.tags] if agent else []
    return target


def _guest(row: proxmox_store.Guest, sources: Sources, agent: Agent | None) -> Target:
    target = _reported(row, row.kind, usage.guest_key(row.kind, row.vmid), row.status, sources)
    target.node, target.vmid, target.agent, target.tags = row.node, row.vmid, agent, sorted(tags(row.tags))
    if row.template:
        target.status = "template"
    return target


def _host(agent: Agent, metrics: Mapping[str, Any], now: datetime) -> Target:
    name, status = agent.hostname, "unknown" if is_silent(agent, now) else "online"
    scope, key = agent.cluster_pk or agent.id, usage.node_key(name)
    target = Target(agent.id, "host", name, name, scope, agent.team_id, status, key, agent.created_at, agent=agent)
    target.tags = [tag.lower() for tag in agent.tags]
    target.body = {"kernel": agent.kernel_version, "ip": agent.primary_ip, "ostype": agent.platform}
    columns = {"cpus": "cpu_cores", "mem": "memory_used", "maxmem": "memory_total"}
    columns |= {"disk": "disk_used", "maxdisk": "disk_total"}
    if "cpu_usage" in metrics:
        target.usage = {"cpu": metrics["cpu_usage"] / 100, **{key: metrics.get(name) for key, name in columns.items()}}
    return target


def _storage(row: storage_store.Storage, *, known: bool) -> Target:
    status, key = row.status if known else "unknown", usage.storage_key(row.node, row.name)
    target = Target(row.id, "storage", row.name, row.node, row.scope, row.team_id, status, key, row.created_at)
    target.ref = row.name if row.shared else f"{row.name} on {row.node}"
    target.body = {"type": row.kind, "shared": row.shared}
    target.usage = {"disk": row.used, "maxdisk": row.total} if known else {}
    return target
