"""Find the hosts that a target already uses; network checks may contact no others."""

import ipaddress
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from nanny_ops.diagnosis.catalogue.pipeline import Pipeline

#: Commands whose output :func:`read_peers` parses. Logs are not used, since anybody can write a name into one.
SOURCES = (
    (
        "grep -hs '^[^#]' /etc/resolv.conf /run/systemd/resolve/resolv.conf /etc/hosts /proc/mounts /etc/fstab"
        " /etc/network/interfaces /etc/pve/storage.cfg /etc/corosync/corosync.conf /etc/chrony/chrony.conf"
        " /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apk/repositories /etc/yum.repos.d/*"
    ),
    "cat /proc/net/route /proc/net/ipv6_route",
    # State 03 is a connection request from outside, whose source address can be forged.
    (
        "awk '$4 != \"03\" {print substr($2, 1, length($2) - 5); print substr($3, 1, length($3) - 5)}'"
        " /proc/net/tcp* /proc/net/udp* | sort -u"
    ),
    "uname -n; grep -B1 'host LOCAL' /proc/net/fib_trie",
)
#: Names that may always be resolved, to test a name server; being fixed, they cannot carry data.
TEST_NAMES = frozenset({"", "example.com", "example.org", "google.com", "debian.org", "deb.debian.org", "proxmox.com"})
_CONFIGURED = re.compile(
    r"^[ \t]*(?:nameserver|server|pool|portal|monhost|gateway|ring\d_addr:)[ \t]+(\S+)"
    r"|//(?:[^/@\s]*@)?([\w.-]+)|^([\w.-]+):/|\baddr=([\w.:]+)|^((?:\d+\.[\d.]+|[0-9a-f]*:[0-9a-f:]+)[ \t][^#\n]*)",
    re.MULTILINE,
)
#: Options of openssl and pg_isready whose value is sent to the host.
_TEXT_OPTION = re.compile(r"-servername|-q*U")
#: Cloud metadata services hand out credentials; some are also the name server.
_METADATA = re.compile(r"169\.254\..*|fd00:ec2:.*|100\.100\.100\.200|metadata(?:\..*)?")


@dataclass(frozen=True)
class Peers:
    """The hosts and the search domains that a target uses."""

    hosts: frozenset[str] = frozenset()
    domains: tuple[str, ...] = ()
    #: The ``hosts`` known only from a socket. Anybody can connect to a server, so they are sent no caller-chosen text.
    unconfigured: frozenset[str] = frozenset()

    def refusal(self, pipeline: Pipeline) -> str:
        """Return why a command may not use the network as it would; "" if it may."""
        http = any(stage.entry.program == "curl" for stage in pipeline.stages)
        hosts, names = map(_normal, pipeline.peers), map(_normal, pipeline.lookups)
        unknown = [host for host in hosts if not self._uses(host) or (http and _METADATA.fullmatch(host))]
        unknown += [name for name in names if not self._may_resolve(name)]
        if not unknown:
            return self._text_refusal(pipeline)
        return (
            f"The target does not use {unknown[0]}. Network checks are limited to its name servers, gateways, "
            "storage and package servers, entries of /etc/hosts, and current connections."
        )

    def _text_refusal(self, pipeline: Pipeline) -> str:
        hosts = [host for host in map(_normal, pipeline.peers) if host in self.unconfigured and not _is_local(host)]
        words = [text for stage in pipeline.stages if stage.entry.uses_network for text in stage.argv]
        if hosts and (pipeline.lookups or any(map(_TEXT_OPTION.match, words))):
            return f"{hosts[0]} is not in the target's configuration; it can be checked, but no name is sent to it."
        return ""

    def _uses(self, host: str) -> bool:
        return host in self.hosts or _is_local(host)

    def _may_resolve(self, name: str) -> bool:
        local = name.endswith((".invalid", ".internal", ".test", ".lan", ".home.arpa", *self.domains))
        return local or "." not in name or name in TEST_NAMES or self._uses(name)


def read_peers(outputs: Sequence[str]) -> Peers:
    """Return the peers that the outputs of :data:`SOURCES` name."""
    configuration, routes, sockets, identity = outputs
    hosts = [host for groups in _CONFIGURED.findall(configuration) for host in "".join(groups).split()]
    hosts += _gateways(routes)
    connected = map(_from_kernel, re.findall(r"^(?:[0-9A-F]{8}|[0-9A-F]{32})$", sockets, re.MULTILINE))
    hosts += identity.split()[:1] + re.findall(r"\|-- ([\d.]+)", identity)
    searched = " ".join(re.findall(r"^(?:search|domain)[ \t]+([^#\n]*)", configuration, re.MULTILINE)).split()
    configured = frozenset(map(_normal, hosts))
    used = configured.union(map(_normal, connected))
    return Peers(used, tuple(f".{_normal(domain)}" for domain in searched if domain != "."), used - configured)


def _is_local(host: str) -> bool:
    try:
        return host == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def _gateways(routes: str) -> Iterator[str]:
    yield from map(_from_kernel, re.findall(r"^\S+\t[0-9A-F]{8}\t([0-9A-F]{8})\t", routes, re.MULTILINE))
    for digits in re.findall(r"^(?:[0-9a-f]{32} \w\w ){2}([0-9a-f]{32}) ", routes, re.MULTILINE):
        yield str(ipaddress.ip_address(bytes.fromhex(digits)))


def _from_kernel(digits: str) -> str:
    """Convert an address of /proc/net, which consists of little-endian 32-bit words."""
    packed = b"".join(bytes.fromhex(digits[start : start + 8])[::-1] for start in range(0, len(digits), 8))
    return str(ipaddress.ip_address(packed))


def _normal(host: str) -> str:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host.lower().removesuffix(".")
    return str(getattr(address, "ipv4_mapped", None) or address)
