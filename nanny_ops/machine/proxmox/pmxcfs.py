"""Read guest configurations from the cluster file system if the agent runs on a node."""

import ipaddress
import json
import os
import re
import socket
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from nanny_ops.errors import ProxmoxError, ProxmoxGone
from nanny_ops.machine.proxmox.conf import GuestConf, parse

#: Where a node mounts the file system.
PMXCFS = Path("/etc/pve")
_FOLDER = {"lxc": "lxc", "qemu": "qemu-server"}
#: Maximum size of a file in bytes, which is also the limit of pmxcfs.
CAP = 1024 * 1024
#: Seconds during which a file may still change unnoticed, since pmxcfs stores times in whole seconds.
SETTLED = 2.0
#: The cluster's CA, and the certificates that pveproxy may use: an uploaded or ACME one, else the cluster's.
CA, CERTIFICATES = "pve-root-ca.pem", ("pveproxy-ssl.pem", "pve-ssl.pem")
_PEM = re.compile(r"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)


def is_local(url: str) -> bool:
    """Return whether a URL names this machine by host name or IP address; there is no DNS lookup."""
    host = (urlsplit(url).hostname or "").rstrip(".")
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        own = os.uname().nodename.lower()
        return host in {"localhost", own, own.partition(".")[0]}
    return address.is_loopback or _is_own(address)


@dataclass(frozen=True)
class Stamp:
    """Time and size of a file, to detect changes; an unsettled stamp never equals another."""

    mtime: int
    size: int
    settled: bool

    def same(self, other: object) -> bool:
        """Return whether the file is certainly unchanged."""
        return self.settled and self == other


def _is_own(address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> bool:
    """Return whether an interface has the address; only then can a socket be bound to it."""
    family = socket.AF_INET if address.version == 4 else socket.AF_INET6
    try:
        with socket.socket(family, socket.SOCK_DGRAM) as tried:
            tried.bind((str(address), 0))
    except OSError:
        return False
    return not address.is_unspecified


class Pmxcfs:
    """The file system below ``root``, usually /etc/pve."""

    def __init__(self, root: Path, *, now: Callable[[], float] = time.time) -> None:
        """Use the file system mounted at ``root``."""
        self._root, self._now = root, now

    def node(self) -> str:
        """Return this node's name, empty if the file system is not mounted."""
        try:
            return (self._root / "local").readlink().name
        except OSError:
            return ""

    def certificates(self) -> list[bytes]:
        """Return the certificates that this node's API may use, in DER; unreadable ones are skipped."""
        folder = self._root / "nodes" / (self.node() or os.uname().nodename.partition(".")[0])
        certificates = (_first_certificate(folder / name) for name in CERTIFICATES)
        return [item for item in certificates if item]

    def vmids(self) -> set[int] | None:
        """Return the VMIDs of the whole cluster; None if they cannot be read."""
        try:
            return {int(vmid) for vmid in json.loads((self._root / ".vmlist").read_bytes())["ids"]}
        except (OSError, ValueError, KeyError, TypeError):
            return None

    def stamp(self, node: str, kind: str, vmid: int) -> Stamp:
        """Return time and size of a guest's file. Raises ProxmoxGone, ProxmoxError."""
        try:
            stat = self._path(node, kind, vmid).stat()
        except FileNotFoundError:
            raise ProxmoxGone(f"{kind}/{vmid} has no configuration on {node}.") from None
        except OSError as error:
            raise ProxmoxError(f"{self._path(node, kind, vmid)} cannot be read: {error.strerror}.") from None
        age = self._now() - stat.st_mtime
        return Stamp(stat.st_mtime_ns, stat.st_size, not -SETTLED < age < SETTLED)

    def read(self, node: str, kind: str, vmid: int) -> GuestConf:
        """Read and parse a guest's file. Raises ProxmoxGone, ProxmoxError."""
        path = self._path(node, kind, vmid)
        try:
            with path.open("rb") as file:
                return parse(file.read(CAP).decode("utf-8", "replace"), kind)
        except FileNotFoundError:
            raise ProxmoxGone(f"{kind}/{vmid} has no configuration on {node}.") from None
        except OSError as error:
            raise ProxmoxError(f"{path} cannot be read: {error.strerror}.") from None

    def _path(self, node: str, kind: str, vmid: int) -> Path:
        return self._root / "nodes" / node / _FOLDER[kind] / f"{vmid}.conf"


def _first_certificate(path: Path) -> bytes:
    """Return the first certificate of a file, which intermediate certificates may follow; empty if there is none."""
    import ssl  # the helper does not need it in its memory

    try:
        match = _PEM.search(path.read_text("utf-8", "replace"))
        return ssl.PEM_cert_to_DER_cert(match.group()) if match else b""
    except (OSError, ValueError):
        return b""
