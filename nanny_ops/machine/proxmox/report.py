"""Build a report from the collected data: its nodes, the changed objects, and the quality of each part."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import msgspec

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.proxmox import facts, node, sections, usage
from nanny_ops.machine.proxmox.configs import UNREAD, Configs
from nanny_ops.machine.proxmox.data_quality import DataQuality, Quality, of_error
from nanny_ops.machine.proxmox.guest_tasks import LastTasks
from nanny_ops.machine.proxmox.permissions import Permissions
from nanny_ops.machine.proxmox.row import PARSE_ERRORS, PLAIN, Rows, describe_unexpected
from nanny_ops.machine.proxmox.schema_check import conform
from nanny_ops.machine.proxmox.section_cache import SectionCache
from nanny_ops.machine.proxmox.sections import Subject
from nanny_ops.protocol.pve.inventory import GuestUsage, InventoryReport, NodeUsage, StorageReport, TaskReport
from nanny_ops.protocol.pve.proxmox import LxcReport, NodeReport, QemuReport

Entry = Mapping[str, Any]
_CLUSTER = Subject("")
#: Section in which an object with invalid fields is marked, by the first part of its ID.
_MARKED = {"lxc": "guest.config", "qemu": "guest.config", "node": "node.status", "storage": "storages"}
#: Reason if guests cannot be distinguished.
_NO_GUEST_LOCATION = "Proxmox VE lists a guest without its ID or node, so the list of guests may be incomplete."
#: Reason if clusters with the same name cannot be distinguished.
_NO_CLUSTER_ID = "The cluster's root CA cannot be read, so the cluster is identified only by its name."
#: Fields that change constantly and are sent with the usage anyway.
_VOLATILE = {"uptime"}


@dataclass(frozen=True)
class Scope:
    """The cluster in a cycle; ``nodes`` are the rows of /cluster/status, ``online`` the state of each node."""

    node: str
    cluster: Entry | None
    nodes: Mapping[str, Entry]
    online: Mapping[str, bool]
    #: The nodes to report, including this one.
    reported: frozenset[str]
    #: Whether to report cluster-wide data; always true for a standalone node.
    wide: bool

    @property
    def is_standalone(self) -> bool:
        """Return whether the node is known to be outside a cluster; without /cluster/status it is not known."""
        return self.cluster is None and self.wide

    def is_online(self, node: str) -> bool:
        """Return whether a node is known to be online."""
        return self.online.get(node, False)


def make_scope(
    node: str, status: Sequence[Entry] | None, rows: Sequence[Entry] | None, wide: bool, others: Sequence[str]
) -> Scope:
    """Determine the nodes to report; without /cluster/status (None) the rows of nodes are used."""
    cluster = facts.cluster_entry(status or [])
    nodes = {str(entry["name"]): entry for entry in status or [] if entry.get("type") == "node"}
    online = {str(row["node"]): row.get("status") == "online" for row in rows or [] if row.get("type") == "node"}
    online |= {name: bool(entry.get("online")) for name, entry in nodes.items()} | {node: True}
    alone = status is not None and cluster is None
    offline = {name for name, is_online in online.items() if not is_online}
    more = (set(others) & set(online)) | offline if wide and not alone else set()
    return Scope(node, cluster, nodes, online, frozenset({node} | more), alone or (wide and status is not None))


class Delta:
    """Hashes of the objects that were received, and of those in the current report."""

    def __init__(self) -> None:
        """Start without any received object."""
        self._serial = 0
        self._acknowledged: dict[str, int] = {}
        self._sent: dict[str, int] = {}

    def begin(self, acknowledged: int) -> None:
        """Start a report; ``acknowledged`` is the serial of the last received one, 0 to send all objects."""
        if acknowledged == 0:
            self._acknowledged = {}
        elif acknowledged == self._serial:
            self._acknowledged = self._sent
        self._serial, self._sent = self._serial + 1, {}

    @property
    def serial(self) -> int:
        """Return the serial of the current report."""
        return self._serial

    def changed(self, key: str, body: Mapping[str, Any]) -> bool:
        """Add an object to this report and return whether it must be sent."""
        stable = {name: value for name, value in body.items() if name not in _VOLATILE}
        self._sent[key] = hash(msgspec.json.encode(stable))
        return self._acknowledged.get(key) != self._sent[key]

    def drop(self, key: str) -> None:
        """Remove an object from this report."""
        del self._sent[key]


class Report:
    """A report that is being built."""

    def __init__(
        self,
        scope: Scope,
        rows: Sequence[Entry] | None,
        quality: DataQuality,
        delta: Delta,
        wall: float,
        listed: Rows = PLAIN,
    ) -> None:
        """Start with the first data of the cycle; ``rows`` are those of /cluster/resources, None if unknown.

        ``listed`` holds their invalid fields.
        """
        self.scope, self.quality = scope, quality
        self._rows, self._delta, self._wall = rows, delta, wall
        self._complete_list = listed.complete
        self._invalid = {name: set(invalid) for name, invalid in listed.odd.items()}
        self._complete: list[int] | None = None
        self._status: dict[str, dict[str, Any]] = {}
        self._usage: dict[str, dict[str, Any]] = {}
        self._read_once: dict[tuple[str, str], dict[str, Any] | None] = {}
        self.values: dict[str, Any] = {
            "node": scope.node,
            "nodes": [],
            "lxc": [],
            "qemu": [],
            "usage": [],
            "node_usage": [],
            "storages": [],
            "tasks": [],
        }

    def guest_rows(self) -> list[Entry]:
        """Return the rows of the guests to report."""
        rows = usage.of_type(self._rows or [], "lxc", "qemu")
        return [row for row in rows if row.get("node") in self.scope.reported]

    def node_status(self, name: str, answer: Any) -> None:
        """Add a node's status, or the error of its request."""
        if isinstance(answer, ProxmoxError):
            self.quality.note("node.status", name, of_error(answer))
            return
        try:
            status = {**node.status(answer), "pve_version": str(answer.get("pveversion") or "")}
            self._usage[name] = node.usage(name, answer)
        except PARSE_ERRORS as error:
            self.quality.note("node.status", name, Quality("failed", reason=describe_unexpected(f"node {name}", error)))
            return
        self.quality.note("node.status", name, Quality("ok", self._wall))
        self._status[name] = status

    def tasks(self, name: str, failed: list[dict[str, Any]], missing: str) -> None:
        """Add a node's failed tasks; without a privilege only the token's own are listed."""
        reason = f"Without {missing} on /nodes/{name} only the token's own tasks are listed." if missing else ""
        state = "forbidden" if missing else "ok"
        self.quality.note("tasks", name, Quality(state, self._wall, privilege=missing, reason=reason))
        sound = [reported for task in failed if (reported := conform(TaskReport, task)[0])]
        self.values["tasks"] += sound[: 500 - len(self.values["tasks"])]

    def lists(self, permissions: Permissions) -> None:
        """Add the list of guests if it is complete."""
        missing = permissions.missing_below("/vms", "VM.Audit")
        self._visible("guests", missing, "Guests may be missing from the list")
        if self._rows is not None and not self._complete_list:
            self.quality.note("guests", "", Quality("failed", self._wall, reason=_NO_GUEST_LOCATION))
        elif not missing and permissions.known and self._rows is not None:
            self._complete = facts.vmids(usage.of_type(self._rows, "lxc", "qemu"))
            own = [row for row in usage.of_type(self._rows, "lxc", "qemu") if row.get("node") == self.scope.node]
            self.values["guests"] = facts.vmids(own)
        unseen = permissions.missing_below("/storage", "Datastore.Audit")
        self._visible("storages", unseen, "Storages may be missing from the list")

    def usage(self, cache: SectionCache) -> None:
        """Add the usage of guests, nodes and storages."""
        reported, answers = self.scope.reported, self.scope.is_online
        for row in self.guest_rows():
            used = usage.guest(row, answers(str(row["node"])))
            subject = _subject(row)
            if not answers(subject.node):
                self.quality.note(sections.HOURS.name, subject.name, self._unknown(subject.node))
            elif sections.HOURS.fits(subject):
                used |= cache.get_fields(self.quality, sections.HOURS, subject)
            self._add("usage", GuestUsage, used, subject.name)
        rows = {str(row["node"]): row for row in usage.of_type(self._rows or [], "node")}
        for name in sorted(reported):
            row = rows.get(name, {"node": name})
            used = self._usage.get(name) or usage.node(row, self.scope.online.get(name))
            self._add("node_usage", NodeUsage, used, f"node/{name}")
        for row in usage.of_type(self._rows or [], "storage"):
            if row["node"] in reported:
                used = usage.storage(row, answers(str(row["node"])))
                self._add("storages", StorageReport, used, f"storage/{row['node']}/{row['storage']}")

    def nodes(self, cache: SectionCache, release: str) -> None:
        """Add the nodes that have changed."""
        votes = cache.get_fields(self.quality, sections.VOTES, _CLUSTER) if self._reports_cluster else {}
        guests = self._complete if self.scope.is_standalone else None
        for name in sorted(self.scope.reported):
            own = name == self.scope.node
            if not self.scope.is_online(name):
                self.quality.note("node.status", name, self._unknown(name))
                self.quality.note("tasks", name, self._unknown(name))
            entry = self.scope.nodes.get(name, {"name": name, "online": self.scope.is_online(name), "local": own})
            status = self._status.get(name, {})
            version = status.pop("pve_version", "") or (f"pve-manager/{release}" if own and release else "")
            body = {**facts.node_body(entry, version, guests), **status}
            if name in votes:
                body["votes"] = votes[name]
            body |= self._cached(cache, sections.NODE, Subject(name))
            if cache.was_tried(sections.ZFS_SNAPSHOTS, Subject(name)):  # only on a node with ZFS
                body |= self._cached(cache, [sections.ZFS_SNAPSHOTS], Subject(name))
            fitted = self._fit(NodeReport, body, f"node/{name}")
            if fitted is not None and self._delta.changed(f"node/{name}", fitted):
                self.values["nodes"].append(fitted)

    def cluster(self, cache: SectionCache) -> None:
        """Add cluster-wide data if this agent reports it."""
        if not self.scope.wide:
            return
        for section in sections.CLUSTER:
            reported, invalid = conform(InventoryReport, cache.get_fields(self.quality, section, _CLUSTER))
            self.values |= reported or {}
            if invalid:
                self.quality.note(section.name, "", Quality("failed", reason=describe_unexpected(section.name)))
        if self.scope.cluster is not None:
            identity = self._identity(cache, str(self.scope.cluster["name"]))
            if identity:
                self.values["members"] = sorted(self.scope.nodes)
                self.values["cluster"] = facts.cluster_body(self.scope.cluster, identity, self._complete)

    def guest(self, row: Entry, configs: Configs, cache: SectionCache, tasks: LastTasks) -> None:
        """Add a guest if it has changed; one that left its node during the cycle follows in the next one."""
        kind, vmid = str(row["type"]), int(row["vmid"])
        online = self.scope.is_online(str(row["node"]))
        conf, snapshots, line = configs.of(kind, vmid)
        if line is UNREAD and online:
            self.quality.note("guest.config", f"{kind}/{vmid}", line)
            return
        known = line if online or line.source == "pmxcfs" else line.not_queried(self._offline_reason(str(row["node"])))
        self.quality.note("guest.config", f"{kind}/{vmid}", known)
        body = facts.lxc_body(row, conf) if kind == "lxc" else facts.qemu_body(row, conf)
        body["status"] = usage.guest_status(row, online)
        body |= self._slow_data(row, snapshots, cache) | tasks.fields_of(vmid)
        if not self._delta.changed(f"{kind}/{vmid}", body):
            return  # it was checked when it was sent; the check costs more than the comparison
        fitted = self._fit(LxcReport if kind == "lxc" else QemuReport, body, f"{kind}/{vmid}")
        if fitted is None:
            self._delta.drop(f"{kind}/{vmid}")
        elif len(fitted) == len(body) or self._delta.changed(f"{kind}/{vmid}", fitted):
            self.values[kind].append(fitted)

    def mark_invalid(self) -> None:
        """Mark objects with invalid fields as incomplete."""
        for name, invalid in self._invalid.items():
            kind, _, rest = name.partition("/")
            section, resource = _MARKED.get(kind, ""), name if kind in {"lxc", "qemu"} else rest
            if section and self.quality.state(section, resource) == "ok":
                reason = f"{describe_unexpected(name)} Unknown of it: {', '.join(sorted(invalid))}."
                self.quality.note(section, resource, Quality("failed", self._wall, reason=reason[:1000]))

    def _add(self, part: str, record: type, body: dict[str, Any], name: str) -> None:
        fitted = self._fit(record, body, name)
        if fitted is not None:
            self.values[part].append(fitted)

    def _fit(self, record: type, body: dict[str, Any], name: str) -> dict[str, Any] | None:
        """Return an object without invalid fields, None if required ones are invalid; both are marked."""
        fitted, invalid = conform(record, body)
        if invalid:
            self._invalid.setdefault(name, set()).update(invalid)
        return fitted

    def _slow_data(self, row: Entry, snapshots: list[Any] | None, cache: SectionCache) -> dict[str, Any]:
        """Return the data of a guest that is read at longer intervals."""
        vmid, name = int(row["vmid"]), str(row["node"])
        subject = _subject(row)
        wanted = [section for section in sections.GUEST if section.fits(subject)]
        if snapshots is not None:
            wanted.remove(sections.SNAPSHOTS)
            self.quality.note("guest.snapshots", subject.name, Quality("ok", self._wall, "pmxcfs"))
        reported = self._cached(cache, wanted, subject)
        if snapshots is not None:
            reported["snapshots"] = snapshots
        host = Subject(name)
        shared = {section.name: self._shared(cache, section, host) for section in sections.SHARED}
        uncovered = self._shared(cache, sections.UNCOVERED, _CLUSTER)
        replication, newest = shared["guest.replication"], shared["guest.backup"]
        if replication is not None:
            reported["replication"] = replication.get(str(vmid), [])
        last = (newest or {}).get(subject.name) or (newest or {}).get(str(vmid)) or {}
        reported["backup"] = {
            "covered": None if uncovered is None else vmid not in uncovered["vmids"],
            "found": None if newest is None else bool(last),
            **last,
        }
        return reported

    def _cached(self, cache: SectionCache, wanted: Sequence[sections.Section], subject: Subject) -> dict[str, Any]:
        fields: dict[str, Any] = {}
        silent = self._offline_reason(subject.node)
        for section in wanted:
            fields |= cache.get_fields(self.quality, section, subject, silent=silent)
        return fields

    def _shared(self, cache: SectionCache, section: sections.Section, subject: Subject) -> dict[str, Any] | None:
        """Return data that is read once for all guests of a node, None if unknown."""
        key = section.name, subject.name
        if key not in self._read_once:
            reported = cache.get_fields(self.quality, section, subject, silent=self._offline_reason(subject.node))
            self._read_once[key] = reported if cache.has(section, subject) else None
        return self._read_once[key]

    def _offline_reason(self, node: str) -> str:
        """Return why a node cannot be queried now, else an empty text; the cluster always can."""
        return f"Node {node} is offline." if node and not self.scope.is_online(node) else ""

    def _unknown(self, node: str) -> Quality:
        return Quality("failed", reason=self._offline_reason(node))

    @property
    def _reports_cluster(self) -> bool:
        return self.scope.wide and self.scope.cluster is not None

    def _visible(self, section: str, missing: str, message: str) -> None:
        if self._rows is None:
            return
        reason = f"{message}: the API token lacks {missing} on parts of it (role PVEAuditor on / has it)."
        line = (
            Quality("forbidden", self._wall, privilege=missing, reason=reason) if missing else Quality("ok", self._wall)
        )
        self.quality.note(section, "", line)

    def _identity(self, cache: SectionCache, name: str) -> str:
        """Return the cluster's ID; empty as long as its certificates could not be read."""
        section, subject = sections.CERTIFICATES, Subject(self.scope.node)
        certificates = cache.get_fields(self.quality, section, subject).get("certificates")
        if certificates is None and cache.line(section, subject).state == "failed":
            return ""
        identity = facts.cluster_id(certificates or [])
        if not identity:
            self.quality.note("cluster.identity", "", Quality("failed", reason=_NO_CLUSTER_ID))
        return identity or name


def _subject(row: Entry) -> Subject:
    return Subject(str(row["node"]), str(row["type"]), int(row["vmid"]), row.get("status") == "running")
