"""Listening ports, and the tables that connections can exhaust."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds, Share, ratio
from nanny_ops.diagnosis.sources import proxy_routes
from nanny_ops.diagnosis.sources import socket_table as sockets
from nanny_ops.diagnosis.sources.control_groups import by_name
from nanny_ops.diagnosis.sources.counters import read_files
from nanny_ops.diagnosis.sources.last_good_state import is_comparison_lost, unchanged_for
from nanny_ops.diagnosis.sources.process_table import (
    descriptor_counts,
    identify,
    knows_all_processes,
    lasting,
    processes,
)
from nanny_ops.diagnosis.sources.question_focus import focus, is_named
from nanny_ops.diagnosis.sources.recent_logs import last_logged
from nanny_ops.diagnosis.sources.service_parts import upgrade_of
from nanny_ops.diagnosis.survey import Output, Survey, optional

#: Mail, DNS, pvedaemon, printing, databases and caches listen on loopback by default.
_LOCAL_BY_DEFAULT = {25, 53, 85, 631, 953, 2019, 3306, 5432, 6010, 6379, 11211, 27017, 61000}
_WEB_PORTS = {80, 443}
_SSH = 22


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
    #: The question has its number.
    named: bool = False
    #: A proxy on this machine passes requests to it, or may do so.
    proxied: bool | None = False
    #: It serves nobody: it has no proxy and no client, it is no port that is usually local, the question is about it,
    #: and either its package was just upgraded or the machine offers nothing else but SSH.
    unserved: bool = False
    #: The age of the first kept profile, if the port has had such addresses in all of them.
    unchanged_for: Seconds | None = None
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
    public = [measure for measure in measures if not measure.loopback_only and measure.port != _SSH]
    for measure in measures:
        measure.overflows, measure.new_overflows = after, after - before
        measure.named, measure.proxied = measure.port in ports, _is_proxied(survey, measure, public)
        used = measure.port in _LOCAL_BY_DEFAULT or measure.proxied or measure.local_clients or measure.port >= 32768
        sibling = any(other.process == measure.process for other in public)
        measure.unserved = measure.selected and not used and not sibling and (not public or bool(measure.upgrade))
        measure.unchanged_for = unchanged_for(survey, "port", f"tcp/{measure.port}")
        measure.unserved &= focus(survey).outage and measure.unchanged_for is None
        measure.unserved &= knows_all_processes(survey) and not is_comparison_lost(survey)
        if not specific:
            measure.selected = not used and not any(other.port in _WEB_PORTS for other in public)
        elif measure.port not in ports and any(m.process == measure.process and not m.loopback_only for m in measures):
            measure.selected = False  # the administrative port of a public server
        yield measure
    remote = {peer.port for peer in sockets.peers(survey) if not sockets.is_loopback(peer.address)}
    for port in sorted(ports - remote - {measure.port for measure in measures}):
        sockets.require_all_listening(survey)
        yield Listener(port=port, listening=False, named=True)


def _is_proxied(survey: Survey, measure: Listener, public: list[Listener]) -> bool | None:
    """Return whether a route leads to a port, or a web server or tunnel runs whose routes are unknown."""
    # Without the processes it is unknown which proxies run, so each that is configured may.
    routes = (proxy_routes.in_use if optional(processes, survey) else proxy_routes.configured)(survey).routes
    if any(port == measure.port for route in routes for _, port in route.servers):
        return True
    fronts = [other for other in public if other.port in _WEB_PORTS and other.process != measure.process]
    tunnels = {"cloudflared", "tailscaled", "frpc", "autossh", "stunnel4"}
    tunnel = any(process.name in tunnels for process in (optional(processes, survey) or {}).values())
    if tunnel or (fronts and not routes and measure.port not in _LOCAL_BY_DEFAULT):
        return True
    return False if proxy_routes.knows_all_routes(survey) else None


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
        selected=port in sockets.named_ports(survey) or any(is_named(survey, name) for name in names),
        local_clients=sum(
            p.count for p in sockets.peers(survey) if p.port == port and (p.state == sockets.ESTABLISHED or p.count > 5)
        ),
        queue=min(sum(socket.queue for socket in bound), sum(later)),
        idle=process is not None and all(a.cpu == b.cpu for a, b in lasting(survey) if b.name == process.name),
        upgrade=upgrade_of(survey, names[0]) if names else "",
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
