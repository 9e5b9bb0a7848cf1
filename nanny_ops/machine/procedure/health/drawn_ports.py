"""Tell a service that draws a new port at each start from one that an update has moved to another port."""

from dataclasses import dataclass, field
from typing import NamedTuple

from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.sample import Sample

#: The lowest port that a program draws, and the lowest that is more often drawn than chosen.
LOWEST, UNUSUAL = 1024, 10_000
#: The ports that the kernel draws; the profile leaves them out, so their owners are unknown.
_OF_KERNEL = range(32_768, 61_000)


class _Start(NamedTuple):
    """One process of a service, and the ports that are open with it and were not before the patch."""

    process: tuple[str, int]
    ports: frozenset[int]


@dataclass
class DrawnPorts:
    """What the starts of each service have shown of its TCP ports."""

    #: The services that had other new ports at each of two starts, and those that the watch has restarted to see that.
    drawing: set[str] = field(default_factory=set)
    restarted: set[str] = field(default_factory=set)
    _starts: dict[str, _Start] = field(default_factory=dict)

    def add(self, before: Sample, look: Sample) -> None:
        """Take a further look into account."""
        for name in {item.unit for item in before.served.items if item.kind == "port"}:
            unit, ports = look.find(name), _ports(look, name) - _ports(before, name)
            has_closed_one = any(port not in _OF_KERNEL for port in _ports(before, name) - _ports(look, name))
            if unit is None or not ports or not has_closed_one:
                continue
            start, earlier = _Start((look.boot, unit.pid), ports), self._starts.get(name)
            self._starts[name] = start
            if earlier is None or earlier.process == start.process or earlier.ports == ports:
                continue
            if all(port in _OF_KERNEL for port in earlier.ports & ports):
                self.drawing.add(name)


def may_be_drawn(port: Item, before: Sample, now: Sample) -> bool:
    """Return whether the service of a closed port may have drawn another in its place."""
    if port.kind != "port" or not port.name.startswith("tcp/") or int(port.name[4:]) < LOWEST:
        return False
    owner = before.find(port.unit)
    is_of_service = port.unit.endswith(".service") or (owner is not None and owner.has_script)
    return is_of_service and len(_ports(now, port.unit)) >= len(_ports(before, port.unit))


def _ports(look: Sample, name: str) -> frozenset[int]:
    """Return the TCP ports of a service, with all that the kernel may have drawn."""
    own = [item.name for item in look.served.items if item.kind == "port" and item.unit == name]
    drawn = {int(port[4:]) for port in look.traffic if port[4:].isdecimal() and int(port[4:]) in _OF_KERNEL}
    return frozenset(drawn | {int(port[4:]) for port in own if port.startswith("tcp/")})
