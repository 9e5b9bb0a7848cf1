"""What is installed on a node and runs there, by release: packages, services, processors that machines can have."""

import json
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Any

from nanny_ops.lab.pve.release import recorded

FILE = Path(__file__).with_name("software.json")


@dataclass(frozen=True)
class Package:
    """One package; ``version`` is what is installed or, for one that is not, offered."""

    name: str
    arch: str
    section: str
    version: str
    installed: bool = True


@dataclass(frozen=True)
class Update:
    """One pending update."""

    name: str
    arch: str
    section: str
    old: str
    new: str
    origin: str = "Debian"


@dataclass(frozen=True)
class Service:
    """One unit of systemd, in systemd's terms."""

    name: str
    description: str
    active: str
    state: str
    unit: str


@lru_cache(maxsize=1)
def _data() -> dict[str, Any]:
    data: dict[str, Any] = json.loads(FILE.read_text())
    return data


def packages(release: str) -> list[Package]:
    """Return the packages that a node of a release reports versions of."""
    rows = _data()[recorded(release)]["packages"]
    return [Package(name, arch, section, version, bool(installed)) for name, arch, section, version, installed in rows]


def updates(release: str) -> tuple[Update, ...]:
    """Return the usual pending updates of a node of a release."""
    return tuple(Update(*row) for row in _data()[recorded(release)]["updates"])


def services(release: str) -> list[Service]:
    """Return the services that a node of a release knows."""
    return [Service(*row) for row in _data()[recorded(release)]["services"]]


def processors(release: str) -> list[tuple[str, str]]:
    """Return the models of processors that machines can have, each with its vendor."""
    return [(name, vendor) for name, vendor in _data()[recorded(release)]["processors"]]


def machines(release: str) -> list[tuple[str, str, str]]:
    """Return the types of machines: id, type, version."""
    return [(name, kind, version) for name, kind, version in _data()[recorded(release)]["machines"]]
