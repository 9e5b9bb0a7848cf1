"""Read sockets and routes from /proc/net, which needs neither ss nor ip."""

import ipaddress
import re
from dataclasses import dataclass

from nanny_ops.diagnosis.sources.process_table import open_files
from nanny_ops.diagnosis.survey import Output, Survey, shared

ESTABLISHED, SYN_SENT, CLOSE_WAIT = 1, 2, 8
MAX_OWNERS = 60
_TCP = "/proc/net/tcp /proc/net/tcp6"
_LISTENING = f"grep -s -h ' 0A ' {_TCP}"
_PEERS = f"grep -s -h -o -E ' [0-9A-F]+:[0-9A-F]+ 0[1-9] ' {_TCP} | sort | uniq -c | sort -r -n | head -n 60"


@dataclass(frozen=True)
class Socket:
    """A listening socket; ``queue`` counts the connections that wait to be accepted."""

    address: str
    port: int
    queue: int
    inode: int


@dataclass(frozen=True)
class Peer:
    """The number of TCP connections to one address and port that are in one state."""

    address: str
    port: int
    state: int
    count: int


def address_of(digits: str) -> str:
    """Decode an address of /proc/net, whose 32-bit words are little-endian on x86 and ARM."""
    address = ipaddress.ip_address(b"".join(bytes.fromhex(word)[::-1] for word in re.findall(".{8}", digits)))
    return str(getattr(address, "ipv4_mapped", None) or address)


def is_loopback(address: str) -> bool:
    """Return whether an address is reachable only from the machine itself."""
    return address.startswith("127.") or address == "::1"


def endpoint(address: str, port: int) -> str:
    """Join an address and a port."""
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def parse_sockets(output: Output) -> list[Socket]:
    """Parse lines of /proc/net/tcp or udp. Raises Unchecked."""
    lines = output.require(any_status=True).findall(r"^ *\d+: (\w+):(\w+) \S+ \w+ \w+:(\w+)(?: +\S+){4} +(\d+)")
    return [Socket(address_of(host), int(port, 16), int(queue, 16), int(inode)) for host, port, queue, inode in lines]


@shared
def listening(survey: Survey) -> list[Socket]:
    """Return the listening TCP sockets. Raises Unchecked."""
    survey.run(_PEERS)
    return parse_sockets(survey.twice(_LISTENING)[0])


def require_all_listening(survey: Survey) -> None:
    """Raise Unchecked unless the list of listening sockets shows that nothing else listens."""
    survey.run(_LISTENING).require_whole()


@shared
def listening_later(survey: Survey) -> list[Socket]:
    """Return the listening TCP sockets at the second reading. Raises Unchecked."""
    return parse_sockets(survey.twice(_LISTENING)[1])


@shared
def owners(survey: Survey) -> dict[int, int]:
    """Return the lowest PID that holds each listening socket, by inode. Raises Unchecked."""
    inodes = "|".join(str(socket.inode) for socket in listening(survey)[:MAX_OWNERS])
    files = open_files(survey, f"socket:.({inodes})]$") if inodes else []
    return {int(name[8:-1]): pid for pid, _, name in sorted(files, reverse=True) if name.startswith("socket:[")}


def udp_owners(survey: Survey, ports: list[int]) -> dict[int, int]:
    """Return the PID that has bound each of some UDP ports."""
    output = survey.run("grep -s -h ' 07 ' /proc/net/udp /proc/net/udp6")
    bound = {
        socket.inode: socket.port for socket in (parse_sockets(output) if output.ok else []) if socket.port in ports
    }
    files = open_files(survey, f"socket:.({'|'.join(map(str, bound))})]$") if bound else []
    return {bound[int(name[8:-1])]: pid for pid, _, name in sorted(files, reverse=True) if name.startswith("socket:[")}


@shared
def peers(survey: Survey) -> list[Peer]:
    """Return the most frequent peers. Raises Unchecked."""
    lines = survey.run(_PEERS).require(any_status=True).findall(r"^ *(\d+) +(\w+):(\w+) (\d+)")
    return [Peer(address_of(host), int(port, 16), int(state), int(count)) for count, host, port, state in lines]


def routes(survey: Survey) -> list[tuple[str, bool, str]]:
    """Return each IPv4 route's interface, whether it is a default route, and its gateway. Raises Unchecked."""
    lines = survey.run("cat /proc/net/route").require().findall(r"^(\S+)\t([0-9A-F]{8})\t([0-9A-F]{8})\t")
    return [(name, not int(net, 16), address_of(via) if int(via, 16) else "") for name, net, via in lines]


def named_ports(survey: Survey) -> set[int]:
    """Return the ports that the question names."""
    return {int(port) for port in re.findall(r"(?:port |(?:[a-z]|\.\d{1,3}| ):)(\d{2,5})\b", survey.question)}


def interface_to(survey: Survey, address: str) -> str:
    """Return the interface of the most specific route to an IPv4 address; empty without a route."""
    number = int.from_bytes(ipaddress.IPv4Address(address).packed, "little")
    lines = survey.run("cat /proc/net/route").findall(r"^(\S+)\t([0-9A-F]{8})(?:\t\S+){5}\t([0-9A-F]{8})")
    matches = [(int(mask, 16), str(name)) for name, net, mask in lines if number & int(mask, 16) == int(net, 16)]
    return max(matches, default=(0, ""))[1]
