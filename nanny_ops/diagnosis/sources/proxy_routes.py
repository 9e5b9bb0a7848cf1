"""Read where nginx, Apache, HAProxy and Caddy send requests, and where PHP-FPM waits for them.

Only the directives for addresses leave the target, and of a URL only its host and port.
"""

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, field

from nanny_ops.diagnosis.catalogue.listings import NGINX_DIRECTIVES
from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.sources.process_table import processes
from nanny_ops.diagnosis.survey import Output, Survey, optional, shared

#: A host and a port, or the path of a Unix socket and 0.
Address = tuple[str, int]
#: The names of each proxy's processes and units.
PROGRAMS = {"nginx": ("nginx",), "Apache": ("apache2", "httpd"), "HAProxy": ("haproxy",), "Caddy": ("caddy",)}
_APACHE = (
    r'^\s*(.VirtualHost|Server(Name|Alias)\s.*|(DocumentRoot|Alias)\s.*|(Add|Set)Handler\s+"?(application|fcgid|php)\S*)'
    r'|^\s*(ProxyPass|ProxyPassMatch|SetHandler|BalancerMember)\s+(\S+\s+)?"?(proxy:)?(unix:[^|"]+|[a-z0-9]+://[^/" ]+)'
)
_CADDY = r"^[^ #{}]+[^#{]*[{]|^\s*(reverse_proxy|php_fastcgi)\s[^{#]*"
_FILES = {
    "nginx": (NGINX_DIRECTIVES, "/etc/nginx/nginx.conf /etc/nginx/sites-enabled/* /etc/nginx/*.d/*.conf"),
    "Apache": (_APACHE, "/etc/apache2/sites-enabled/*.conf /etc/apache2/conf[-.]*d/*.conf /etc/httpd/conf.d/*.conf"),
    "HAProxy": (r"^(backend|listen)\s+\S+|^\s*server\s+\S+\s+\S+", "/etc/haproxy/haproxy.cfg"),
    "Caddy": (_CADDY, "/etc/caddy/Caddyfile"),
}
_POOLS = r"grep -s -H -E '^listen\s*=' /etc/php/*/fpm/pool.d/*.conf /etc/php*/php-fpm.d/*.conf /etc/php-fpm.d/*.conf"
_DEFAULT_PORTS = {"http": 80, "https": 443, "ws": 80, "wss": 443, "ajp": 8009}


@dataclass(frozen=True)
class Route:
    """A directive that passes requests on; any of its ``servers`` may answer."""

    proxy: str
    file: str
    directive: str
    servers: tuple[Address, ...]
    #: The host names of its site, and the name of its group of servers.
    names: tuple[str, ...] = ()


@dataclass
class Site:
    """A virtual host."""

    proxy: str
    file: str
    names: list[str] = field(default_factory=list)
    root: str = ""
    #: Further folders that it serves.
    aliases: list[str] = field(default_factory=list)
    #: Directives that pass requests on or name a handler.
    directives: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Configuration:
    """The sites and routes of some proxies."""

    sites: list[Site]
    routes: list[Route]


def address_in(text: str) -> Address | None:
    """Parse an address as these programs write it; None if it has a variable or no port."""
    if "$" in text or "{" in text:
        return None
    if path := extract(r"^(?:\w+://|proxy:)?(?:unix[:@/])?(/[\w@.+/-]+)", text):
        return re.sub(r"^/var/run/", "/run/", path), 0
    found = re.fullmatch(r"(?:proxy:)?(?:(\w+)://)?(?:\S*@)?(\[[\da-f:]+\]|[\w.-]*)(?::(\d{1,5}))?", text)
    port = int(found[3] or _DEFAULT_PORTS.get(found[1], 0)) if found else 0
    return (found[2].strip("[]") or "localhost", port) if found and port else None


def _read(survey: Survey, proxy: str) -> Output:
    expression, files = _FILES[proxy]
    case = "-i " if proxy == "Apache" else ""
    return survey.run(f"grep -s -H -o {case}-E {shlex.quote(expression)} {files} | grep -v '^[^:]*:#'")


@shared
def configured(survey: Survey) -> Configuration:
    """Return what the files in the usual places say, whether or not the proxies run."""
    outputs = {proxy: _read(survey, proxy) for proxy in _FILES}
    survey.run(_POOLS)
    return _parse({proxy: output.findall(r"^(/[^:\n]*):(.*)$") for proxy, output in outputs.items()})


@shared
def in_use(survey: Survey) -> Configuration:
    """Return the configuration of the proxies that run; for nginx its own listing, which follows every include."""
    lines = {proxy: _read(survey, proxy).findall(r"^(/[^:\n]*):(.*)$") for proxy in running(survey)}
    if "nginx" in lines:
        parts = re.split(r"(?m)^# configuration file (.*):$", listing(survey, "nginx -T").text)
        dumped = [
            (file, line) for file, text in zip(parts[1::2], parts[2::2], strict=True) for line in text.split("\n")
        ]
        lines["nginx"] = dumped or lines["nginx"]
    return _parse(lines)


def knows_all_routes(survey: Survey) -> bool:
    """Return whether the files of all proxies were read to their end."""
    return all(_read(survey, proxy).whole for proxy in _FILES)


@shared
def running(survey: Survey) -> list[str]:
    """Return the proxies that have a process, leaving out those in guests and in Docker's containers."""
    table = (optional(processes, survey) or {}).values()
    names = {process.name for process in table if not re.search("/lxc[/.]|docker|libpod", process.group)}
    return [proxy for proxy, programs in PROGRAMS.items() if names & set(programs)]


def listing(survey: Survey, command: str) -> Output:
    """Request a proxy's own listing, and record it as unchecked if the agent does not run it."""
    output = survey.run(command)
    if not output.ran:
        survey.gaps.append(("web requests", f"{command}: {output.failure}"))
    return output


def pools(survey: Survey) -> dict[Address, str]:
    """Return the file of each pool of PHP-FPM by the address on which it is to listen."""
    entries = survey.run(_POOLS).findall(r"^(/[^:\n]*):listen\s*=\s*['\"]?([^\s;'\"]+)")
    addresses = [(address_in(f":{text}" if text.isdecimal() else text), file) for file, text in entries]
    return {address: file for address, file in addresses if address}


def _parse(lines: dict[str, list[tuple[str, str]]]) -> Configuration:
    sites, routes = [], []
    for proxy, found in lines.items():
        statements = [(file, words) for file, line in found if (words := re.findall(r"""[^\s;{}"',]+""", line))]
        groups = _groups(statements) if proxy == "nginx" else {}
        own = list(_sites(proxy, statements))
        sites += own
        routes += [route for site in own for route in _routes(site, groups)]
    return Configuration(sites, list(dict.fromkeys(routes)))


def _groups(statements: list[tuple[str, list[str]]]) -> dict[str, list[str]]:
    """Return the servers of each of nginx's upstream blocks."""
    groups: dict[str, list[str]] = {}
    members: list[str] = []
    for _, (name, *values) in statements:
        if name == "upstream" and values:
            members = groups.setdefault(values[0], [])
        elif name == "server":
            members += values[:1]
    return groups


def _sites(proxy: str, statements: list[tuple[str, list[str]]]) -> Iterator[Site]:
    site = Site(proxy, "")
    for file, words in statements:
        name, values = words[0].lower(), words[1:]
        passes = bool(re.search(r"_pass$|^proxypass|handler$|member$|^reverse_proxy$|^php_fastcgi$", name))
        heading = name in {"backend", "listen"} if proxy == "HAProxy" else proxy == "Caddy" and not passes
        if file != site.file or heading or words == ["server"] or name == "<virtualhost":
            yield from [site] if site.file else []
            site = Site(proxy, file)
        if heading or name in {"server_name", "servername", "serveralias"}:
            site.names += [word.lower() for word in (words if proxy == "Caddy" else values) if word != "_"]
        elif name in {"root", "documentroot"} and values:
            site.root = site.root or values[0]
        elif name == "alias":
            site.aliases += values[-1:]
        elif values and (passes or (proxy, name) == ("HAProxy", "server")):
            site.directives.append(" ".join(words))
    yield from [site] if site.file else []


def _routes(site: Site, groups: dict[str, list[str]]) -> Iterator[Route]:
    balanced = [text for text in site.directives if text.lower().startswith(("server ", "balancermember "))]
    for directive in [text for text in site.directives if text not in balanced] + balanced[:1]:
        words = directive.split()
        group = words[-1].rpartition("://")[2]
        if directive in balanced:
            targets = [text.split()[-1] for text in balanced]
        elif site.proxy == "Caddy":
            targets = [word for word in words[1:] if word[0] not in "/@*"]
        else:
            targets = [f"http://{member}" for member in groups[group]] if group in groups else words[-1:]
        servers = [address for target in targets if (address := address_in(target))]
        if servers and len(servers) == len(targets):
            names = (*site.names, *([group] if group in groups else []))
            yield Route(site.proxy, site.file, directive, tuple(servers), names)
