"""The installed packages of hosts and guests."""

from dataclasses import dataclass, field
from typing import Annotated, NamedTuple, Self

from annotated_types import Ge, Le, MaxLen

#: Maximum number of packages of a target, and of characters in the row of one.
MAX_PACKAGES, MAX_ROW = 20_000, 1000
#: Maximum number of kernels in a report, and of CVEs that one changelog names as fixed.
MAX_KERNELS, MAX_FIXES = 12, 2000
Word = Annotated[str, MaxLen(64)]
Name = Annotated[str, MaxLen(255)]


class InstalledPackage(NamedTuple):
    """An installed package; its name has no architecture, and a version of rpm has its epoch unless that is 0."""

    name: str
    version: str
    architecture: str = ""
    source: str = ""
    source_version: str = ""
    #: The module stream of rpm, as ``nodejs:20``.
    module: str = ""
    #: apt's Origin, rpm's vendor, or the repository of apk or pacman; empty if no repository offers the package.
    origin: str = ""

    @classmethod
    def from_row(cls, row: str) -> Self:
        """Read a row as :meth:`to_row` writes it. Raises ValueError."""
        name, version, *middle, origin = row.split(" ", 6)
        architecture, source, source_version, module = ("" if text == "-" else text for text in middle)
        if not (name and version):
            raise ValueError("A package has no name or no version.")
        return cls(name, version, architecture, source or name, source_version or version, module, origin)

    def to_row(self) -> str:
        """Return the fields, separated by blanks; ``-`` is an empty one, or the source of the same name or version."""
        source = "" if self.source == self.name else self.source
        source_version = "" if self.source_version == self.version else self.source_version
        middle = (text or "-" for text in (self.architecture, source, source_version, self.module))
        return " ".join([self.name, self.version, *middle, self.origin])


@dataclass(frozen=True, kw_only=True)
class KernelChangelog:
    """A Proxmox kernel that runs, is installed or is offered as an update, with the fixes that its changelog names."""

    #: The package that has this kernel, or that brings an offered one.
    package: Name
    #: The Debian version of the source, as ``6.8.12-22``.
    version: Word
    #: As ``uname -r``; empty if unknown.
    release: Name = ""
    is_running: bool = False
    #: A kernel that is neither installed nor running is an offered one.
    is_installed: bool = False
    #: Whether the next boot uses it, which a pin decides too.
    boots_next: bool = False
    #: The CVEs that the changelog proves fixed; it proves nothing about any other.
    fixes: Annotated[list[Word], MaxLen(MAX_FIXES)] = field(default_factory=list)
    #: Why the changelog could not be read; empty if it was read.
    unread: Name = ""


@dataclass(frozen=True, kw_only=True)
class InstalledReport:
    """What a patch script has found installed at its end."""

    #: Identifies the list, whose ``rows`` are left out if the order named this digest, and in a stored report.
    digest: Word
    count: Annotated[int, Ge(0), Le(2**31)] = 0
    rows: Annotated[list[Annotated[str, MaxLen(MAX_ROW)]], MaxLen(MAX_PACKAGES)] = field(default_factory=list)
    manager: Word = ""
    architecture: Word = ""
    #: ``uname -r`` and ``uname -v``; in a container they are those of its node.
    kernel: Name = ""
    kernel_build: Name = ""
    in_container: bool = False
    #: Whether the script could see which files the processes use.
    processes_read: bool = False
    #: Empty in a container, on a machine without Proxmox's kernels, and in a stored report.
    kernels: Annotated[list[KernelChangelog], MaxLen(MAX_KERNELS)] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class InstalledRow:
    """A package on a host or guest, as its last check found it."""

    #: ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``.
    target: str
    target_name: str
    node: str
    vmid: int | None
    guest_id: str | None
    agent_id: str | None
    #: The ID and version of the distribution, as ``debian 12``.
    system: str
    name: str
    version: str
    architecture: str
    source: str
    source_version: str
    module: str
    origin: str
    #: Services that still run an older version of it.
    stale_services: list[str]
    checked_at: str


@dataclass(frozen=True, kw_only=True)
class InstalledSearch:
    """A page of a search, with what is known of all pages."""

    items: list[InstalledRow]
    total: int
    limit: int
    offset: int
    #: The number of hosts and guests that have each version.
    versions: dict[str, int]
    #: Hosts and guests whose packages are unknown, so that they may have it too, and the names of some of them.
    unknown: int
    unknown_names: list[str]
