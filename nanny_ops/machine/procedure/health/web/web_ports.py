"""Which ports of a target may get an HTTP request, judged by the evidence on their processes; this runs nothing.

A printer prints a stray request, a serial bridge passes it to its device, and a log sink stores it. No first byte is
harmless to all of them, so a port without evidence gets none.
"""

import re
from dataclasses import replace

from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.listeners import Listener
from nanny_ops.machine.procedure.health.sample import Sample

#: Programs that serve HTTP on any port, and those that have other protocols too.
WEB_SERVERS = frozenset(
    {"nginx", "apache2", "httpd", "lighttpd", "caddy", "gunicorn", "uvicorn", "grafana", "prometheus", "vaultwarden"}
)
_WEB_PORTS_OF = {"gitea": 3000, "forgejo": 3000, "jellyfin": 8096, "AdGuardHome": 3000}
#: Programs that stand before applications, and pass requests on by their name.
FRONTS = frozenset({"nginx", "openresty", "apache2", "httpd", "caddy", "frankenphp", "traefik", "haproxy", "envoy"})
#: The ports that are assigned to HTTP.
_HTTP_PORTS = (80, 443, 8008, 8080)
#: Programs that are put on those ports to pass firewalls, or that know HTTP only as a wrapper for something else.
_NO_HTTP = re.compile(
    r"sshd|dropbear|openvpn|sslh.*|stunnel.*|turnserver|ocserv|xray|v2ray|socat|ncat|rinetd|mosquitto|systemd|ser2net"
    r"|p910.d|(redis|valkey|keydb)-server|memcached|php-fpm.*|kvm|qemu-.*|containerd|tailscaled|tor|ffmpeg"
)
#: Ports whose usual servers act on any bytes. Only a URL with such a port outweighs that.
_RAW_PORTS = frozenset(
    {515, *range(9100, 9110)}  # printers
    | {23, 102, 502, 2217, 6638, 8899, 10001, 20108}  # serial bridges and controllers
    | {514, 601, 1514, 2003, 2004, 2013, 2023, 2024, 4242, 5044, 5140, 5170, 6514, 8094, 8125, 24224}  # sinks
    | {7777, 25565, 25575, 27015}  # games
    | {21, 22, 25, 53, 110, 143, 465, 587, 853, 993, 995, 1883, 3306, 5432, 5672, 6379, 8883, 11211}
)
_CUSTOMARY = re.compile(r"8[0-9]|[345]00[0-9]|8[0-9]{3}|90[0-9]{2}|[0-9]+(443|080)")
#: The ports that the kernel draws, which the profile leaves out.
KERNEL_PORTS = range(32_768, 61_000)
_CADDY_ADMIN = 2019


def tcp_ports(look: Sample) -> list[Item]:
    """Return the TCP ports of the profile, and those of services and containers in :data:`KERNEL_PORTS`."""
    found = []
    for port in look.served.items:
        if port.kind != "port" or not port.name.startswith("tcp/"):
            continue
        listener = listener_of(port, look)
        if port.program == "systemd" and listener is not None:  # it holds the socket for a service that runs
            found.append(replace(port, program=listener.program, unit=listener.unit))
        else:
            found.append(port)
    containers = {port: one.name for one in look.containers.values() if one.is_up for port, _inner in one.published}
    for listener in look.listeners:
        name = f"tcp/{listener.port}"
        if listener.port not in KERNEL_PORTS or not listener.address or any(port.name == name for port in found):
            continue
        if name in containers:
            found.append(Item("port", name, "0.0.0.0", "docker-proxy", containers[name]))  # noqa: S104  not bound
        elif listener.unit and look.served.find("service", listener.unit):
            found.append(Item("port", name, listener.address, listener.program, listener.unit))
    return found


def listener_of(port: Item, look: Sample) -> Listener | None:
    """Return the process behind a port; None if it is unknown, or if two programs share the number."""
    found = [listener for listener in look.listeners if f"tcp/{listener.port}" == port.name]
    if len({(listener.program, listener.unit) for listener in found}) != 1:
        return None
    return found[0]


def program_of(port: Item, look: Sample) -> str:
    """Return the program that answers on a port, also if Docker's proxy stands before it."""
    listener = listener_of(port, look)
    return listener.program if listener else port.program


def needs_evidence(listener: Listener) -> bool:
    """Return whether ``http_code.sh`` could tell more of a process than its name does."""
    return listener.program not in FRONTS and not _NO_HTTP.fullmatch(listener.program)


def is_known(port: Item, look: Sample) -> bool:
    """Return whether the program or the number of a port says that it speaks HTTP."""
    number = int(port.name[4:])
    listener = listener_of(port, look)
    if _NO_HTTP.fullmatch(program_of(port, look)) or number in KERNEL_PORTS:
        return False
    if listener and listener.has_device and not listener.has_http_code:
        return False
    if listener and listener.is_named_other and not listener.is_named_http and number not in (80, 443):
        return False
    if number in _HTTP_PORTS or number == _WEB_PORTS_OF.get(port.program):
        return bool(port.program)
    return port.program in WEB_SERVERS and not _may_carry_another_protocol(port.program, number, look)


def is_likely(port: Item, look: Sample) -> bool:
    """Return whether the evidence on its process allows a first request to a port."""
    listener = listener_of(port, look)
    # Docker's own programs have a web server, but only pass a published port on.
    if listener is None or _NO_HTTP.fullmatch(listener.program) or listener.program.startswith("docker"):
        return False
    if listener.is_named_http:
        return True
    if listener.has_device or _is_of_another_protocol(listener) or _is_private(listener):
        return False
    if listener.program in (*WEB_SERVERS, "traefik", "frankenphp"):
        is_assigned = listener.inner_port in _HTTP_PORTS
        return is_assigned or not _may_carry_another_protocol(listener.program, listener.inner_port, look)
    if not listener.has_http_code:
        return False
    # The code says that the process speaks HTTP, but not on which of several ports.
    ports = [one for one in look.listeners if one.pid == listener.pid and one.inner_port != listener.inner_port]
    rivals = [one for one in ports if not _is_of_another_protocol(one) and not _is_private(one)]
    return not rivals or listener.is_hinted_http or _CUSTOMARY.fullmatch(str(listener.inner_port)) is not None


def _is_of_another_protocol(listener: Listener) -> bool:
    return listener.is_named_other or listener.inner_port in _RAW_PORTS or listener.port in _RAW_PORTS


def _is_private(listener: Listener) -> bool:
    """Return whether a port seems drawn for a process's own use, as that of a debugger is."""
    is_on_loopback = listener.address.startswith("127.") or listener.address == "::1"
    return is_on_loopback and listener.inner_port in KERNEL_PORTS


def _may_carry_another_protocol(program: str, number: int, look: Sample) -> bool:
    if program == "caddy" and number == _CADDY_ADMIN:
        return True
    return program in ("nginx", "caddy", "traefik") and look.has("web", "streams")
