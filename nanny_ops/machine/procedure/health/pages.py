"""Which pages of a target are fetched without any configuration, and whether an answer is worse than before.

Asking must do no harm, since some servers count a stray request as a failed login or print it. So nothing but a plain
``GET /`` is sent, and only to what is known to speak HTTP.
"""

import re
from dataclasses import dataclass
from typing import Literal

from nanny_ops.diagnosis.profile import NO_ANSWER, Item
from nanny_ops.machine.procedure.health.look import Look

#: Maximum number of pages, and seconds for each.
MAX_PAGES, SECONDS = 12, 8
#: Programs that serve HTTP on any port, and those that have other protocols too.
WEB_SERVERS = frozenset(
    {"nginx", "apache2", "httpd", "lighttpd", "caddy", "gunicorn", "uvicorn", "grafana", "prometheus", "vaultwarden"}
)
WEB_PORTS_OF = {"gitea": 3000, "forgejo": 3000, "jellyfin": 8096, "AdGuardHome": 3000}
#: The ports that are assigned to HTTP, and programs that are put there to pass firewalls.
HTTP_PORTS, TLS_PORTS = (80, 443, 8008, 8080), (443, 8443)
NO_HTTP = re.compile(r"sshd|dropbear|openvpn|sslh.*|stunnel.*|turnserver|ocserv|xray|v2ray|socat|mosquitto|systemd")
#: Programs whose answers mostly come from other machines.
PROXIES = frozenset({"haproxy", "traefik", "varnishd", "squid", "envoy", "docker-proxy"})
_CADDY_ADMIN = 2019
_SITE = re.compile(r"(?=.*[a-z])[a-z0-9]([a-z0-9.-]{0,200})", re.IGNORECASE)
_FLAWS = {
    "empty": "an empty page",
    "error": "a page with a program's error",
    "source": "the source of a PHP program",
    "welcome": "the web server's welcome page",
}


@dataclass(frozen=True)
class Page:
    """A page, the local address at which its server is asked, and the port's item in the profile."""

    url: str
    address: str
    port: Item
    #: The name under which it is asked; empty for the server's default.
    site: str = ""


def choose(look: Look) -> list[Page]:
    """Return the pages to fetch: that of each web port, then those of the named sites."""
    ports = [item for item in look.served.items if _speaks_http(item, streams="streams" in look.web)]
    pages = [_page(port, "") for port in ports]
    names = [name for name in look.sites if _SITE.fullmatch(name) and name != "localhost"]
    servers = sorted((port for port in ports if port.program in WEB_SERVERS), key=lambda port: port.name != "tcp/443")
    pages += [_page(port, name) for port in servers for name in names]
    return pages[:MAX_PAGES]


def local_address(port: Item) -> str:
    """Return the address at which a port is asked: loopback, if it listens there."""
    hosts = port.state.split(",")
    if {"0.0.0.0", "::", "127.0.0.1"} & set(hosts):  # noqa: S104  nothing is bound
        return "127.0.0.1"
    return next((host for host in hosts if host.startswith("127.") or host == "::1"), hosts[0])


def serves(state: str | None) -> bool:
    """Return whether a page has a state from which it can worsen."""
    return state is not None and state != NO_ANSWER and not state.startswith("5")


def worsening(before: str, now: str) -> Literal["", "down", "unavailable", "doubtful"]:
    """Return how the state of a page has worsened; good updates change pages, redirect, and ask for a login."""
    (was, old_type, old_flaw), (status, kind, flaw) = _parts(before), _parts(now)
    if not serves(before):
        return ""
    if status == "503":
        return "unavailable"
    if status == NO_ANSWER or status.startswith("5"):
        return "down"
    if status.startswith("4") and status not in ("401", "429") and not was.startswith("4"):
        return "doubtful"
    is_download = kind != old_type and kind.endswith(("octet-stream", "php"))
    return "doubtful" if status == was == "200" and (is_download or flaw not in ("", old_flaw)) else ""


def describe(state: str) -> str:
    """Return the state of a page for a sentence."""
    status, kind, flaw = _parts(state)
    if status == NO_ANSWER:
        return "no answer"
    if flaw in _FLAWS and status == "200":
        return f"status 200 with {_FLAWS[flaw]}"
    return f"status {status} with the type {kind}" if kind and kind != "text/html" else f"status {status}"


def _parts(state: str) -> list[str]:
    return [*state.split(","), "", ""][:3]


def _speaks_http(item: Item, *, streams: bool) -> bool:
    if item.kind != "port" or not item.name.startswith("tcp/") or NO_HTTP.fullmatch(item.program):
        return False
    port = int(item.name[4:])
    if port in HTTP_PORTS or port == WEB_PORTS_OF.get(item.program):
        return bool(item.program)
    is_other = (item.program == "nginx" and streams) or (item.program == "caddy" and port == _CADDY_ADMIN)
    return item.program in WEB_SERVERS and not is_other


def _page(port: Item, site: str) -> Page:
    number, address = int(port.name[4:]), local_address(port)
    host = site or (f"[{address}]" if ":" in address else address)
    scheme, usual = ("https", 443) if number in TLS_PORTS else ("http", 80)
    return Page(f"{scheme}://{host}/" if number == usual else f"{scheme}://{host}:{number}/", address, port, site)
