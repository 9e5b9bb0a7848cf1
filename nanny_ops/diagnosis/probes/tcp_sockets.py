"""Listening ports, and the tables that connections can exhaust."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Share, ratio
from nanny_ops.diagnosis.sources import socket_table as sockets
from nanny_ops.diagnosis.sources.control_groups import by_name
from nanny_ops.diagnosis.sources.counters import read_files
from nanny_ops.diagnosis.sources.process_table import descriptor_counts, identify, lasting, processes
from nanny_ops.diagnosis.sources.recent_logs import last_logged
from nanny_ops.diagnosis.sources.unit_table import is_named, upgrade_of
from nanny_ops.diagnosis.survey import Output, Survey, optional

#: Mail, DNS, pvedaemon, printing, databases and caches listen on loopback by default.
_LOCAL_BY_DEFAULT = {25, 53, 85, 631, 953, 2019, 3306, 5432, 6010, 6379, 11211, 27017, 61000}
_WEB_PORTS = {80, 443}


@dataclass(kw_only=True)
class Listener:
    """A TCP port; ``selected`` ones are those that the question names, or else those that look public."""

    port: int
    listening: bool = True
    addresses: str = ""
    process: str = ""
    unit: str = ""
    loopback_only: bool = False
    selected: bool = True
    local_clients: int = 0
    queue: int = 0
    #: No process of its program used the CPU between the readings.
    idle: bool = False
    overflows: int = 0
    new_overflows: int = 0
    upgrade: str = ""


@dataclass(kw_only=True)
class Connections:
    """Use of the connection tracking table, and of local ports towards the most frequent peer."""

    tracked: int | None
    tracking_used: Share | None
    peer: str
    count: int
    port_range: str
    ports_used: Share
    client: str
    error: str


def _overflows(output: Output) -> int:
    lines = output.findall(r"^TcpExt: (.*)$")
    return int(dict(zip(*(line.split() for line in lines), strict=True))["ListenOverflows"]) if lines else 0


def listeners(survey: Survey) -> Iterator[Listener]:
    """Measure each listening port, and each port in the question on which nothing listens."""
    counters = survey.twice("grep -s TcpExt /proc/net/netstat")
    measures = [_listener(survey, port) for port in sorted({socket.port for socket in sockets.listening(survey)})[:200]]
    before, after = map(_overflows, counters)
    ports = sockets.named_ports(survey)
    specific = bool(ports) or any(measure.selected for measure in measures)
    proxied = any(measure.port in _WEB_PORTS and not measure.loopback_only for measure in measures)
    for measure in measures:
        measure.overflows, measure.new_overflows = after, after - before
        if not specific:
            expected = measure.port in _LOCAL_BY_DEFAULT and not survey.mentions(["database", "db"])
            measure.selected = not (expected or proxied or measure.local_clients or measure.port >= 32768)
        elif measure.port not in ports and any(m.process == measure.process and not m.loopback_only for m in measures):
            measure.selected = False  # the administrative port of a public server
        yield measure
    remote = {peer.port for peer in sockets.peers(survey) if not sockets.is_loopback(peer.address)}
    for port in sorted(ports - remote - {measure.port for measure in measures}):
        yield Listener(port=port, listening=False)


def _listener(survey: Survey, port: int) -> Listener:
    bound = [socket for socket in sockets.listening(survey) if socket.port == port]
    pid = sockets.owners(survey).get(bound[0].inode)
    later = [socket.queue for socket in sockets.listening_later(survey) if socket.port == port]
    label, unit = identify(survey, pid)
    process = (optional(processes, survey) or {}).get(pid or 0)
    names = [name for name in (unit, process.program.rpartition(" ")[2] if process else "") if name]
    return Listener(
        port=port,
        addresses=" and ".join(dict.fromkeys(socket.address for socket in bound)),
        process=label or "An unidentified process",
        unit=unit,
        loopback_only=all(sockets.is_loopback(socket.address) for socket in bound),
        selected=any(is_named(survey, name) for name in (str(port), *names)),
        local_clients=sum(
            p.count for p in sockets.peers(survey) if p.port == port and (p.state == sockets.ESTABLISHED or p.count > 5)
        ),
        queue=min(sum(socket.queue for socket in bound), sum(later)),
        idle=process is not None and all(a.cpu == b.cpu for a, b in lasting(survey) if b.name == process.name),
        upgrade=upgrade_of(survey, names[0])[0] if names else "",
    )


def connections(survey: Survey) -> Iterator[Connections]:
    """Measure the tables; local ports are used up for each peer separately."""
    names = ("ipv4/ip_local_port_range", "netfilter/nf_conntrack_count", "netfilter/nf_conntrack_max")
    files = by_name(survey.run(read_files(f"/proc/sys/net/{name}" for name in names)).require(any_status=True).files())
    counts: Counter[str] = Counter()
    for entry in sockets.peers(survey):
        counts[sockets.endpoint(entry.address, entry.port)] += entry.count
    peer, count = next(iter(counts.most_common(1)), ("", 0))
    low, high = map(int, files["ip_local_port_range"].split())
    used = ratio(count, high - low + 1)
    tracked = int(files["nf_conntrack_count"]) if "nf_conntrack_max" in files else None
    yield Connections(
        tracked=tracked,
        tracking_used=None if tracked is None else ratio(tracked, int(files["nf_conntrack_max"])),
        peer=peer,
        count=count,
        port_range=f"{low}-{high}",
        ports_used=used,
        client=_client(survey, count) if used >= 0.8 else "",
        error=last_logged(survey, "cannot assign requested address|EADDRNOTAVAIL"),
    )


def _client(survey: Survey, connections: int) -> str:
    """Return a process that has enough descriptors to hold most of the connections, and is not their server."""
    counts = descriptor_counts(survey)
    clients = [pid for pid in counts if counts[pid] > connections / 2 and pid not in sockets.owners(survey).values()]
    return identify(survey, max(clients, key=counts.__getitem__, default=None))[0]


PROBES = (
    Probe("listener", "listening ports", Listener, listeners, absent="no conflict and no full queue"),
    Probe("connections", "connection tables", Connections, connections, normal="{ports_used} of local ports used"),
)
