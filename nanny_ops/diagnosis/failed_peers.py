"""The other machines that a target cannot reach, as its programs have logged them."""

import ipaddress
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress

from nanny_ops.diagnosis.verdict import Verdict

MAX_PEERS = 3
_FAILED = re.compile(
    r"refused|timed out|no route to host|unreachable|(?:could ?n.t|can.?t|cannot|unable to) connect", re.IGNORECASE
)
#: A web server names its own client in the same line.
_CLIENT = re.compile(r"\bclient:? \[?[0-9a-f.:]+")
_ADDRESS = re.compile(r"(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?![\w.]\w)|(?<=\[)[0-9a-f:]{3,39}(?=\])")


def named_by(verdicts: Iterable[Verdict]) -> list[str]:
    """Return the addresses in the quoted lines that tell of a failed connection."""
    lines = (str(verdict.values.get(name) or "") for verdict in verdicts for name in ("error", "message"))
    return list(dict.fromkeys(address for line in lines for address in in_line(line)))[:MAX_PEERS]


def in_line(line: str) -> Iterator[str]:
    """Yield the addresses of other machines in a line, if it tells of a failed connection."""
    for text in _ADDRESS.findall(_CLIENT.sub("", line)) if _FAILED.search(line) else ():
        with suppress(ValueError):
            address = ipaddress.ip_address(text)
            if not (address.is_loopback or address.is_unspecified):
                yield str(address)
