"""Prices of guests, derived from the supply catalog."""

import re
from collections import defaultdict
from collections.abc import Mapping
from typing import NamedTuple

from nanny_ops.control.assistant.fleet_view import GIB, FleetView, Target
from nanny_ops.control.assistant.store import supply_store
from nanny_ops.control.assistant.store.supply_store import Option
from nanny_ops.control.assistant.supply import gibibytes, parse_specifications
from nanny_ops.protocol.pve.volume import DISK, VOLUME

HOURS_PER_MONTH = 730
SHAPES = {"lxc": "lxc_shape", "qemu": "vm_shape"}
_SIZE = re.compile(r"(?:^|,)size=([\d.]+[KMGT])")


class Shape(NamedTuple):
    """A size that the catalog offers; memory in GiB. Sorts by price."""

    hourly: float
    cores: float
    memory: float
    id: int
    name: str


def hourly_rate(option: Option) -> float:
    """Return the hourly price; the monthly rate is used if the hourly one is 0."""
    return float(option.pricing["hourly_rate"] or option.pricing.get("monthly_rate", 0) / HOURS_PER_MONTH)


def disks_of(guest: Target) -> dict[str, float]:
    """Return the GiB that a guest has on each storage."""
    found: dict[str, float] = defaultdict(float)
    for key, value in guest.body.items():
        if isinstance(value, str) and ":" in value and DISK.fullmatch(key) and "media=cdrom" not in value:
            volume, size = VOLUME.match(value), _SIZE.search(value)
            found[volume[1] if volume else ""] += (gibibytes(size[1]) if size else 0) or 0
    return found or {"": (guest.usage.get("maxdisk") or 0) / GIB}


class PriceList:
    """The prices in one currency; by default that of the oldest option for nodes or guests."""

    def __init__(self, view: FleetView, currency: str = "") -> None:
        """Read the catalog."""
        self.options = supply_store.of_teams(view.tx, view.person.teams)
        compute = [option for option in self.options if option.type in {"node", *SHAPES.values()}]
        self.currency = currency or next((str(option.pricing["currency"]) for option in compute), "")
        self._by_type: dict[tuple[str, str], dict[str, Option]] = defaultdict(dict)
        self._shapes: dict[tuple[str, str], list[Shape]] = defaultdict(list)
        for option in sorted(self.options, key=hourly_rate):
            if option.pricing["currency"] == self.currency:
                self._by_type[option.team_id, option.type][option.name] = option
                if {"cpu_cores", "memory"} <= (sizes := parse_specifications(option)).keys():
                    shape = Shape(hourly_rate(option), sizes["cpu_cores"], sizes["memory"], option.id, option.name)
                    self._shapes[option.team_id, option.type].append(shape)
        storages = view.storages if any(option.type == "storage" for option in self.options) else []
        taken = {item.name for item in (*view.nodes.values(), *storages)} if compute else set()
        self._defaults = {
            key: min((option for name, option in options.items() if name not in taken), default=None)
            for key, options in self._by_type.items()
        }
        self._units = {place: self._unit_prices(node) for place, node in view.nodes.items()}

    def node(self, node: Target) -> float | None:
        """Return the hourly price of a node."""
        option = self._option(node.team_id, "node", node.name)
        return None if option is None else hourly_rate(option)

    def has_shapes(self, guest: Target) -> bool:
        """Return whether the catalog has shapes for a guest's kind."""
        return bool(self._shapes[guest.team_id, SHAPES[guest.kind]])

    def shape(self, guest: Target, cores: float, memory: float) -> Shape | None:
        """Return the cheapest shape for a guest's kind with at least this size."""
        shapes = self._shapes[guest.team_id, SHAPES.get(guest.kind, "vm_shape")]
        return next((shape for shape in shapes if shape.cores >= cores and shape.memory >= memory), None)

    def compute(self, guest: Target, cores: float, memory: float) -> float | None:
        """Return the hourly price of a size on a guest's node, or else that of the cheapest shape that fits."""
        if units := self._units.get((guest.scope, guest.node)):
            return cores * units[0] + memory * units[1]
        shape = self.shape(guest, cores, memory)
        return None if shape is None else shape.hourly

    def storage(self, team_id: str, disks: Mapping[str, float]) -> float | None:
        """Return the hourly price of those disks that have one; None if none has."""
        options = [(self._option(team_id, "storage", name), size) for name, size in disks.items()]
        prices = [
            item.pricing["per_gb_month"] * size for item, size in options if item and "per_gb_month" in item.pricing
        ]
        return sum(prices) / HOURS_PER_MONTH if prices else None

    def _option(self, team_id: str, kind: str, name: str) -> Option | None:
        """Return the option with an object's name, or else the oldest that is not named after another object."""
        return self._by_type[team_id, kind].get(name) or self._defaults.get((team_id, kind))

    def _unit_prices(self, node: Target) -> tuple[float, float] | None:
        option = self._option(node.team_id, "node", node.name)
        if option is None:
            return None
        sizes, rate = parse_specifications(option), hourly_rate(option)
        cores, weight = sizes.get("cpu_cores", node.cores), sizes.get("cpu_weight", 0.5)
        memory = sizes.get("memory", node.memory) - sizes.get("reserved_memory", 0)
        return (rate * weight / cores, rate * (1 - weight) / memory) if cores > 0 and memory > 0 else None
