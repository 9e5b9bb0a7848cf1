"""Connections between guests, and the check of a client around the change of its server."""

from dataclasses import dataclass, field
from typing import Annotated

from annotated_types import Ge, Le, MaxLen

_Word = Annotated[str, MaxLen(64)]
_Name = Annotated[str, MaxLen(255)]

#: Connections in a report, clients that are checked for one server, and services that are restarted in one client.
MAX_CONNECTIONS, MAX_CLIENTS, MAX_RESTARTS = 200, 25, 10
#: The kind of a server's loss that is the failure of a client.
CLIENT = "client"
#: MQTT, AMQP and NATS, whose clients stay connected.
BROKER_PORTS = frozenset({1883, 8883, 5671, 5672, 4222})
#: Those, and the usual ports of databases, directories and file servers.
DATA_PORTS = BROKER_PORTS | {389, 445, 636, 1433, 2049, 3306, 5432, 6379, 6432, 9200, 11211, 27017}
#: SSH, syslog, Wazuh, Loki, Salt, Munin, Beats, Icinga, NRPE, Checkmk, Puppet, node_exporter, Zabbix and Netdata.
_MANAGEMENT_PORTS = frozenset(
    {22, 514, 6514, 1514, 3100, 4505, 4506, 4949, 5044, 5665, 5666, 6556, 8140, 9100, 10050, 10051, 19999}
)
_FIRST_EPHEMERAL = 32768


def is_service_port(port: int) -> bool:
    """Return whether a client may need the server on a port for its own work."""
    return port < _FIRST_EPHEMERAL and port not in _MANAGEMENT_PORTS


@dataclass(frozen=True, kw_only=True)
class Connection:
    """A TCP connection between a target and the machine with an address; the port is the server's."""

    address: _Word
    port: Annotated[int, Ge(0), Le(65535)]
    #: Whether the target is the server.
    is_inbound: bool = False
    #: False for one that has ended within the last minute.
    is_open: bool = True


@dataclass(frozen=True, kw_only=True)
class ClientCheck:
    """Makes a dry run look at its guest as the client of a server that is changed."""

    #: The dry run that has kept the guest's state before that change; empty if this one is to keep it.
    baseline: _Name = ""
    server_addresses: list[_Word] = field(default_factory=list)
    #: Whether services that do not reconnect are restarted, and the patterns of those that never are.
    may_restart: bool = False
    spared: list[_Name] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class ClientResult:
    """How a client works after the change of its server."""

    #: The client; added by the control plane.
    name: _Name = ""
    #: healthy; restarted (and healthy since); broken (also after its restart); unwell (with less proof); or unknown.
    result: _Word = "unknown"
    restarted: Annotated[list[_Name], MaxLen(MAX_RESTARTS)] = field(default_factory=list)
    reason: Annotated[str, MaxLen(4096)] = ""
