"""How a new container resolves names and reaches the internet; what works on its node may not work there."""

import re
from dataclasses import dataclass
from ipaddress import ip_address
from urllib.parse import urlsplit

from nanny_ops.errors import SettingsError
from nanny_ops.installer import options
from nanny_ops.installer.host import Host
from nanny_ops.installer.options import NO_PROXY, Options
from nanny_ops.installer.proxmox import Node

#: The name server that Tailscale's client provides on its own machine.
TAILSCALE = ("100.100.100.100", "fd7a:115c:a1e0::53")
APT_PROXY = "/etc/apt/apt.conf.d/76nanny-ops-proxy"


@dataclass(frozen=True)
class NameServers:
    """The name servers of the node, and those that the container gets instead."""

    of_node: tuple[str, ...] = ()
    own: tuple[str, ...] = ()

    def __str__(self) -> str:
        """Describe them for a person."""
        return ", ".join(self.own) or f"{', '.join(self.of_node) or 'none'}, as on the node"

    def warnings(self) -> list[str]:
        """Return what will not work with them."""
        if self.own or not all(map(_is_local, self.of_node)):
            return []
        reason = "Only the node itself reaches its name server" if self.of_node else "The node has no name server"
        result = "Unless DHCP gives the container one, it resolves no names, so mail, advisories and its updates fail"
        return [f"{reason}. {result}. Give --nameserver."]


@dataclass(frozen=True)
class Proxy:
    """An HTTP proxy; one that only apt is set to use may be a cache of packages, which serves nothing else."""

    url: str = ""
    source: str = "--proxy"
    is_for_apt: bool = False
    #: Its source names another kind of proxy, such as SOCKS.
    is_foreign: bool = False

    @property
    def for_apt(self) -> str:
        """Return the URL for the container's own updates; empty if it gets none."""
        return "" if _is_local(urlsplit(self.url).hostname or "") else self.url

    @property
    def for_advisories(self) -> str:
        """Return the URL for the control plane's settings, which hold no password; empty if it gets none."""
        return "" if self.is_for_apt or "@" in self.url else self.for_apt

    def __str__(self) -> str:
        """Describe it for a person, without its password."""
        uses = "the container's updates and for advisories" if self.for_advisories else "the container's updates"
        used = f"for {uses} (--proxy {NO_PROXY}: for nothing)" if self.for_apt else "not used"
        return f"{re.sub('//.*@', '//', self.url)}, from {self.source}; {used}"

    def warnings(self) -> list[str]:
        """Return what will not work if the proxy is the only way out."""
        if self.is_foreign:
            return [f"The proxy from {self.source} is not an HTTP proxy, so the container gets none. Give --proxy."]
        if not self.url:
            return []
        if not self.for_apt:
            result = "Without direct internet access, the container gets neither updates nor advisories"
            return [f"Only the node itself reaches its proxy. {result}. Give --proxy with an address that it reaches."]
        if self.for_advisories:
            return ["Mail, webhooks and calendars do not use the proxy; their servers must be reached directly."]
        reason = "Advisories cannot use a proxy that needs a password"
        remedy = "import them as a bundle (docs/cves.md)"
        if "@" not in self.url:
            reason, remedy = "A proxy of apt may serve only packages, so advisories do not use it", "give --proxy"
        return [f"{reason}. Without direct internet access, {remedy}."]


def name_servers(node: Node, wanted: Options) -> NameServers:
    """Return the wanted name servers, else the node's without those that only it reaches. Raises MachineError."""
    listed = node.get(f"/nodes/{node.name}/dns")
    of_node = tuple(listed[key] for key in ("dns1", "dns2", "dns3") if listed.get(key))
    usable = tuple(server for server in of_node if not _is_local(server))
    # Without a setting of its own, the container follows the node's at each start.
    return NameServers(of_node, wanted.nameserver or (() if usable == of_node else usable))


def proxy(node: Node, wanted: Options) -> Proxy:
    """Return the wanted proxy, else the first one that the node is set to use. Raises MachineError."""
    if wanted.proxy is not None:
        return Proxy(wanted.proxy)
    of_apt = node.host.must("apt-config", "dump", "--format", "%f %v%n", "Acquire::http::Proxy")
    of_apt = "".join(re.findall(r"(?im)^Acquire::http::Proxy (http.*)$", of_apt))
    for url, source in (
        (node.get("/cluster/options").get("http_proxy"), "the datacenter's options"),
        (wanted.proxy_of_shell, "this shell"),
        (of_apt, "apt"),
    ):
        if url:
            try:
                return Proxy(options.proxy(url), source, is_for_apt=source == "apt")
            except SettingsError:
                return Proxy("", source, is_foreign=True)
    return Proxy()


def set_for_apt(container: Host, chosen: Proxy) -> None:
    """Let apt in a container use a proxy, or none; only root reads its password. Raises MachineError."""
    if not chosen.for_apt:
        container.must("rm", "-f", APT_PROXY)
        return
    line = f'Acquire::http::Proxy "{chosen.for_apt}";\n'
    container.must("sh", "-c", 'umask 077 && cat >"$0"', APT_PROXY, stdin=line.encode())


def _is_local(host: str) -> bool:
    """Return whether a name or an address leads to another machine in a container than on its node."""
    try:
        address = ip_address(host)
    except ValueError:
        return host == "localhost"
    return address.is_loopback or address.is_unspecified or str(address) in TAILSCALE
