"""The other machines that a target cannot reach, by its sockets and logs."""

import ipaddress
import re
from collections.abc import Iterator
from contextlib import suppress

from nanny_ops.diagnosis.measure import Values
from nanny_ops.diagnosis.sources.local_servers import server_in
from nanny_ops.protocol.diagnosis import Endpoint

_FAILED = re.compile(
    r"refused|timed out|no route to host|unreachable|(?:could ?n.t|can.?t|cannot|unable to) connect", re.IGNORECASE
)
#: A web server names its own client in the same line.
_CLIENT = re.compile(r"\bclient:? \[?[0-9a-f.:]+")
_ADDRESS = re.compile(r"(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?![\w.]\w)|(?<=\[)[0-9a-f:]{3,39}(?=\])")


def named_by(values: Values) -> Endpoint | None:
    """Return the machine to which a connection has failed, by a measure of that connection or by its quoted line."""
    if "reachable" in values:
        is_remote_fault = not (values.get("local") or values["reachable"] or values.get("blocking_rule"))
        host, _, port = str(values.get("peer") or "").rpartition(":")
        return Endpoint(host=host.strip("[]"), port=int(port)) if is_remote_fault and port.isdecimal() else None
    for line in (str(values.get(name) or "") for name in ("error", "message")):
        if address := next(in_line(line), ""):
            server = server_in(line)
            return Endpoint(host=address, port=server[1] if server and server[0] == address else 0)
    return None


def in_line(line: str) -> Iterator[str]:
    """Yield the addresses of other machines in a line, if it tells of a failed connection."""
    for text in _ADDRESS.findall(_CLIENT.sub("", line)) if _FAILED.search(line) else ():
        with suppress(ValueError):
            address = ipaddress.ip_address(text)
            if not (address.is_loopback or address.is_unspecified):
                yield str(address)
