"""The processes behind a target's TCP ports, and the sites of its web servers, as ``listeners.sh`` has them."""

import ipaddress
import re
from collections.abc import Sequence
from dataclasses import dataclass

from nanny_ops.machine.procedure.health.unit import number


@dataclass(frozen=True, kw_only=True)
class Listener:
    """A TCP port and the evidence on its process; behind a port that Docker publishes, the one in the container."""

    #: The port of the target, 0 if a container does not publish it; and the port that the process has opened.
    port: int
    inner_port: int
    address: str
    pid: int
    program: str
    unit: str
    #: Whether the process has the code of a web server, and whether it has a serial line or a printer open.
    has_http_code: bool
    has_device: bool
    #: Whether a URL or the configuration of a proxy says that this port speaks HTTP.
    is_named_http: bool
    #: Whether the process names this port beside a word such as "web", and beside another protocol.
    is_hinted_http: bool
    is_named_other: bool


@dataclass(frozen=True)
class Site:
    """A name in the configuration of a web server."""

    name: str
    #: The server's process; 0 if it is unknown.
    pid: int = 0
    #: The ports of that process on which it is served; empty if they are unknown.
    ports: frozenset[int] = frozenset()
    is_alias: bool = False


def parse(rows: Sequence[str]) -> list[Listener]:
    """Return the listeners in the rows of a look."""
    known = set(rows)
    found = []
    for row in rows:
        match row.split("\t"):
            case ["listener", port, inner, address, pid, program, unit]:
                listener = Listener(
                    port=number(port),
                    inner_port=number(inner),
                    address=_address(address),
                    pid=number(pid),
                    program=program,
                    unit="" if unit == "-" else unit,
                    has_http_code=f"has\t{pid}\thttp" in known,
                    has_device=f"has\t{pid}\tdevice" in known,
                    is_named_http=f"says\t{pid}\t{inner}\thttp" in known or f"upstream\t{port}" in known,
                    is_hinted_http=f"says\t{pid}\t{inner}\thint" in known,
                    is_named_other=f"says\t{pid}\t{inner}\tother" in known,
                )
                found.append(listener)
    return found


def parse_sites(rows: Sequence[str]) -> list[Site]:
    """Return the sites in the rows of a look."""
    found = []
    for row in rows:
        match row.split("\t"):
            case ["site", name]:
                found.append(Site(name))
            case ["site", name, pid, ports, kind]:
                found.append(Site(name, number(pid), frozenset(map(number, ports.split())), kind == "alias"))
    # Caddy's saved configuration names each site again, without its ports.
    placed = {(site.name, site.pid) for site in found if site.ports}
    return [site for site in found if site.ports or (site.name, site.pid) not in placed]


def _address(digits: str) -> str:
    """Return an address of ``/proc/net/tcp``, in which each four bytes are in reverse order; empty if it is none."""
    if not re.fullmatch(r"[0-9A-F]{8}|[0-9A-F]{32}", digits):
        return ""
    digits = digits.removeprefix("0000000000000000FFFF0000")
    packed = b"".join(bytes.fromhex(digits[start : start + 8])[::-1] for start in range(0, len(digits), 8))
    return str(ipaddress.ip_address(packed))
