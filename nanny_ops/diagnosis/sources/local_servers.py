"""Compare an address that a program asks for with what listens on the machine, and find the unit behind it."""

import re
from collections.abc import Iterable

from nanny_ops.diagnosis.sources import socket_table as sockets
from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.sources.proxy_routes import Address, pools
from nanny_ops.diagnosis.sources.unit_table import Unit, installed, is_skipped, is_system, stem, units
from nanny_ops.diagnosis.survey import Output, Survey, optional, shared

#: The units of the servers that usually have a port.
USUAL_PORTS = {
    22: "sshd?",
    25: "postfix|exim4?",
    1883: "mosquitto",
    3306: "mariadb|mysqld?",
    5432: r"postgresql(-\d+)?",
    5672: "rabbitmq-server",
    6379: "(redis|valkey)(-server)?",
    9200: "(elastic|open)search",
    11211: "memcached",
    27017: "mongodb?",
}
#: A host and a port as nginx, libpq, curl, Go, Java, Node.js and Python write them; not a source file and a line.
_ENDPOINT = re.compile(
    r"(?i)(?:(?<![\w.])|(?=\[))(\d+(?:\.\d+){3}|\[[0-9a-f:.]+\]|[a-z][\w.-]*)(?<!\.py)(?<!\.go)(?<!\.js)(?<!\.rb)(?<!\.c)"
    r"""(?<!\.java)(?<!\.php)["')]*(?::|,? port[ =]|(?<='), )(\d{2,5})\b(?!:\d)"""
)
#: Parts of a line that name a client or the time.
_NOT_THE_SERVER = re.compile(r'client:? \S+|(?:request|host|referrer): "[^"]*"|from \S+( port \d+)?|\d\d:\d\d:\d\d')


def server_in(text: str) -> tuple[str, int] | None:
    """Return the host and port in a message, or the path of a Unix socket and 0."""
    text = _NOT_THE_SERVER.sub(" ", text)
    if path := extract(r"(/(?:var/)?run/[\w./-]*(?:\.sock(?:et)?|\.s\.PGSQL\.\d+))|unix:(/[\w./-]+)", text):
        return re.sub(r"^/var/run/", "/run/", path), 0
    endpoints = [(host.strip("[]"), int(port)) for host, port in _ENDPOINT.findall(text) if int(port) < 65536]
    return endpoints[-1] if endpoints else None


def request(survey: Survey) -> tuple[Output, Output]:
    """Request the listening Unix sockets and the machine's own IPv4 addresses."""
    return survey.run("grep -s ' 00010000 ' /proc/net/unix"), survey.run("grep -s -B 1 '32 host L' /proc/net/fib_trie")


@shared
def unix_sockets(survey: Survey) -> set[str]:
    """Return the paths on which something listens. Raises Unchecked."""
    paths = request(survey)[0].require(any_status=True).require_whole().findall(r" (/\S+)$")
    return {re.sub(r"^/var/run/", "/run/", path) for path in paths}


def written(address: Address) -> str:
    """Return an address as it appears in an answer."""
    return sockets.endpoint(*address) if address[1] else address[0]


def is_local(survey: Survey, address: Address) -> bool:
    """Return whether an address belongs to this machine."""
    host, port = address
    own = request(survey)[1].findall(r"-- ([\d.]+)$")
    return not port or host in {"localhost", "0.0.0.0", *own} or sockets.is_loopback(host)  # noqa: S104


def listens(survey: Survey, address: Address) -> bool:
    """Return whether a connection to a local address would be accepted. Raises Unchecked."""
    host, port = address
    if not port:
        return host in unix_sockets(survey)
    asked = {"127.0.0.1", "::1"} if host in {"localhost", "0.0.0.0"} else {host}  # noqa: S104
    # A socket on :: usually takes IPv4 too, and /proc does not show whether it does.
    accepting = asked | {"::"} | (set() if ":" in host else {"0.0.0.0"})  # noqa: S104
    if any(socket.port == port and socket.address in accepting for socket in sockets.listening(survey)):
        return True
    sockets.require_all_listening(survey)
    return False


def live_pools(survey: Survey) -> str:
    """Return the addresses on which pools of PHP-FPM listen. Raises Unchecked."""
    return ", ".join(written(pool) for pool in pools(survey) if listens(survey, pool))


def instead(survey: Survey, address: Address, *, php: bool = False) -> list[Address]:
    """Return what listens in place of an address: its port on another address, or a socket of another version."""
    host, port = address
    if port:
        similar = [(socket.address, port) for socket in sockets.listening(survey) if socket.port == port]
    else:
        shape = re.sub(r"[\d.]", "", host)
        similar = [(path, 0) for path in sorted(unix_sockets(survey)) if re.sub(r"[\d.]", "", path) == shape]
    if not similar and (php or "php" in host) and address not in pools(survey):
        similar = [pool for pool in pools(survey) if listens(survey, pool)]
    return similar


def idle_server(survey: Survey, address: Address, names: Iterable[str] = ()) -> Unit | None:
    """Return the unit that should serve an address and does not run; ``names`` are those of the site that asks for it.

    That a unit is stopped says nothing; its command, its name, its pool or the usual port must tie it to the address.
    """
    if optional(units, survey) is None:  # no unit is known to be idle
        return None
    idle = [unit for unit in installed(survey).values() if unit["ActiveState"] != "active" and not is_skipped(unit)]
    tied = [unit for unit in idle if not is_system(unit["Id"]) and _serves(survey, unit, address, set(names))]
    return max(tied, key=lambda unit: (unit["ActiveState"] != "inactive", "@" in unit["Id"]), default=None)


def _serves(survey: Survey, unit: Unit, address: Address, names: set[str]) -> bool:
    host, port = address
    name = unit["Id"].removesuffix(".service")
    if pool := pools(survey).get(address):
        return bool(re.fullmatch(rf"php-?{extract(r'php/?([0-9.]+)/', pool)}-fpm|php-fpm\d*", name))
    command = extract(r"argv\[\]=(.*?) ;", unit.get("ExecStart", ""))
    if port:
        binds = rf"(?:-b|--bind|--listen\S*|--http\S*|--addr\S*|-S)[ =]\S*:{port}\b|(?:port|-p)[ =]{port}\b"
        tied = bool(re.search(binds, command) or re.fullmatch(USUAL_PORTS.get(port, "(?!)"), stem(name)))
    else:
        parts = {part.removesuffix(".sock").removesuffix(".socket") for part in host.split("/")[2:]}
        own = {name.partition("@")[0].removesuffix("-server"), *(["mysqld", "mysql"] if name == "mariadb" else [])}
        tied = bool(re.search(rf"(?:unix:|sock\S* ){re.escape(host)}", command) or parts & own)
    return tied or name in {site.partition(".")[0] for site in names}
