"""Which pages of a target are fetched without any configuration, and the words for their states.

Nothing but a plain ``GET`` is sent, and only to the ports that ``web_ports.py`` allows. ``../fetching.py`` sends it.
"""

import re
from dataclasses import dataclass

from nanny_ops.diagnosis.profile import NO_ANSWER, Item
from nanny_ops.machine.procedure.health.listeners import Site
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.web import web_ports

#: Maximum number of pages, and seconds for each.
MAX_PAGES, SECONDS = 60, 8
#: The ports on which a known web server is taken to speak HTTPS, until it has shown otherwise.
TLS_PORTS = (443, 8443)
#: Programs whose answers mostly come from other machines.
PROXIES = frozenset({"haproxy", "traefik", "varnishd", "squid", "envoy", "docker-proxy"})
_SITE = re.compile(r"(?=.*[a-z])[a-z0-9]([a-z0-9._-]{0,200})", re.IGNORECASE)
FLAWS = {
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


def choose(look: Sample) -> list[Page]:
    """Return the pages to fetch: that of each web port, then one of each named site, then their other ports."""
    ports = [port for port in web_ports.tcp_ports(look) if scheme_of(port, look)]
    first = [page_at(port, scheme_of(port, look)) for port in ports]
    further = []
    for site in look.sites:
        own = [_page_of_site(site, port, look) for port in ports if _has_site(port, site, look)]
        own.sort(key=lambda page: (page.port.name != "tcp/443", page.port.name != "tcp/80"))
        if site.is_alias:
            further += own[:1]
        else:
            first += own[:1]
            further += own[1:]
    return list({page.url: page for page in first + further}.values())[:MAX_PAGES]


def scheme_of(port: Item, look: Sample) -> str:
    """Return ``http`` or ``https`` for a port that is asked for pages; empty for any other."""
    if look.schemes and port.name in look.schemes:
        return look.schemes[port.name]
    if not web_ports.is_known(port, look):
        return ""
    return "https" if int(port.name[4:]) in TLS_PORTS else "http"


def page_at(port: Item, scheme: str, site: str = "", address: str = "") -> Page:
    """Return the front page of a port, or of a site on it."""
    number = int(port.name[4:])
    address = address or local_address(port)
    host = site or (f"[{address}]" if ":" in address else address)
    is_usual = number == (443 if scheme == "https" else 80)
    return Page(f"{scheme}://{host}/" if is_usual else f"{scheme}://{host}:{number}/", address, port, site)


def local_address(port: Item) -> str:
    """Return the address at which a port is asked: loopback, if it listens there."""
    hosts = port.state.split(",")
    if {"0.0.0.0", "::", "127.0.0.1"} & set(hosts):  # noqa: S104  nothing is bound
        return "127.0.0.1"
    return next((host for host in hosts if host.startswith("127.") or host == "::1"), hosts[0])


def serves(state: str | None) -> bool:
    """Return whether a page has a state from which it can worsen."""
    return state is not None and state != NO_ANSWER and not state.startswith("5")


def describe(state: str) -> str:
    """Return the state of a page for a sentence."""
    status, kind, flaw = parts(state)
    if status == NO_ANSWER:
        return "no answer"
    if flaw in FLAWS and status == "200":
        return f"status 200 with {FLAWS[flaw]}"
    return f"status {status} with the type {kind}" if kind and kind != "text/html" else f"status {status}"


def parts(state: str) -> list[str]:
    """Return the status, the media type and the flaw in the state of a page."""
    return [*state.split(","), "", ""][:3]


def _has_site(port: Item, site: Site, look: Sample) -> bool:
    """Return whether a site is, or may be, served on a port."""
    if site.name == "localhost":  # only a handshake needs that name; without one, it is the default page
        if not site.pid or scheme_of(port, look) != "https":
            return False
    elif site.name != look.address and not _SITE.fullmatch(site.name):
        return False
    if not site.pid:
        return port.program in web_ports.WEB_SERVERS
    listener = web_ports.listener_of(port, look)
    if listener is None or listener.pid != site.pid:
        return False
    return not site.ports or listener.inner_port in site.ports


def _page_of_site(site: Site, port: Item, look: Sample) -> Page:
    # A handshake cannot name an address, so a server chooses the certificate by the one that is called.
    is_own_address = site.name == look.address and not port.on_loopback
    return page_at(port, scheme_of(port, look), site.name, look.address if is_own_address else "")
