"""The services of a target that other ones work with."""

import re

from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.protocol.dependency import DATA_PORTS

#: Services to which a web server passes requests over a Unix socket.
_APPLICATION_SERVER = re.compile(r"php|fpm|wsgi|unicorn|uvicorn|fcgi|puma|daphne")
#: Services that serve no other one.
_BASE = re.compile(r"systemd-|dbus|sshd?(\.|$)|r?syslog|fail2ban")


def backends(look: Look, service: str) -> list[str]:
    """Return the services to which a web server may pass its requests."""
    found = []
    for item in look.served.items:
        is_application = item.kind == "socket" and _APPLICATION_SERVER.search(f"{item.unit} {item.program}")
        if (is_application or item.name in look.proxied_ports) and item.unit:
            found.append(item.unit)
    return [] if service in found else list(dict.fromkeys(found))


def servers(look: Look) -> list[str]:
    """Return the services that listen for clients."""
    listening = (item.unit for item in look.served.items if item.kind in ("port", "socket"))
    return [name for name in dict.fromkeys(listening) if name and not _BASE.match(name)]


def databases(look: Look) -> list[str]:
    """Return the services that keep data for others."""
    ports = (item for item in look.served.items if item.kind == "port" and item.unit)
    return list(dict.fromkeys(item.unit for item in ports if int(item.name[4:]) in DATA_PORTS))


def needed(look: Look) -> list[str]:
    """Return the backends of web servers, the databases, and the services that listen only for local clients."""
    local = [item.unit for item in look.served.items if item.kind == "port" and item.on_loopback]
    return list(dict.fromkeys([*backends(look, ""), *databases(look), *local]))
