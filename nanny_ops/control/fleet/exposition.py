"""Metrics of the fleet for Prometheus, named and labelled as by prometheus-pve-exporter, so that its dashboards work.

``id`` is the object's id in Proxmox VE (``lxc/101``, ``node/pve1``, ``storage/pve1/local``, ``cluster/lab``). The extra
label ``cluster`` distinguishes equal ids of different clusters. Of states (lock, HA) only the current one is exported.
Objects in an unknown state are not up and have no readings; ``nanny_pve_unknown`` lists them. The text is written
directly, since the registry of prometheus_client takes ten times as long for 1,000 guests.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

import msgspec

from nanny_ops.control.fleet import series
from nanny_ops.control.fleet.fleet import Fleet, GuestReading, split_tags

HELP: dict[str, str] = {
    "pve_up": "Whether a cluster is quorate, a node online, a guest running, a storage available; 0 where unknown.",
    "pve_cluster_info": "A cluster.",
    "pve_node_info": "A node.",
    "pve_version_info": "The release of Proxmox VE on a node.",
    "pve_guest_info": "A guest.",
    "pve_storage_info": "A storage on a node.",
    "pve_storage_shared": "Whether a storage is shared.",
    "pve_lock_state": "The lock that is held on a guest.",
    "pve_ha_state": "The state of a guest that high availability manages.",
    "pve_onboot_status": "Whether a guest starts with its node.",
    "pve_cpu_usage_ratio": "CPU usage as a fraction of all CPUs, 0 to 1.",
    "pve_cpu_usage_limit": "Number of CPUs.",
    "pve_memory_usage_bytes": "Used memory in bytes.",
    "pve_memory_size_bytes": "Memory size in bytes.",
    "pve_disk_usage_bytes": "Used disk space in bytes.",
    "pve_disk_size_bytes": "Disk size in bytes.",
    "pve_uptime_seconds": "Uptime in seconds.",
    "pve_network_receive_bytes": "Bytes received since the start.",
    "pve_network_transmit_bytes": "Bytes sent since the start.",
    "pve_disk_read_bytes": "Bytes read since the start.",
    "pve_disk_write_bytes": "Bytes written since the start.",
    "pve_network_receive_bytes_total": "Bytes received since the start.",
    "pve_network_transmit_bytes_total": "Bytes sent since the start.",
    "pve_disk_read_bytes_total": "Bytes read since the start.",
    "pve_disk_written_bytes_total": "Bytes written since the start.",
    "pve_replication_info": "A replication job.",
    "pve_replication_last_sync_timestamp_seconds": "Last successful run of a replication job, as a Unix timestamp.",
    "pve_replication_next_sync_timestamp_seconds": "Next run of a replication job, as a Unix timestamp.",
    "pve_replication_failed_syncs": "Failures in a row of a replication job.",
    "pve_not_backed_up_info": "A guest that no backup job covers.",
    "pve_not_backed_up_total": "Number of guests of a cluster that no backup job covers, as far as known.",
    "nanny_node_resting": "A node that is paused after repeated failures; tasks of rollouts wait.",
    "nanny_pve_unknown": "An object whose state is unknown, since no agent reports it.",
    "nanny_pve_age_seconds": "Seconds since a cluster, node, guest or storage was last reported.",
}
#: Names of metrics by reading.
READINGS: dict[str, tuple[str, ...]] = {
    "cpu": ("pve_cpu_usage_ratio",),
    "cpus": ("pve_cpu_usage_limit",),
    "mem": ("pve_memory_usage_bytes",),
    "maxmem": ("pve_memory_size_bytes",),
    "disk": ("pve_disk_usage_bytes",),
    "maxdisk": ("pve_disk_size_bytes",),
    "uptime": ("pve_uptime_seconds",),
    "netin": ("pve_network_receive_bytes", "pve_network_receive_bytes_total"),
    "netout": ("pve_network_transmit_bytes", "pve_network_transmit_bytes_total"),
    "diskread": ("pve_disk_read_bytes", "pve_disk_read_bytes_total"),
    "diskwrite": ("pve_disk_write_bytes", "pve_disk_written_bytes_total"),
}
Row = Mapping[str, Any]


@dataclass
class Page:
    """Sample lines by metric name, each starting at its first label."""

    lines: dict[str, list[str]] = field(default_factory=lambda: {name: [] for name in HELP})
    #: Readings that are not formatted yet, by their names: the start of each object's lines, and its values.
    _readings: defaultdict[tuple[str, ...], list[tuple[str | float, ...]]] = field(
        default_factory=lambda: defaultdict(list)
    )

    def add(self, metric: str, value: int, labels: str, /, **more: str) -> None:
        """Add one sample; ``labels`` are the object's common labels, formatted by :func:`written`."""
        if more:
            labels = f"{labels},{written(**more)}"
        self.lines[metric].append(f"{labels}}} {value}")

    def add_readings(self, row: series.Row, labels: str) -> None:
        """Add a sample for each known value that has a metric."""
        self._readings[row[0]].append((f"{labels}}} ", *row[1]))

    def text(self) -> bytes:
        """Return the page in the text format 0.0.4."""
        self._format_readings()
        return b"".join(block.encode() for block in self._blocks())

    def _format_readings(self) -> None:
        while self._readings:
            keys, rows = self._readings.popitem()
            starts, *columns = zip(*rows, strict=True)
            for key, column in zip(keys, columns, strict=True):
                lines = [start + text for start, text in zip(starts, _numbers(column), strict=True) if text != "null"]
                for name in READINGS.get(key, ()):
                    self.lines[name] += lines

    def _blocks(self) -> Iterator[str]:
        for name, lines in self.lines.items():
            if lines:
                kind = "counter" if name.endswith("bytes_total") else "gauge"
                yield f"# HELP {name} {HELP[name]}\n# TYPE {name} {kind}\n{name}{{"
                yield f"\n{name}{{".join(lines)
                yield "\n"


def _numbers(values: Sequence[float]) -> list[str]:
    """Format numbers in one call, whole ones without a fraction; NaN becomes ``null``."""
    return f"{msgspec.json.encode(values)[1:-1].decode()},".replace(".0,", ",").split(",")[:-1]


def written(**labels: str) -> str:
    """Format labels; their values may contain any character."""
    return ",".join([f'{key}="{_escape(text)}"' for key, text in labels.items()])


@lru_cache(maxsize=4096)  # guests share their cluster, node and tags
def _placement(home: str, node: str, tags: str) -> tuple[str, str, str]:
    return written(cluster=home), written(node=node), written(tags=";".join(sorted(split_tags(tags))))


def _escape(text: str) -> str:
    return text.replace("\\", r"\\").replace('"', r"\"").replace("\n", r"\n")


def exposition(fleet: Fleet, resting: Collection[tuple[str, str]] = ()) -> bytes:
    """Return the metrics of a fleet; ``resting`` has nodes by scope and name."""
    page, homes = Page(), ClusterLabels(fleet)
    for row in fleet.clusters:
        _cluster(page, row, homes.of(row))
    for row in fleet.nodes:
        _node(page, row, homes.of(row), fleet.bodies.get(row["id"], {}))
        if (_scope(row), row["name"]) in resting:
            page.add("nanny_node_resting", 1, written(id=f"node/{row['name']}", cluster=homes.of(row)))
    uncovered: Counter[str] = Counter()
    for reading in fleet.guests:
        home, body = homes.of_guest(reading), reading.guest.exported()
        _guest(page, reading, home, body)
        if (covered := (body.get("backup") or {}).get("covered")) is not None:
            uncovered[home] += not covered
    for row in fleet.storages:
        _storage(page, row, homes.of(row))
    for home, number in uncovered.items():
        page.add("pve_not_backed_up_total", number, written(id=homes.id_of(home), cluster=home))
    return page.text()


class ClusterLabels:
    """Values of the label ``cluster``: the name of the cluster, or of the node outside clusters.

    Equal names get our id as suffix, since Prometheus rejects a page with two equal series.
    """

    def __init__(self, fleet: Fleet) -> None:
        """Collect all names."""
        self._names = {_scope(row): row["cluster_name"] for row in fleet.clusters}
        for row in fleet.nodes:
            self._names.setdefault(_scope(row), row["cluster_name"] or row["name"])
        self._counts = Counter(self._names.values())
        self._plain = {self.of(row): str(row["cluster_name"]) for row in fleet.clusters}

    def of(self, row: Row) -> str:
        """Return the label of a cluster, node or storage."""
        return self._label(_scope(row), row["cluster_name"] or row.get("node"))

    def of_guest(self, reading: GuestReading) -> str:
        """Return the label of a guest."""
        guest = reading.guest
        return self._label(guest.cluster_pk or guest.reported_by, reading.cluster_name or guest.node)

    def id_of(self, home: str) -> str:
        """Return the label ``id`` that a cluster's other samples have."""
        return f"cluster/{self._plain.get(home, home)}"

    def _label(self, scope: str, fallback: str | None) -> str:
        name = self._names.get(scope) or fallback or scope
        return f"{name} ({scope})" if self._counts[name] > 1 else str(name)


def _scope(row: Row) -> str:
    return str(row["id"] if "cluster_id" in row else row["cluster"] or row["agent_id"])


def _cluster(page: Page, row: Row, home: str) -> None:
    labels = written(id=f"cluster/{row['cluster_name']}", cluster=home)
    _state(page, row["status"], row["freshness_seconds"], labels, up=row["status"] == "quorate")
    info = {key: str(row[key]) for key in ("nodes", "quorate", "version")}
    page.add("pve_cluster_info", 1, labels, **info)


def _node(page: Page, row: Row, home: str, body: Row) -> None:
    labels = written(id=f"node/{row['name']}", cluster=home)
    _state(page, row["status"], row["freshness_seconds"], labels, up=row["status"] == "online")
    level, number = str(body.get("level") or ""), str(body.get("node_id", ""))
    page.add("pve_node_info", 1, labels, level=level, name=row["name"], nodeid=number)
    if row["pve_version"]:
        _, _, rest = row["pve_version"].partition("/")
        version, _, repoid = (rest or row["pve_version"]).partition("/")
        release = ".".join(version.split(".")[:2])
        page.add("pve_version_info", 1, labels, release=release, repoid=repoid, version=version)
    if row["status"] == "online" and row["usage"]:
        page.add_readings((tuple(row["usage"]), tuple(row["usage"].values())), labels)


def _guest(page: Page, reading: GuestReading, home: str, body: Row) -> None:
    guest, _, status, age, usage = reading
    node, kind, key = guest.node, guest.kind, f"{guest.kind}/{guest.vmid}"
    cluster_label, node_label, tags_label = _placement(home, node, guest.tags)
    labels = f'id="{key}",{cluster_label}'
    _state(page, status, age, labels, up=status == "running")
    placed = f"{labels},{node_label}"
    info = f'name="{_escape(guest.name)}",type="{kind}",template="{1 if guest.template else 0}",{tags_label}'
    page.lines["pve_guest_info"].append(f"{placed},{info}}} 1")
    if guest.lock:
        page.add("pve_lock_state", 1, labels, state=guest.lock)
    if body.get("ha_state"):
        page.add("pve_ha_state", 1, labels, state=str(body["ha_state"]))
    if body.get("onboot") is not None:
        page.add("pve_onboot_status", int(bool(body["onboot"])), f'{placed},type="{kind}"')
    if (body.get("backup") or {}).get("covered") is False:
        page.add("pve_not_backed_up_info", 1, labels)
    for job in body.get("replication") or []:
        _replication(page, job, home, key, node)
    if status != "unknown" and usage is not None:
        page.add_readings(usage, labels)


def _replication(page: Page, job: Row, home: str, guest: str, node: str) -> None:
    labels = written(id=str(job.get("id", "")), cluster=home)
    target = f"node/{job.get('target', '')}"
    page.add("pve_replication_info", 1, labels, type="local", source=f"node/{node}", target=target, guest=guest)
    for key, name in (
        ("last_sync", "pve_replication_last_sync_timestamp_seconds"),
        ("next_sync", "pve_replication_next_sync_timestamp_seconds"),
        ("fail_count", "pve_replication_failed_syncs"),
    ):
        if isinstance(value := job.get(key), int):
            page.add(name, int(value), labels)


def _storage(page: Page, row: Row, home: str) -> None:
    labels = written(id=f"storage/{row['node']}/{row['name']}", cluster=home)
    _state(page, row["status"], row["freshness_seconds"], labels, up=row["status"] in {"available", "active"})
    info = {"node": row["node"], "storage": row["name"], "plugintype": row["kind"]}
    page.add("pve_storage_info", 1, labels, **info, content=",".join(row["content"]))
    page.add("pve_storage_shared", int(row["shared"]), labels)
    if row["status"] != "unknown":
        for key, name in (("used", "pve_disk_usage_bytes"), ("total", "pve_disk_size_bytes")):
            if row[key] is not None:
                page.add(name, row[key], labels)


def _state(page: Page, status: str, age: int, labels: str, *, up: bool) -> None:
    page.lines["pve_up"].append(f"{labels}}} {1 if up else 0}")
    page.lines["nanny_pve_age_seconds"].append(f"{labels}}} {age}")
    if status == "unknown":
        page.add("nanny_pve_unknown", 1, labels)
