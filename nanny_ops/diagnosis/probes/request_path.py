"""Follow a request from a proxy to the server behind it, and on to PHP and PostgreSQL, by their configuration.

``nginx -T`` and ``apache2ctl -S`` create PID files, log files and folders as root. These commands therefore run only
if the server is running and has already created those files.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from nanny_ops.diagnosis.measure import Probe
from nanny_ops.diagnosis.sources import local_servers, proxy_routes
from nanny_ops.diagnosis.sources import socket_table as sockets
from nanny_ops.diagnosis.sources.counters import extract, known_time
from nanny_ops.diagnosis.sources.local_servers import written
from nanny_ops.diagnosis.sources.named_objects import is_plain
from nanny_ops.diagnosis.sources.process_table import identify
from nanny_ops.diagnosis.sources.proxy_routes import Route
from nanny_ops.diagnosis.sources.question_focus import focus, is_dead, question_words, site_words
from nanny_ops.diagnosis.sources.recent_logs import logged
from nanny_ops.diagnosis.sources.unit_table import installed, is_failing, is_stopped, is_system, stem
from nanny_ops.diagnosis.sources.wrong_answers import judged
from nanny_ops.diagnosis.survey import Output, Survey, optional

MAX_ROUTES = 40
#: Of an access log, only the time and the status of a failed request are read.
_REQUEST = r'[0-9]{2}/[A-Z][a-z]{2}/[0-9:]+ [+-][0-9]{4}|HTTP/[0-9.]+" (5[0-9][0-9]|413) '
#: PHP's extensions for the databases on these ports.
_DRIVERS = {3306: ("MySQL", "mysql"), 5432: ("PostgreSQL", "pgsql")}


@dataclass(kw_only=True)
class Upstream:
    """A server on this machine to which a proxy passes requests."""

    proxy: str
    unit: str
    site: str
    file: str
    directive: str
    peer: str
    listening: bool
    #: The question names its site; or it is about a site or about nothing else, and no server of the proxy listens.
    concerned: bool = False
    named: bool = False
    #: What listens in its place.
    instead: str = ""
    #: The unit that is to serve it and does not run, and whether that has failed.
    server: str = ""
    server_failed: bool = False
    #: Ports and stopped units that nothing ties to it.
    other_ports: str = ""
    stopped_units: str = ""
    #: Units that the question is about and that have failed.
    failed_units: str = ""
    error: str = ""


@dataclass(kw_only=True)
class WebServer:
    """A running proxy, as its own listing and its access log describe it."""

    proxy: str
    unit: str
    sites: str
    concerned: bool
    #: Why it rejects the configuration on disk.
    error: str = ""
    #: A document root with an index.php that no module and no handler executes.
    unhandled_php: str = ""
    php_pools: str = ""
    #: A database that runs here, and the version of PHP that has no extension for it.
    missing_driver: str = ""
    #: Statuses of 500 and above, and 413, among the last 50 requests, in the last hour.
    failed_requests: str = ""


@dataclass(kw_only=True)
class Cluster:
    """A PostgreSQL cluster of Debian's tools; ``others`` describes the rest."""

    cluster: str
    port: int
    status: str
    online: bool
    others: str
    other_online: bool
    concerned: bool
    named: bool


def upstreams(survey: Survey) -> Iterator[Upstream]:
    """Measure the local servers of the proxies that run, each once."""
    asked, routes = focus(survey), proxy_routes.in_use(survey).routes
    local = [route for route in routes if all(local_servers.is_local(survey, server) for server in route.servers)]
    local.sort(key=lambda route: not _is_named(survey, route))
    distinct = list({route.servers: route for route in reversed(local)}.values())[::-1][:MAX_ROUTES]
    unbound = [route for route in distinct if is_dead(survey, route)]
    # The file may be a link to a socket, or a socket of a container, which /proc/net/unix does not show.
    paths = [path for route in unbound for path, port in route.servers if not port and is_plain(path)]
    present = (
        survey.run(f"stat -L -c '%F %n' {' '.join(paths)}").require_whole().findall(r"^socket (.*)$") if paths else []
    )
    dead = [route for route in unbound if not {path for path, _ in route.servers} & set(present)]
    for route in distinct:
        measure = Upstream(
            proxy=route.proxy,
            unit=_unit(survey, route.proxy),
            site=next(iter(route.names), "the default site"),
            file=route.file,
            directive=route.directive,
            peer=", ".join(map(written, route.servers)),
            listening=route not in dead,
            named=_is_named(survey, route),
        )
        if route in dead:
            every = {other.servers for other in routes} == {other.servers for other in dead}
            measure.concerned = measure.named or (every and (asked.web or asked.open))
            _explain(survey, route, measure)
        yield measure


def _is_named(survey: Survey, route: Route) -> bool:
    ports = {port for _, port in route.servers}
    return bool(site_words(route.names, route.file) & question_words(survey) or ports & focus(survey).ports)


def _unit(survey: Survey, proxy: str) -> str:
    return next((name for name in installed(survey) if stem(name) in proxy_routes.PROGRAMS[proxy]), "")


def _explain(survey: Survey, route: Route, measure: Upstream) -> None:
    address = route.servers[0]
    php = bool(re.search("fastcgi|fcgi", route.directive))
    measure.instead = ", ".join(map(written, local_servers.instead(survey, address, php=php)))
    if server := local_servers.idle_server(survey, address, route.names):
        measure.server, measure.server_failed = server["Id"], is_failing(server)
    lines = logged(survey, f"{re.escape(address[0]) if not address[1] else f':{address[1]}'}\\b")
    measure.error = next((str(line) for line in lines if (line.age or 0) <= 600), "")
    measure.concerned |= bool(measure.error) and (
        focus(survey).open or (focus(survey).web and not focus(survey).routes)
    )
    measure.concerned |= any(
        visit.concerned and visit.dead_end and visit.dead_end in route.servers
        for visit in optional(judged, survey) or []
    )
    if not measure.instead and not measure.server:
        failed = [name for name in focus(survey).units if is_failing(installed(survey)[name])]
        measure.failed_units = ", ".join(failed)
        measure.other_ports = ", ".join(_unrouted(survey)[:3])
        idle = [unit["Id"] for unit in installed(survey).values() if is_stopped(unit) or is_failing(unit)]
        measure.stopped_units = ", ".join(name for name in idle if not is_system(name))


def _unrouted(survey: Survey) -> list[str]:
    """Describe the listeners of applications to which no route leads."""
    routed = {port for route in proxy_routes.in_use(survey).routes for _, port in route.servers}
    ignored = {80, 443, *routed, *local_servers.USUAL_PORTS}
    spare = {socket.port: socket for socket in sockets.listening(survey) if socket.port not in ignored}
    owners = {port: identify(survey, sockets.owners(survey).get(socket.inode)) for port, socket in spare.items()}
    return [
        f"{label or 'a process'} on {sockets.endpoint(spare[port].address, port)}"
        for port, (label, unit) in owners.items()
        if not is_system(unit)
    ]


def web_servers(survey: Survey) -> Iterator[WebServer]:
    """Measure nginx and Apache."""
    asked, running = focus(survey), proxy_routes.running(survey)
    logs = {"nginx": "/var/log/nginx/*access.log", "Apache": "/var/log/apache2/*access.log /var/log/httpd/*access_log"}
    statuses = {
        proxy: survey.run(f"""tail -q -n 50 {files} | grep -a -o -E '{_REQUEST}'""")
        for proxy, files in logs.items()
        if proxy in running
    }
    extensions = survey.run("ls -d /etc/php/*/fpm/conf.d/* /etc/php/*/apache2/conf.d/*") if statuses else None
    for proxy, output in statuses.items():
        listing = proxy_routes.listing(survey, "nginx -T" if proxy == "nginx" else "apache2ctl -S")
        names = [name for site in proxy_routes.in_use(survey).sites if site.proxy == proxy for name in site.names]
        failed = _failed_lately(survey, output)
        yield WebServer(
            proxy=proxy,
            unit=_unit(survey, proxy),
            sites=", ".join(dict.fromkeys(listing.findall(r"(?:namevhost|alias) (\S+)") + names)) or "its default site",
            concerned=asked.web or asked.open,
            error=extract(r"(\[emerg\] .*)|^(?:\S+: )?(Syntax error .*:\n.*|Syntax error .*)", listing.text),
            unhandled_php=_unhandled_php(survey) if proxy == "Apache" else "",
            php_pools=local_servers.live_pools(survey),
            missing_driver=_missing_driver(survey, extensions.lines if extensions else []),
            failed_requests=", ".join(f"{failed.count(status)} with {status}" for status in sorted(set(failed))),
        )


def _failed_lately(survey: Survey, output: Output) -> list[str]:
    entries = output.findall(r'^(\S+ [+-]\d{4})\nHTTP/\S+" (\d+)')
    times = [(datetime.strptime(time, "%d/%b/%Y:%H:%M:%S %z").timestamp(), status) for time, status in entries]
    return [status for time, status in times if (known_time(survey) or 0) - time < 3600]


def _unhandled_php(survey: Survey) -> str:
    """Return a document root of Apache whose index.php would be sent as text."""
    for option in ("-S", "-M"):
        survey.run(f"apache2ctl {option}")
    sites = [site for site in proxy_routes.configured(survey).sites if site.proxy == "Apache"]
    roots = [root for site in sites for root in (site.root, *site.aliases) if is_plain(root)][:10]
    pages = survey.run(f"ls {' '.join(f'{root}/index.php' for root in roots)}") if roots else None
    loaded = " ".join(proxy_routes.listing(survey, "apache2ctl -M").findall(r"^ *(\w+)_module "))
    passed = any(re.search("fcgi|unix:", text) for site in sites for text in site.directives) and "fcgi" in loaded
    if not pages or not loaded or passed or re.search(r"php|fcgid|actions|fastcgi", loaded):
        return ""
    return extract(r"^(/\S+)/index\.php$", pages.text)


def _missing_driver(survey: Survey, extensions: list[str]) -> str:
    versions = {path.split("/")[3] for path in extensions if re.match(r"/etc/php/[\d.]+/", path)}
    newest = max(versions, key=lambda version: [int(part) for part in re.findall(r"\d+", version)], default="")
    own = " ".join(path for path in extensions if path.startswith(f"/etc/php/{newest}/"))
    ports = {socket.port for socket in sockets.listening(survey)}
    lacking = [name for port, (name, driver) in _DRIVERS.items() if newest and port in ports and driver not in own]
    return f"PHP {newest} has no extension for {' or '.join(lacking)}" if lacking else ""


def clusters(survey: Survey) -> Iterator[Cluster]:
    """Measure the clusters; after an upgrade of the distribution there are usually two."""
    if not any(stem(name) == "postgresql" for name in installed(survey)):
        return
    output = survey.run("pg_lsclusters -h")
    rows = [] if output.missing else output.require().findall(r"^([\d.]+) +(\S+) +(\d+) +(\S+)")
    asked = focus(survey)
    for row in rows:
        others = [other for other in rows if other != row]
        yield Cluster(
            cluster=f"{row[0]}/{row[1]}",
            port=int(row[2]),
            status=row[3],
            online=row[3].startswith("online"),
            others=", ".join(f"{version}/{name} is {status} on port {port}" for version, name, port, status in others),
            other_online=any(other[3].startswith("online") for other in others),
            concerned=asked.open or asked.web or asked.covers("postgresql") or "postgresql.service" in asked.unused,
            named=asked.covers("postgresql"),
        )


PROBES = (
    Probe(
        "upstream",
        "web requests",
        Upstream,
        upstreams,
        normal="{proxy} passes {site} to {peer}, which listens",
        is_failure=lambda row: not row["listening"],
    ),
    Probe("web_server", "web requests", WebServer, web_servers, normal="{proxy} serves {sites}"),
    Probe(
        "cluster",
        "PostgreSQL clusters",
        Cluster,
        clusters,
        normal="{cluster} is {status} on port {port}",
        is_failure=lambda row: not (row["online"] or row["other_online"]),
    ),
)
