"""The options of ``./run install``, and the checks that they share with its questions."""

import argparse
import ipaddress
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TextIO

from nanny_ops.errors import SettingsError

#: What a node may allow, as the join command names it.
LEVELS = {"report": "report only", "guests": "patch guests", "node": "also maintain the nodes"}
#: Characters of the shortest password that the control plane accepts.
SHORTEST_PASSWORD = 10
#: The options that describe a new container.
OF_CONTAINER = ("vmid", "storage", "template", "bridge", "vlan", "address", "gateway", "nameserver")
#: The value of --proxy for direct connections.
NO_PROXY = "none"
_LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"


@dataclass(frozen=True)
class Options:
    """What the command line says; empty values and None are left to a question or a default."""

    #: A clone of the repository, or an unpacked archive.
    source: Path
    yes: bool = False
    email: str = ""
    password: str = ""
    name: str = ""
    port: int = 0
    advisories: bool | None = None
    image_checks: bool | None = None
    #: Empty for direct connections.
    proxy: str | None = None
    #: What the caller's variables name.
    proxy_of_shell: str = ""
    here: bool = False
    allow: str = ""
    strict: bool = False
    auditor_only: bool = False
    no_join: bool = False
    vmid: int = 0
    storage: str = ""
    template: str = ""
    bridge: str = ""
    vlan: int = 0
    address: str = ""
    gateway: str = ""
    nameserver: tuple[str, ...] = ()

    def as_new(self) -> "Options":
        """Return the options of a new control plane, in which who wants no advisories asks no registry either."""
        return self if self.image_checks is not None else replace(self, image_checks=self.advisories)

    def given(self, *names: str) -> str:
        """Return those of some options that were given, as they are typed."""
        return ", ".join(f"--{name.replace('_', '-')}" for name in names if getattr(self, name))


def parse(argv: Sequence[str], stdin: TextIO) -> Options:
    """Read the command line, and the password if it is on ``stdin``. Raises SettingsError."""
    values = vars(build_parser().parse_args(argv))
    if values.pop("password_stdin", False):
        values["password"] = stdin.readline().rstrip("\r\n").removeprefix("\ufeff")
        if len(values["password"]) < SHORTEST_PASSWORD:
            raise SettingsError(f"The password is too short; use at least {SHORTEST_PASSWORD} characters.")
    for name, low, high in (("port", 1024, 65535), ("vmid", 100, 999_999_999), ("vlan", 1, 4094)):
        if not low <= values.get(name, low) <= high:
            raise SettingsError(f"--{name} is a number from {low} to {high}.")
    wanted = Options(**values)
    if wanted.no_join and (unused := wanted.given("allow", "strict", "auditor_only")):
        raise SettingsError(f"{unused} is for the nodes that join; leave it or --no-join out.")
    return wanted


def email(text: str) -> str:
    """Return an e-mail address as the control plane stores it. Raises SettingsError."""
    if not (re.fullmatch(r"[^@\s]+@\S+", text) and text.isprintable() and len(text) <= 255):
        raise SettingsError(f"'{text}' is not an e-mail address, such as you@example.com.")
    return text.lower()


def host_name(text: str) -> str:
    """Return a host name or an IP address in its usual form. Raises SettingsError."""
    try:
        return str(ipaddress.ip_address(text.strip("[]")))
    except ValueError:
        name = text.lower().removesuffix(".")
    if not re.fullmatch(rf"({_LABEL}\.)*{_LABEL}", name) or name.rpartition(".")[2].isdecimal():
        raise SettingsError(f"'{text}' is neither a host name nor an IP address; leave out https:// and the port.")
    return name


def addresses(text: str) -> tuple[str, ...]:
    """Return IP addresses that are separated by commas. Raises SettingsError."""
    try:
        return tuple(str(ipaddress.ip_address(one.strip())) for one in text.split(","))
    except ValueError as error:
        raise SettingsError(f"'{text}' is not an IP address, or several with commas between them.") from error


def proxy(text: str) -> str:
    """Return the URL of an HTTP proxy, empty for ``NO_PROXY``. Raises SettingsError, without its password."""
    if text.lower() == NO_PROXY:
        return ""
    form = r"(https?://)?((?:[\w.~%!$&'()*+,;=:-]+@)?(?:[\w.-]+|\[[0-9a-fA-F:]+\])(?::(\d{1,5}))?)/?"
    found = re.fullmatch(form, text, re.ASCII)
    if found is None or int(found[3] or 0) > 65535:
        raise SettingsError(f"Give --proxy a URL such as http://192.0.2.8:3128, or '{NO_PROXY}'.")
    return f"{found[1] or 'http://'}{found[2]}"


def level(text: str) -> str:
    """Return one of ``LEVELS``. Raises SettingsError."""
    if text.lower() not in LEVELS:
        raise SettingsError(f"'{text}' is none of {', '.join(LEVELS)}.")
    return text.lower()


def build_parser() -> argparse.ArgumentParser:
    """Return the options of ``./run install``."""
    parser = argparse.ArgumentParser(
        prog="./run install",
        description="Install and start the control plane, or upgrade it after a backup. On a node of Proxmox VE it "
        "goes into a new container, and the cluster joins it.",
        argument_default=argparse.SUPPRESS,
    )
    add = parser.add_argument
    add("--source", type=Path, required=True, help=argparse.SUPPRESS)
    add("--yes", "-y", action="store_true", help="Ask nothing, and take the defaults.")
    add("--email", type=email, metavar="ADDRESS", help="E-mail address of the first admin.")
    add("--password-stdin", action="store_true", help="Read that admin's password, instead of generating one.")
    add("--name", type=host_name, help="Host name or IP address by which nodes and browsers reach the control plane.")
    add("--port", type=int, help="Port of the control plane; by default 8443.")
    add("--advisories", action=argparse.BooleanOptionalAction, help="Download security advisories; by default yes.")
    add(
        "--image-checks",
        action=argparse.BooleanOptionalAction,
        help="Query registries and GitHub for newer images and applications.",
    )
    add("--proxy", type=proxy, metavar="URL|none", help="HTTP proxy for advisories and for a container's updates.")
    add = parser.add_argument_group("on a node of Proxmox VE").add_argument
    add("--allow", type=level, metavar="|".join(LEVELS), help=f"What the nodes allow: {', '.join(LEVELS.values())}.")
    add("--strict", action="store_true", help="The default: new nodes run only shipped scripts.")
    add("--auditor-only", action="store_true", help="Not needed: the agents' own API tokens are always read-only.")
    add("--no-join", action="store_true", help="Only print the join command.")
    add("--here", action="store_true", help="Install on the node itself, without a container.")
    add("--vmid", type=int, help="Id of the container; by default the next free one.")
    add("--storage", help="Storage of the container; by default the one with most free space that supports snapshots.")
    add("--template", metavar="VOLUME", help="Container template, of Debian 12 or 13; by default the node's Debian.")
    add("--bridge", help="Bridge of the container; by default that of the node's address.")
    add("--vlan", type=int, metavar="TAG", help="VLAN of the container; by default that of the node's address.")
    add("--address", help="IPv4 address of the container, such as 192.0.2.50/24; by default from DHCP.")
    add("--gateway", help="The gateway for --address; by default the node's.")
    add(
        "--nameserver",
        type=addresses,
        metavar="ADDRESS,...",
        help="Name servers of the container; by default the node's.",
    )
    return parser
